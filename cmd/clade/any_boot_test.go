package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"clade/cluster/local/diskformat"
	"clade/integration/need"
)

// bootingSite runs 'join --peers --serve' in processes. Its disks are links, which a test renames.
type bootingSite struct {
	sites
	peers []string
}

func newBootingSite(t *testing.T, machines int) bootingSite {
	s := bootingSite{sites: scriptedSite(t)}
	for range machines {
		s.peers = append(s.peers, freeAddress(t))
	}
	for _, name := range []string{"own", "scratch", "new"} {
		s.check(os.WriteFile(s.work+"/"+name, nil, 0o600))
		s.check(os.Truncate(s.work+"/"+name, 128<<20))
	}
	s.nameDevices("own", "scratch")
	return s
}

func (s bootingSite) nameDevices(sdb, sdc string) {
	for name, target := range map[string]string{"/sdb": sdb, "/sdc": sdc} {
		s.check(os.RemoveAll(s.work + name))
		s.check(os.Symlink(target, s.work+name))
	}
}

func (s bootingSite) boot(node, flags string) *serving {
	line := "join --serve --san none --nvme none --admin-page none --secret-file $WORK/secret --dir $WORK/" + node +
		" --node " + node + " --advertise " + s.peers[node[1]-'1'] + " --peers " + strings.Join(s.peers, ",")
	args := strings.Fields(strings.ReplaceAll(line+" "+flags, "$WORK", s.work))
	return startServing(s.t, need.Clade(s.t), args...)
}

func (s bootingSite) expectBlank(name string) {
	s.t.Helper()
	if !diskformat.IsBlank(s.work + "/" + name) {
		s.t.Fatal(name, "was formatted")
	}
}

func (s bootingSite) file(name string) func() string {
	return func() string {
		text, _ := os.ReadFile(s.work + "/" + name)
		return string(text)
	}
}

const listSdb = "--disk $WORK/sdb "

func TestRenamedDevicesAreFoundAndNotFormatted(t *testing.T) {
	t.Parallel()
	s := newBootingSite(t, 1)
	node := s.boot("n1", listSdb+"--no-create")
	s.until("--no-create forbids", node.out.String)
	node.stop(t)
	s.expectBlank("own")
	node = s.boot("n1", listSdb)
	s.until("sdb", s.file("n1/disks-listed.json"))
	s.await("n1", "volume create db --size 8MiB --layout 1+0", "1+0")
	node.stop(t)

	s.check(os.Remove(s.work + "/n1/disks-listed.json")) // as after an upgrade or a reinstall
	s.nameDevices("scratch", "own")
	for range 2 {
		node = s.boot("n1", listSdb+"--no-create")
		s.await("n1", "status --json", "device names have changed")
		s.expect("n1", "status --wait", "HEALTHY")
		node.stop(t)
	}

	s.nameDevices("scratch", "nothing") // the node's drive is absent, and the next one moves up
	node = s.boot("n1", listSdb)
	s.until("fewer drives than before", node.out.String)
	node.stop(t)
	s.expectBlank("scratch")

	s.nameDevices("own", "scratch")
	node = s.boot("n1", listSdb)
	s.await("n1", "disk list", "sdb")
	s.expect("n1", "status --wait", "HEALTHY")
	node.stop(t)

	s.nameDevices("new", "scratch")
	s.until("a listed disk was added", s.boot("n1", listSdb).out.String)
}

func TestALateMountEndsTheWaitForAMember(t *testing.T) {
	t.Parallel()
	s := newBootingSite(t, 1)
	node := s.boot("n1", listSdb)
	s.await("n1", "status", "HEALTHY")
	node.stop(t)
	s.check(os.Rename(s.work+"/n1", s.work+"/volume"))
	mount := func(dir string) { // atomically, like a real mount
		s.check(os.Symlink(dir, s.work+"/link"))
		s.check(os.Rename(s.work+"/link", s.work+"/n1"))
	}
	mount(t.TempDir())
	s.until("no peer is a member", s.boot("n1", listSdb).out.String)
	mount("volume")
	s.await("n1", "status", "HEALTHY")
}

func TestANodeRejoinsWhenItsDirectoryReturns(t *testing.T) {
	t.Parallel()
	s := newBootingSite(t, 3)
	rename := func(from, to string) { s.check(os.Rename(s.work+"/"+from, s.work+"/"+to)) }
	const disks = listSdb + "--disk $WORK/n3/file --disk-size 64MiB "
	s.boot("n1", "")
	witness := s.boot("n2", "--witness")
	node := s.boot("n3", disks+"--admin-metrics "+freeAddress(t))
	s.await("n3", "status --nodes 3", "HEALTHY")
	witness.stop(t)
	s.boot("n2", "--witness --disk $WORK/unused")
	s.await("n1", "status --json", "a witness has no disks")
	node.stop(t)

	var identity struct{ Node json.Number } // n2 and n3 join in any order
	s.check(json.Unmarshal([]byte(s.file("n3/node.json")()), &identity))
	id := identity.Node.String()
	rename("n3", "unmounted")
	s.nameDevices("scratch", "own")
	node = s.boot("n3", disks+"--replace-id "+id)
	s.until("admin.metrics", node.out.String)
	s.await("n1", "status --json", "directory: admin.metrics")
	s.await("n1", "status --json", "device names have changed")
	node.stop(t)

	rename("n3", "hidden")
	rename("unmounted", "n3")
	s.nameDevices("own", "scratch")
	s.boot("n3", disks+"--replace-id 4") // only to skip the minute of silence
	s.await("n3", "status --nodes 3", "HEALTHY")
	s.expectBlank("scratch")
	if !strings.Contains(s.file("n3/config.toml")(), "\nmetrics = ") {
		t.Error("config.toml was not kept")
	}
	if logs, _ := filepath.Glob(s.work + "/n3/replaced-" + id + "-*/raft.db"); len(logs) != 1 {
		t.Error("the previous files were not kept")
	}
}
