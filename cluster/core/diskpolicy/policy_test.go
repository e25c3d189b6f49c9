package diskpolicy

import (
	"errors"
	"strings"
	"testing"

	"clade/membership"
	"clade/raid"
	"clade/store"
)

// table holds a policy and the cluster metadata. The tests act as the policy's node.
type table struct {
	t   *testing.T
	p   *Policy
	s   *membership.State
	now int64
}

var cluster = membership.UUID{9}

func newTable(t *testing.T, disks ...membership.Disk) *table {
	t.Helper()
	s := &membership.State{Disks: disks, NextDisk: 100, FeatureLevel: membership.MaxFeatureLevel}
	s.Cluster = cluster
	return &table{t: t, s: s, now: 1, p: New(Options{Node: 1, Cluster: cluster, Ancestors: func() []membership.UUID { return nil }})}
}

func ident(u byte, id raid.DiskID, gen uint64) store.Identity {
	return store.Identity{Cluster: cluster, UUID: [16]byte{u}, Disk: id, AttachGen: gen}
}

// orders advances time by ns, and returns the policy's orders as text.
func (x *table) orders(ns int64) string {
	x.now += ns
	var out []string
	names := map[Action]string{Probe: "probe", Recover: "recover", Close: "close", Release: "release", Tell: "tell",
		Halt: "halt", EraseKeys: "erase"}
	for _, o := range x.p.Step(x.now, x.s) {
		word := names[o.Do] + " " + o.Disk.Path
		if o.Report != nil {
			word += " " + string(o.Report.State)
		}
		out = append(out, word)
	}
	return strings.Join(out, ", ")
}

func (x *table) expect(ns int64, want string) {
	x.t.Helper()
	if got := x.orders(ns); got != want {
		x.t.Errorf("the orders are %q, want %q", got, want)
	}
}

// open brings a disk into use.
func (x *table) open(path string, id store.Identity) *Disk {
	x.t.Helper()
	x.p.Use(x.now, path, store.Identity{})
	x.expect(0, "probe "+path)
	d := x.p.At(path)
	x.p.Read(x.now, x.s, d, id, nil)
	x.expect(0, "recover "+path)
	if x.p.Opened(x.now, x.s, d, nil); d.State != Open {
		x.t.Fatalf("%s is %s: %s", path, d.State, d.Err)
	}
	return d
}

// The disk was replaced while it was recovering, so its ID is in use.
func TestALateRecoveryDoesNotDisplaceTheReplacementDisk(t *testing.T) {
	x := newTable(t, membership.Disk{ID: 3, Node: 1, UUID: membership.UUID{1}, AttachGen: 1, State: membership.DiskOK})
	old := x.open("old", ident(1, 3, 1))
	x.p.Failed(x.now, old, &Trouble{Err: errors.New("input/output error")})
	x.expect(0, "tell old failed")
	x.s.Disks[0].State = membership.DiskFailed
	x.expect(openAgainNs, "probe old")
	x.p.Read(x.now, x.s, old, ident(1, 3, 1), nil)
	x.expect(0, "recover old")

	x.s.Disks[0] = membership.Disk{ID: 3, Node: 1, UUID: membership.UUID{2}, AttachGen: 2, State: membership.DiskOK}
	next := x.open("new", ident(2, 0, 0))
	x.p.Opened(x.now, x.s, old, nil)
	x.expect(0, "close old, probe old")
	if x.p.Used(3) != next || old.State == Open {
		t.Errorf("disk 3 is %+v", x.p.Used(3))
	}
	x.p.Read(x.now, x.s, old, ident(1, 3, 1), nil)
	x.expect(0, "close old, erase old")
	if gone := x.p.Forget(x.s, func(string) bool { return false }); len(gone) != 1 || gone[0] != old || len(x.p.Disks) != 1 {
		t.Errorf("%d paths are forgotten", len(gone))
	}
}

