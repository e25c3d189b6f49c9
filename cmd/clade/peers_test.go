package main

import (
	"os"
	"strings"
	"sync"
	"testing"
)

// peerCommand is the one command of machine n.
func peerCommand(n string) string {
	return "join --peers $HOST:7771,$HOST:7772,$HOST:7773 --secret-file $WORK/secret --cluster prod --san none " +
		strings.ReplaceAll("--node n# --machine m# --advertise $HOST:777# --disk $WORK/d# --disk-size 128MiB", "#", n)
}

// loseDirectory stops a node, and moves its data directory to old-NODE.
func (s sites) loseDirectory(node string) {
	s.stop(node)
	s.check(os.Rename(s.work+"/"+node, s.work+"/old-"+node))
}

func TestOneCommandSetsUpEveryMachineOnAnyDay(t *testing.T) {
	t.Parallel()
	s := scriptedSite(t)
	const briefly = " --timeout 10ms"
	s.fails("n1", peerCommand("1")+briefly, "no answer from $HOST:7773", "[exit 3]")
	s.fails("n1", peerCommand("1")+" --force", "never destroys", "[exit 2]")
	s.check(os.WriteFile(s.work+"/used", []byte(strings.Repeat("data", 1<<18)), 0o600))
	s.check(os.Truncate(s.work+"/used", 128<<20))
	s.fails("dry", peerCommand("1")+" --dry-run --disk $WORK/used", "clade disk wipe", "[exit 3]")
	s.fails("n1", "join $HOST:7771 --shelf 3", "needs --peers", "[exit 2]")
	s.fails("n1", peerCommand("1")+" --serve --stop-wait -1s", "negative", "[exit 2]")
	s.fails("n1", "serve --stop-wait -1s", "negative", "[exit 2]")
	s.expect("dry", peerCommand("1")+" --dry-run", "waits for its peers", "$HOST:7773", "d1")
	s.expect("dry", "join --peers $HOST:7771 --secret-file $WORK/secret --san none --dry-run", "is created")
	for _, name := range []string{"dry", "d1"} {
		if _, err := os.Stat(s.work + "/" + name); err == nil {
			t.Errorf("a dry run has created %s", name)
		}
	}
	var others sync.WaitGroup
	others.Go(func() { t.Log(s.do("n2", peerCommand("2"))) })
	others.Go(func() { t.Log(s.do("n3", peerCommand("3"))) })
	s.expect("n1", peerCommand("1"), "cluster prod is created")
	s.start("n1")
	others.Wait()
	s.start("n2")
	s.await("n1", "status", "waits for 1 of its machines")
	s.fails("n1", "volume create db --size 8MiB", "waits for 1 of its machines", "[exit 4]")
	s.start("n3")
	s.expect("n1", "status --wait --nodes 3", "HEALTHY")
	s.expect("n1", "volume create db --size 8MiB", "2+1")
	s.expect("n1", "disk add $WORK/later --size 64MiB")

	const clone = "join $HOST:7772 --secret-file $WORK/secret --node n1 --advertise $HOST:7771 --listen $HOST:7779"
	s.fails("clone", clone, "add --replace", "[exit 4]")
	s.fails("clone", clone+" --replace", "is running", "[exit 4]")
	s.loseDirectory("n1")
	s.await("n1", peerCommand("1")+briefly, "rebooting")
	s.fails("clone", clone+" --replace-id 1 --node typo", `no node "typo"`, "[exit 4]")
	s.fails("clone", clone+" --replace-id 1", "does not answer at $HOST:7771", "[exit 4]")
	s.expect("clone", clone+" --replace --dry-run", "d1 keeps its data")
	s.expect("n1", peerCommand("1")+" --dry-run", "joins cluster prod", "d1 keeps its data")
	s.expect("n1", peerCommand("1")+" --replace-id 1", "member 4", "d1 keeps its data", "later keeps its data")
	s.start("n1")
	s.expect("n1", "status --wait --nodes 3", "HEALTHY")

	s.stop("n1") // the next machine has a blank disk
	s.check(os.RemoveAll(s.work + "/n1"))
	s.check(os.Remove(s.work + "/later"))
	s.check(os.Truncate(s.work+"/d1", 0))
	s.check(os.Truncate(s.work+"/d1", 128<<20))
	s.fails("n1", peerCommand("1")+" --replace-id 4 --disk $WORK/later", "clade disk evacuate 1", "member 5")
	if _, err := os.Stat(s.work + "/later"); err == nil {
		t.Error("a disk file was created again")
	}
	s.start("n1")
	s.await("n2", "status --json", "onto the remaining disks: clade disk evacuate")
	s.await("n2", "disk evacuate 1", "is being")
	s.await("n2", "volume list", "healthy")

	s.check(os.WriteFile(s.work+"/n1/disks.json", []byte("[]"), 0o600)) // as after clade disk replace
	s.expect("n1", peerCommand("1")+" --if-not-exists", "nothing changed")
	s.check(os.WriteFile(s.work+"/n1/setup.json", []byte("{}"), 0o600)) // as earlier releases wrote it
	s.fails("n1", peerCommand("1")+" --if-not-exists", "not one of its disks", "[exit 4]")
	s.check(os.WriteFile(s.work+"/n1/disks.json", []byte(`["`+s.work+`/new"]`), 0o600))
	s.expect("n1", peerCommand("1")+" --if-not-exists", "nothing changed", "replaced")

	outputs := make(chan string, 3)
	s.check(os.RemoveAll(s.work + "/old-n1"))
	for _, n := range []string{"1", "2", "3"} {
		s.loseDirectory("n" + n)
	}
	s.fails("n1", peerCommand("1")+" --dry-run", "clade recover", "[exit")
	for _, n := range []string{"1", "2", "3"} {
		go func() { outputs <- s.do("n"+n, peerCommand(n)+" --timeout 1500ms") }()
	}
	for range 3 {
		if out := <-outputs; !strings.Contains(out, "clade recover") || !strings.Contains(out, "[exit") {
			t.Errorf("without any data directory:\n%s", out)
		}
	}
}

// TestNodesFindEachOtherAfterSwappingAddresses has no peers in config.toml.
func TestNodesFindEachOtherAfterSwappingAddresses(t *testing.T) {
	t.Parallel()
	s := scriptedSite(t)
	s.expect("n1", scriptedInit)
	s.start("n1")
	s.expect("n2", "join $HOST:7770 --wait --secret-file $WORK/secret --node n2 --advertise $HOST:7771")
	s.start("n2")
	s.expect("n1", "status --wait --nodes 2")
	swap := strings.NewReplacer(":7770", ":7771", ":7771", ":7770", ":4420", ":4421", ":4421", ":4420")
	for _, n := range []string{"n1", "n2"} {
		s.stop(n)
		path := s.work + "/" + n + "/config.toml"
		text, err := os.ReadFile(path)
		s.check(err)
		s.check(os.WriteFile(path, []byte(swap.Replace(string(text))), 0o600))
	}
	s.start("n1")
	s.start("n2")
	s.expect("n1", "status --wait --nodes 2 --timeout 1m")
	s.expect("n1", "node invite", "$HOST:7771/")
}
