package daemon

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"clade/aoe/initiator"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/daemon/disks"
	"clade/cluster/local/config"
	"clade/membership"
	"clade/store"
	"clade/store/device"
)

// This file has the steps that many tests share. A step that fails ends the test.

func (l *lab) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// readyLab is newLab, but waits until all nodes are up and all disks are open.
func readyLab(t *testing.T, nodes, withDisk int) *lab {
	t.Helper()
	l := newLab(t, nodes, withDisk)
	l.withDisks(withDisk)
	return l
}

// readyLabWrapping returns a ready lab whose nodes each open one disk through wrap.
func readyLabWrapping(t *testing.T, nodes int, wrap func(node int, path string, dev device.Device) device.Device) *lab {
	t.Helper()
	l := newLab(t, 0, 0)
	l.wrap = wrap
	for range nodes {
		l.add(true)
	}
	l.withDisks(nodes)
	return l
}

func (l *lab) startAll() {
	for _, n := range l.nodes {
		n.start()
	}
}

func (l *lab) awaitBackups() {
	l.t.Helper()
	for _, n := range l.nodes {
		n.copied()
	}
}

func (l *lab) loseDirectories() {
	for _, n := range l.nodes {
		n.loses()
	}
}

// tryStart returns why the node of a data directory does not start, or nil if it does.
func (l *lab) tryStart(dir string) error {
	cfg, err := config.Load(dir)
	l.must(err)
	r, err := Start(Options{Dir: dir, Config: cfg, Listener: l.listen("127.0.0.1:0")})
	if r != nil {
		r.Stop()
	}
	return err
}

func (l *lab) write(c *initiator.Client, data []byte, offset int64) {
	l.t.Helper()
	l.must(c.WriteAt(l.within(patience), data, offset))
}

// awaitInSync belongs between a write and the loss of a node. On a busy machine, a write can leave
// a slow disk stale, and the volume would then lose one disk more than it tolerates.
func (l *lab) awaitInSync(slot membership.Slot) {
	l.t.Helper()
	l.owner(slot).until("all disks are in sync", func(s *report.LocalStatus) bool {
		v := volumeIn(s, slot)
		return v != nil && v.Health == "healthy" && len(v.InSync) > 0 && len(v.Stale) == 0
	})
}

func (l *lab) expectData(c *initiator.Client, want []byte, offset int64) {
	l.t.Helper()
	got := make([]byte, len(want))
	l.must(c.ReadAt(l.within(patience), got, offset))
	if !bytes.Equal(got, want) {
		l.t.Fatalf("the %d bytes at offset %d differ from what was written", len(want), offset)
	}
}

// editIdentity changes the superblock of a disk that no node has open.
func (l *lab) editIdentity(path string, edit func(*store.Identity)) {
	l.t.Helper()
	dev, err := device.OpenFile(path)
	l.must(err)
	id, err := store.ReadIdentity(dev)
	l.must(err)
	edit(&id)
	l.must(errors.Join(store.SetIdentity(dev, id), dev.Close()))
}

func (l *lab) editFile(path string, edit func([]byte) []byte) {
	l.t.Helper()
	raw, err := os.ReadFile(path)
	l.must(err)
	l.must(os.WriteFile(path, edit(raw), 0o600))
}

// saveFile returns a function that restores a file's present contents.
func (l *lab) saveFile(path string) (restore func()) {
	l.t.Helper()
	saved := filepath.Join(l.t.TempDir(), "saved")
	copyFile(l.t, saved, path)
	return func() { copyFile(l.t, path, saved) }
}

func (n *labNode) editConfig(edit func(*config.Config)) {
	n.lab.t.Helper()
	cfg, err := config.Load(n.dir)
	n.lab.must(err)
	edit(&cfg)
	n.lab.must(config.Save(n.dir, cfg))
}

func (n *labNode) deleteVolume(slot membership.Slot) {
	n.lab.t.Helper()
	q := wire.AdminRequest{Kind: "delete", Vol: volumeIn(n.status(), slot).ID}
	if reply, err := n.r.Admin(n.lab.within(patience), q); err != nil || reply.Err != "" {
		n.lab.t.Fatalf("delete: %+v, %v", reply, err)
	}
}

// rename unplugs a disk, or plugs it in again.
func rename(t *testing.T, from, to string) {
	t.Helper()
	if err := os.Rename(from, to); err != nil {
		t.Fatal(err)
	}
}

func (n *labNode) propose(command membership.Body) {
	n.lab.t.Helper()
	before := n.terms()
	_, err := n.r.proposeCommand(n.lab.within(patience), command)
	if err != nil && strings.Contains(err.Error(), "needs disks on") {
		// On a busy machine, a node may lose its lease for a moment. It returns with a new term.
		n.lab.t.Log(err)
		n.lab.allUp()
		if n.terms() > before {
			_, err = n.r.proposeCommand(n.lab.within(patience), command)
		}
	}
	n.lab.must(err)
}

// terms returns the sum of all nodes' terms.
func (n *labNode) terms() (sum uint64) {
	n.lab.t.Helper()
	n.inspect(func(r *Runtime) {
		for _, row := range r.node.State().Nodes {
			sum += uint64(row.Term)
		}
	})
	return sum
}

// useDisk adds, attaches or replaces a disk.
func (n *labNode) useDisk(q disks.AddRequest) {
	n.lab.t.Helper()
	_, err := n.r.disks.Add(n.lab.within(patience), q)
	n.lab.must(err)
}

func (n *labNode) inspect(look func(*Runtime)) {
	n.lab.t.Helper()
	n.lab.must(n.r.inspect(n.lab.within(patience), look))
}

// forward advances the clock by which the node retries its disks.
func (n *labNode) forward(d time.Duration) {
	n.lab.t.Helper()
	n.inspect(func(r *Runtime) { r.disks.Forward(d) })
}