// Otherwise the disk would count as failed as soon as it is attached again.
func TestADetachedDiskIsNotReportedMissing(t *testing.T) {
	x := newTable(t, membership.Disk{ID: 3, Node: 1, UUID: membership.UUID{1}, AttachGen: 1, State: membership.DiskOK})
	d := x.open("a", ident(1, 3, 1))
	x.s.Disks[0].State = membership.DiskDetached
	x.expect(0, "release a")
	x.expect(2*missedMaxNs, "")
	x.s.Disks[0].State, x.s.Disks[0].AttachGen = membership.DiskOK, 2
	x.expect(0, "probe a")
	x.p.Read(x.now, x.s, d, ident(1, 3, 1), nil)
	x.expect(0, "recover a")
}

// A machine that joins a recovered cluster reads its disks before it has the metadata that
// identifies them. Disks from before the recovery are used once they are attached, without a
// restart. A foreign cluster's disk is refused.
func TestDisksWaitForTheClusterMetadata(t *testing.T) {
	x := newTable(t, membership.Disk{ID: 3, Node: 2, UUID: membership.UUID{1}, AttachGen: 1, State: membership.DiskOK})
	known := x.s
	known.Cluster, known.Recoveries.Ancestors = membership.UUID{7}, []membership.UUID{cluster}
	x.s = &membership.State{}
	former, strange := ident(1, 3, 1), ident(2, 1, 1)
	former.Cluster, strange.Cluster = membership.UUID{7}, membership.UUID{8}
	x.p.Use(x.now, "former", store.Identity{})
	x.p.Use(x.now, "strange", store.Identity{})
	x.expect(0, "probe former, probe strange")
	x.p.Read(x.now, x.s, x.p.At("former"), former, nil)
	x.p.Read(x.now, x.s, x.p.At("strange"), strange, nil)
	x.expect(2*missedMaxNs, "")

	x.s = known
	x.expect(0, "close strange")
	if d := x.p.At("strange"); d.State != Refused || !strings.Contains(d.Err, "another cluster") {
		t.Errorf("the foreign disk is %s: %s", d.State, d.Err)
	}
	x.s.Disks[0].Node, x.s.Disks[0].AttachGen = 1, 2
	x.expect(0, "recover former")
}

// The exception is a copy that is already open.
func TestOfTwoCopiesNeitherIsUsed(t *testing.T) {
	x := newTable(t, membership.Disk{ID: 3, Node: 1, UUID: membership.UUID{1}, AttachGen: 1, State: membership.DiskOK})
	x.p.Use(x.now, "a", store.Identity{})
	x.p.Use(x.now, "b", store.Identity{})
	x.expect(0, "probe a, probe b")
	x.p.Read(x.now, x.s, x.p.At("a"), ident(1, 3, 1), nil)
	x.expect(0, "") // the other one may be a copy
	x.p.Read(x.now, x.s, x.p.At("b"), ident(1, 3, 1), nil)
	x.expect(0, "close b, close a")
	if a, b := x.p.At("a"), x.p.At("b"); a.State != Refused || b.State != Refused || !strings.Contains(a.Err, "copy") {
		t.Errorf("%+v, %+v", a, b)
	}
}

// A disk that is merely out of space is retried soon.
func TestRetriesOfAFailingDiskBackOff(t *testing.T) {
	x := newTable(t, membership.Disk{ID: 3, Node: 1, UUID: membership.UUID{1}, AttachGen: 1, State: membership.DiskFailed})
	d := x.open("a", ident(1, 3, 1))
	x.expect(0, "tell a ok")
	x.s.Disks[0].State = membership.DiskOK
	for _, wait := range []int64{openAgainNs, 2 * openAgainNs, 4 * openAgainNs} {
		x.p.Failed(x.now, d, &Trouble{Err: errors.New("input/output error")})
		x.s.Disks[0].State = membership.DiskFailed
		x.expect(wait-1, "")
		x.expect(1, "probe a")
		x.p.Read(x.now, x.s, d, ident(1, 3, 1), nil)
		x.expect(0, "recover a")
		x.p.Opened(x.now, x.s, d, nil)
		x.s.Disks[0].State = membership.DiskOK
	}
	x.p.Failed(x.now, d, &Trouble{Err: errors.New("no space"), Soon: true})
	x.s.Disks[0].State = membership.DiskFailed
	x.expect(probeAgainNs, "probe a")
}
