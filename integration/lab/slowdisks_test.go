package lab

import (
	"bytes"
	"os"
	"slices"
	"testing"
	"time"

	"clade/cluster/daemon/disks"
)

// All disks take two seconds for each write, as throttled cloud disks do.
func TestEquallySlowDisksStayInSync(t *testing.T) {
	t.Parallel()
	l := newLab(t, Spec{DiskFaults: true})
	c := clientOf(t, openHost(t, l), l, 1)
	healthyAgain(t, l)
	before := diskDepartures(t, l)
	for _, name := range l.NodeNames() {
		fault := disks.FaultRequest{Path: l.diskPath(name, 0), DelayMs: 2000}
		must(t, setFault(within(t, ample), l.adminSocket(name), name, fault))
	}
	for round := range rounds(1, 2) {
		if round > 0 {
			others := slices.DeleteFunc(l.NodeNames(), func(name string) bool { return name == owner(t, l, 1) })
			must(t, l.Place(within(t, ample), 1, others[0]))
		}
		want, got := bytes.Repeat([]byte{byte(round + 1)}, mib), make([]byte, mib)
		start := time.Now()
		must(t, c.WriteAt(within(t, ample), want, 0))
		t.Logf("1 MiB took %v", time.Since(start))
		must(t, c.ReadAt(within(t, ample), got, 0))
		if !bytes.Equal(got, want) {
			t.Fatal("the volume has other data than was written")
		}
	}
	healthyAgain(t, l)
	if diskDepartures(t, l) != before {
		t.Error("a disk was dropped")
	}
}

// diskDepartures counts the log lines which show that a disk has left a volume.
func diskDepartures(t *testing.T, l *Lab) (lines int) {
	for _, name := range l.NodeNames() {
		log, err := os.ReadFile(l.LogPath(name))
		must(t, err)
		lines += bytes.Count(log, []byte("volume degraded")) + bytes.Count(log, []byte("resync started"))
	}
	return lines
}
