package main

import (
	"regexp"
	"strings"
	"testing"
)

// playExample runs the worked example of docs/operate/disk-classes.md, with small files for its
// drives.
func (s sites) playExample() {
	s.t.Helper()
	steps := regexp.MustCompile("(?s)```sh\n(.*?)\n```(?:\n\n```text(\n.*?\n)```)?")
	page := readText(s.t, "../../docs/operate/disk-classes.md")
	all := steps.FindAllStringSubmatch(strings.ReplaceAll(page, "\n   ", "\n"), -1)
	if len(all) < 3 {
		s.t.Fatalf("the page has only %d steps", len(all))
	}
	drive := regexp.MustCompile(`/dev/sdc --node (\w+)`)
	for _, step := range all {
		out := "\n"
		for line := range strings.Lines(step[1]) {
			line = drive.ReplaceAllString(line, "$$WORK/hdd-$1 --size 256MiB --node $1")
			out += s.expect("n1", strings.TrimPrefix(line, "clade "))
		}
		if !strings.HasSuffix(out, step[2]) {
			s.t.Errorf("the page shows other output:%s", step[2])
		}
		if strings.Contains(step[1], "disk add") {
			s.expect("n1", "rebalance on --dry-run", "no data has to be migrated")
		}
	}
}

func TestDiskClasses(t *testing.T) {
	t.Parallel()
	s := clusterOf(t, "init --shelf 7 --disk $WORK/a --class ssd", "join $TOKEN --disk $WORK/b --class ssd",
		"join $TOKEN --disk $WORK/c --class ssd")
	out := s.expect("n1", "volume create db --size 4MiB")
	for _, command := range []string{"df", "disk list", "disk show 1", "volume list", "volume show db", "status"} {
		out += s.expect("n1", command)
	}
	if strings.Contains(strings.ToLower(strings.ReplaceAll(out, t.Name(), "")), "class") {
		t.Error("a cluster with one class mentions classes")
	}

	s.playExample()
	s.await("n1", "disk show 1", "volumes     none")
	s.await("n1", "migration", "no migration is in progress")
	s.expect("n1", "disk list", "CLASS")
	s.expect("n1", "volume create x --size 1MiB --class sdd", "the classes are hdd, ssd, any", "[exit 4]")
	s.expect("n1", "volume migrate db --class sdd --dry-run", "the classes are hdd, ssd, any", "[exit 4]")
	s.expect("n1", "volume create x --size 200MiB --class ssd", "the other classes are hdd (", "[exit 4]")
	s.expect("n1", "volume list --filter class=sdd", "the classes are hdd, ssd, any", "[exit 4]")
	s.expect("n1", "disk set 4 --class any", "reserved", "[exit 2]")
	s.expect("n1", "disk set 4,99 --class fast", "no disk", "[exit 4]")

	s.expect("n1", "volume default-class sdd", "the classes are hdd, ssd, any", "[exit 4]")
	s.expect("n1", "volume default-class hdd", "hdd: new volumes prefer")
	s.expect("n1", "volume create cold --size 1MiB", "class hdd")
	s.expect("n1", "volume default-class auto", "auto: Clade chooses")

	s.expect("n1", "snapshot create archive a")
	s.expect("n1", "volume clone archive@a clone", "class hdd (chosen automatically)")
	s.expect("n1", "volume clone archive@a fast --class ssd", "class ssd,")
	s.expect("n1", "volume create copy --from archive@a", "class hdd (chosen automatically)")
	s.expect("n1", "group create vm archive")
	s.expect("n1", "group snapshot vm b")
	s.expect("n1", "group clone vm@b vm2 --class sdd", "the classes are hdd, ssd, any", "[exit 4]")
	s.expect("n1", "group clone vm@b vm2 --class ssd")
	s.await("n1", "volume list --filter class=ssd", "vm2-archive")

	s.expect("n1", "volume create big --size 100MiB", "class ssd (chosen", "has shards outside its class ssd")
	s.await("n1", "status", "they return automatically")
	s.expect("n1", "volume migrate big --class any", "no data has to be migrated")

	s.expect("n1", "disk set 4 --class tape", "no data is moved", "outside their class: e7.1, e7.2", "is suspended")
	s.await("n1", "rebalance", "is suspended")
	s.await("n1", "status", "clade volume migrate e7.1 --class hdd")
	s.await("n1", "events", "changed its class from hdd to tape")
}

func TestTheClassOfAReplica(t *testing.T) {
	t.Parallel()
	s := pairedSites(t, "1GiB")
	s.expect("dr", "disk add $WORK/tape --size 256MiB --class tape")
	s.expect("prod", "disk set 1 --class tape")
	s.expect("dr", "disk set 1 --class fast")
	for _, volume := range []string{"inherits", "named", "misspelled"} {
		s.expect("prod", "volume create "+volume+" --size 4MiB")
	}
	s.expect("prod", "replication start inherits --to dr")
	s.expect("prod", "replication start named --to dr --class fast")
	s.await("dr", "volume list --filter class=tape", "inherits")
	s.await("dr", "volume list --filter class=fast", "named")
	s.expect("prod", "replication start misspelled --to dr --class fats", "[exit", "the classes are fast, tape, any")
	s.expect("prod", "replication start misspelled --to dr --class fast")
}

func TestARestoreInheritsTheClassOfItsSource(t *testing.T) {
	t.Parallel()
	n := newOneNode(t)
	if out := n.ok(nil, "disk add "+n.work+"/alike --size 256MiB"); strings.Count(string(out), "\n") != 1 {
		t.Errorf("with one class, the standard output is %s", out)
	}
	n.ok(nil, "disk set 1,2 --class ssd")
	n.ok(nil, "disk add "+n.work+"/b --size 256MiB --class hdd")
	n.wait("n1", "HEALTHY")
	for _, class := range []string{"ssd", "hdd"} {
		n.ok(nil, "volume create "+class+" --size 4MiB --class "+class)
		n.ok(nil, "snapshot create "+class+" a")
	}
	out := n.ok(n.ok(nil, "snapshot send hdd@a"), "snapshot receive restored")
	if !strings.Contains(string(out), "class hdd") {
		t.Errorf("%s", out)
	}
}

func TestInitKeepsTheDetectedClassOutOfItsResult(t *testing.T) {
	t.Parallel()
	n := &oneNode{script: newScript(t)}
	out, said, code := n.pipe(nil,
		"init --shelf 7 --node n1 --advertise n1.example:7770 --disk-size 64MiB --disk "+n.work+"/a")
	if code != 0 || strings.Contains(string(out), " class ") || !strings.Contains(said, "class ") {
		t.Errorf("exit %d, standard output %q, standard error %q", code, out, said)
	}
}
