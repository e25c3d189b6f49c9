package main

import (
	"os"
	"strings"
	"testing"
)

// twice runs a setup command repeatedly. Each pair in others is a further argument that makes the
// request a different one, and how the refusal names the difference.
func (s sites) twice(node, command string, others ...string) {
	s.t.Helper()
	command += " --if-not-exists "
	s.expect(node, command+"--json", `"changed": true`)
	for i := 0; i < len(others); i += 2 {
		s.fails(node, command+others[i], others[i+1], "[exit")
	}
	s.expect(node, command+"--json", `"changed": false`)
	s.expect(node, command, "nothing changed")
}

// fails expects an error whose reason may be wrapped anywhere.
func (s sites) fails(node, command, reason, exit string) {
	s.t.Helper()
	if out := s.expect(node, command, exit); !strings.Contains(strings.Join(strings.Fields(out), " "), reason) {
		s.t.Errorf("the error lacks %q", reason)
	}
}

// scriptedSite has no cluster yet, but the files secret, other and short.
func scriptedSite(t *testing.T) sites {
	s := sites{newScript(t)}
	s.joins = true
	s.cluster.Ports = nil
	for name, length := range map[string]int{"secret": 32, "other": 33, "short": 31} {
		s.check(os.WriteFile(s.work+"/"+name, []byte(strings.Repeat("x", length)+"\n"), 0o600))
	}
	return s
}

const scriptedInit = "init --node n1 --advertise $HOST:7770 --san none --secret-file $WORK/secret"

func TestSetupCommandsCanBeRepeated(t *testing.T) {
	t.Parallel()
	s := scriptedSite(t)
	const first = scriptedInit + " --disk $WORK/d1 --disk-size 512MiB --force"
	s.twice("n1", first, "--shelf 9", "not 9", "--disk $WORK/d2", "not one of its disks",
		"--rack b", "--rack is unset, not b", "--secret-file $WORK/other", "join secret",
		"--nvme none", "--nvme is $HOST:4420", "--disk-size 1GiB", "512 MiB")
	s.fails("n1", first, "already holds", "[exit 4]")
	s.start("n1")
	s.expect("n1", "status --wait", "HEALTHY")
	s.twice("n1", "disk add $WORK/d2 --size 128MiB --class ssd --force", "--class hdd", "ssd, not hdd",
		"--size 1GiB", "128 MiB")
	s.twice("n1", "volume create db --size 8MiB --layout 1+0", "--size 4MiB", "8388608", "--thin", "thin")
	s.expect("n1", "volume create db --size 8MiB", "[exit 4]")
	s.expect("n1", "volume create --size 8MiB --if-not-exists", "needs the name", "[exit 2]")
	s.twice("n1", "snapshot create db base")
	s.twice("n1", "volume clone db@base vm", "--size 16MiB", "8388608")
	s.twice("n1", "volume create copy --from db@base --layout 1+0")
	s.twice("n1", "group create g db", "vm", "other members: db")
	s.twice("n1", "group add g copy")
	s.twice("n1", addWeb, "--mac 02:00:00:00:00:01", "--mac is unset", "--from 10.0.0.1", "web")
	s.expect("n1", addWeb+" --if-not-exists", "DHHC-1:")
	s.twice("n1", "volume attach db,vm web --nvme")
	s.twice("n1", "token create ci --role read --expires 9d", "--role admin", "read, not admin",
		"--expires 1d", "validity")
	s.twice("n1", "backup repository add nas $WORK/nas --key-file $WORK/key", "--mbps 5", "--mbps is 0, not 5",
		"--key-file $WORK/other", "its key")
	s.twice("n1", "shelf add 8")
	s.expect("n1", first+" --if-not-exists", "nothing changed")

	s.expect("n1", "disk add $WORK/d3 --size 64MiB")
	s.check(os.Symlink("d3", s.work+"/alias"))
	s.expect("n1", "disk add $WORK/alias --force --if-not-exists", "nothing changed")
}

func TestMachinesJoinInAnyOrderWithASecret(t *testing.T) {
	t.Parallel()
	s := scriptedSite(t)
	join := func(n string) string { return "join $HOST:7770 --node n" + n + " --advertise $HOST:777" + n }
	const secret, other = " --secret-file $WORK/secret", " --secret-file $WORK/other"
	s.expect("n2", join("2")+" --secret-file $WORK/short", "at least 32", "[exit 2]")
	s.expect("n2", join("2")+secret+" --timeout 10ms", "stopped waiting", "[exit 3]")
	s.expect("n1", "status --timeout 10ms", "timed out", "[exit 3]")
	early := make(chan string, 1)
	go func() { early <- s.do("n2", join("2")+secret+" --wait") }()
	s.expect("n1", scriptedInit)
	s.start("n1")
	if out := <-early; !strings.Contains(out, "is member 2") {
		t.Fatal(out)
	}
	s.start("n2")
	s.fails("n3", join("3"), "needs its join secret", "[exit 4]")
	s.fails("n3", join("3")+other+" --wait", "another join secret", "[exit 4]")
	s.fails("n1", "status --nodes 3 --timeout 10ms", "of 3 nodes are up", "[exit 4]")
	s.twice("n3", join("3")+secret, "--witness", "--witness is false, not true")
	s.start("n3")
	s.expect("n3", "status --wait --nodes 3", "HEALTHY")
	s.await("n3", "node list", "$HOST:4422")
	s.expect("n3", "status --wait --may-stop n1")
	s.fails("n3", "status --wait --may-stop n9", "no node", "[exit 4]")

	s.expect("foreign", "init --advertise $HOST:7779")
	s.fails("foreign", "join $HOST:7770 --if-not-exists", "not in this node's cluster", "[exit 4]")
	s.expect("n1", "node invite"+other)
	s.fails("n4", join("4")+secret, "another join secret", "[exit 4]")
	s.expect("n4", join("4")+other+" --dry-run")
	listed, _ := execute("invitation", "list", "--dir", s.work+"/n1")
	s.expect("n1", "invitation revoke "+strings.Fields(strings.Split(listed, "\n")[1])[0])
	s.expect("n1", "node invite") // this drops expired invitations
	s.fails("n4", join("4")+other, "revoked", "[exit 4]")
	s.fails("n4", join("4"), "not invited", "[exit 4]")

	s.stop("n2")
	s.await("n3", "status --may-stop n1", "[exit 4]")
}
