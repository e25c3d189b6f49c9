package diskpolicy

import (
	"errors"
	"testing"

	"clade/membership"
	"clade/store"
)

var (
	noDevice = &Trouble{Err: errors.New("no such device")}
	ioError  = &Trouble{Err: errors.New("input/output error")}
)

// unplugged adds a path that has held a disk, and cannot be opened now.
func (x *table) unplugged(path string, held store.Identity) *Disk {
	x.t.Helper()
	x.p.Use(x.now, path, held)
	x.expect(0, "probe "+path)
	d := x.p.At(path)
	x.p.Read(x.now, x.s, d, store.Identity{}, noDevice)
	x.expect(0, "close "+path)
	return d
}

// failedTable has disk 3, of whose failure the cluster knows already.
func failedTable(t *testing.T) *table {
	t.Helper()
	x := newTable(t, ownDisk(3))
	x.s.Disks[0].State = membership.DiskFailed
	return x
}

func TestARetryKeepsTheErrorAndLogsOnlyChanges(t *testing.T) {
	x := failedTable(t)
	d := x.unplugged("a", ident(3, 3, 1))
	for _, attempt := range []struct {
		trouble *Trouble
		news    bool
	}{{noDevice, false}, {ioError, true}, {ioError, false}} {
		x.expect(probeAgainNs, "probe a")
		x.p.Read(x.now, x.s, d, store.Identity{}, attempt.trouble)
		x.expect(0, "close a")
		if d.News != attempt.news {
			t.Errorf("%q is news: %v", d.Err, d.News)
		}
	}
	x.expect(probeAgainNs, "probe a")
	x.p.Read(x.now, x.s, d, ident(3, 3, 1), nil)
	x.expect(0, "recover a")
	if d.Err != ioError.Err.Error() {
		t.Errorf("before the retry has succeeded, the status says %q", d.Err)
	}
}

func TestAnOperatorRetriesOnlyAPathThatIsNotInUse(t *testing.T) {
	id := ident(3, 3, 1)
	for name, c := range map[string]struct {
		prepare func(*table)
		want    string
	}{
		"unplugged": {func(x *table) { x.unplugged("a", id) }, "probe a"},
		"failed":    {func(x *table) { x.p.Failed(x.now, x.open("a", id), ioError) }, "probe a"},
		"refused":   {func(x *table) { x.read("a", foreign(id)) }, "close a, probe a"},
		"in use":    {func(x *table) { x.open("a", id) }, "tell a ok"},
	} {
		t.Run(name, func(t *testing.T) {
			x := failedTable(t)
			c.prepare(x)
			x.p.Use(x.now, "a", store.Identity{})
			x.expect(0, c.want)
			if d := x.p.At("a"); d.Err != "" {
				t.Errorf("the status still says %q", d.Err)
			}
		})
	}
}

func TestAttachingADiskClearsItsError(t *testing.T) {
	x := newTable(t, ownDisk(3))
	x.s.Disks[0].State = membership.DiskDetached
	d := x.read("a", ident(3, 3, 1))
	x.expect(0, "")
	x.s.Disks[0] = ownDisk(3)
	x.expect(0, "recover a")
	if d.Err != "" {
		t.Errorf("the status still says %q", d.Err)
	}
}

func TestAFailedRecoveryIsRetriedLater(t *testing.T) {
	x := failedTable(t)
	d := x.read("a", ident(3, 3, 1))
	x.expect(0, "recover a")
	x.p.Opened(x.now, x.s, d, ioError)
	x.expect(openAgainNs-1, "close a")
	x.expect(1, "probe a")
}

func TestUnreadableDataIsDiscardedOnlyAfterALongOutageOfTheSameDisk(t *testing.T) {
	for name, c := range map[string]struct {
		last    store.Identity
		patient bool
	}{
		"the same disk":                 {ident(3, 3, 1), false},
		"another disk at the same path": {ident(4, 4, 1), true},
	} {
		t.Run(name, func(t *testing.T) {
			x := failedTable(t)
			x.s.Disks = append(x.s.Disks, ownDisk(4))
			d := x.read("a", ident(3, 3, 1))
			expectRecovery := func(patient bool) {
				t.Helper()
				if o := x.p.Step(x.now, x.s); len(o) != 1 || o[0].Do != Recover || o[0].Patient != patient {
					t.Fatalf("after %d s, the orders are %+v", x.now/second, o)
				}
			}
			for _, next := range []store.Identity{d.Ident, d.Ident, d.Ident, d.Ident, d.Ident, c.last} {
				expectRecovery(true)
				x.p.Opened(x.now, x.s, d, &Trouble{Err: store.ErrUnread})
				x.expect(probeAgainNs, "close a, probe a")
				x.p.Read(x.now, x.s, d, next, nil)
			}
			expectRecovery(c.patient)
		})
	}
}

func TestTheBackoffStartsOverAfterAnHourOfService(t *testing.T) {
	x := failedTable(t)
	d := x.open("a", ident(3, 3, 1))
	for range 2 {
		x.now += 2*failedMostNs + 1
		x.p.Failed(x.now, d, ioError)
		x.expect(openAgainNs, "probe a")
		x.p.Read(x.now, x.s, d, ident(3, 3, 1), nil)
		x.expect(0, "recover a")
		x.p.Opened(x.now, x.s, d, nil)
	}
}

func TestAPathIsLeftAloneWhileAnotherProgramNeedsIt(t *testing.T) {
	unknown := ident(4, 4, 1)
	for name, c := range map[string]struct {
		prepare      func(*table) *Disk
		first, later string
	}{
		"it waits for the cluster": {func(x *table) *Disk { return x.read("a", unknown) }, "close a", "probe a"},
		"its retry is due": {func(x *table) *Disk {
			d := x.open("a", ident(3, 3, 1))
			x.p.Failed(x.now, d, ioError)
			x.now += openAgainNs
			return d
		}, "", "probe a"},
		"it is refused permanently": {func(x *table) *Disk { return x.read("a", foreign(unknown)) }, "close a", ""},
	} {
		t.Run(name, func(t *testing.T) {
			x := failedTable(t)
			d := c.prepare(x)
			x.p.Spare(x.now, d)
			x.expect(probeAgainNs-1, c.first)
			x.expect(1, c.later)
		})
	}
}

func TestAMissingDiskIsReportedUntilTheClusterAgrees(t *testing.T) {
	x := newTable(t, ownDisk(3), ownDisk(4))
	x.open("works", ident(4, 4, 1))
	x.p.Use(x.now, "hangs", ident(3, 3, 1))
	x.expect(0, "probe hangs")
	x.expect(missedMaxNs, "")
	x.expect(1, "tell hangs failed")
	x.expect(reportAgainNs-1, "")
	x.expect(1, "tell hangs failed")
	x.s.Disks[0].State = membership.DiskFailed
	x.expect(reportAgainNs, "")
}

func TestALongRecoveryIsNoFailure(t *testing.T) {
	x := newTable(t, ownDisk(3))
	x.read("a", ident(3, 3, 1))
	x.expect(0, "recover a")
	x.expect(10*missedMaxNs, "")
}

func TestADiskOfAnotherNodeIsNotReportedMissing(t *testing.T) {
	x := newTable(t, ownDisk(3))
	x.s.Disks[0].Node = 2
	x.read("a", ident(3, 3, 1))
	x.expect(0, "")
	x.expect(10*missedMaxNs, "")
}
