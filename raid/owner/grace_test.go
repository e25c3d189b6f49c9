package owner_test

import (
	"testing"

	. "clade/raid"
	. "clade/raid/owner"
)

func init() {
	stories = append(stories, story{"GRACE", theOnlySaturatedDiskStays}, story{"GRACE_LOAD", aSlowIdleDiskHasNoGrace},
		story{"PEER_GRACE", graceIsShared}, story{"GRACE_SUDDEN", graceIsShared},
		story{"GRACE_BACKLOG", theLargestBacklogGetsItsTime}, story{"GRACE_ALONE", aDisconnectionGivesNoGrace})
}

// writesOnSlowC makes one write for each delay of disk C, while another node reports an activity.
// It returns how long the last write has waited.
func writesOnSlowC(t testing.TB, peer *Activity, delaysNs ...int64) (w *tracedOwner, waitedNs int64) {
	tr := newTrace21(t)
	tr.pace = &Pace{}
	w = tr.serve()
	w.write(0, 1)
	for _, ns := range delaysNs {
		untilNs := tr.now + ns
		w.mute = func(r *DiskReply) bool {
			tr.pace.PeerActivity(tr.now, 9, peer)
			return r.Disk == diskC && tr.now < untilNs
		}
		waitedNs = w.waits(0, 2)
	}
	return w, waitedNs
}

func theOnlySaturatedDiskStays(t testing.TB) {
	load := &Activity{Bytes: 64 << 20}
	w, _ := writesOnSlowC(t, load, 600*ms, 2*second, 0, 7*second)
	w.mustKeepAllDisks()
	if _, waitedNs := writesOnSlowC(t, load, 600*ms, 2*second, 7*second, 25*second); waitedNs > 12100*ms {
		t.Fatalf("a disk that becomes ever slower stalls writes for %d ms", waitedNs/ms)
	}
	if _, waitedNs := writesOnSlowC(t, load, 200*ms, 8*second); waitedNs > 1100*ms {
		t.Fatalf("a disk that hangs suddenly stalls writes for %d ms", waitedNs/ms)
	}
}

func aSlowIdleDiskHasNoGrace(t testing.TB) {
	if _, waitedNs := writesOnSlowC(t, nil, 900*ms, 3*second); waitedNs > 1100*ms {
		t.Fatalf("it stalls writes for %d ms", waitedNs/ms)
	}
}

// All disks of one volume stall. A volume on another node shares only disk C with it.
func graceIsShared(t testing.TB) {
	tr := newTrace21(t)
	tr.pace = &Pace{}
	w := tr.serve()
	w.write(0, 1)
	w.mute = func(*DiskReply) bool {
		stalls := []Stall{{Disk: diskA, Ns: second}, {Disk: diskB, Ns: second}}
		tr.pace.PeerActivity(tr.now, 9, &Activity{Bytes: 16 << 20, Stalls: stalls})
		return true
	}
	w.begin(0, 2)
	tr.pass(2 * second)
	stalls := tr.pace.Activity(tr.now).Stalls
	other, _ := writesOnSlowC(t, &Activity{Bytes: 16 << 20, Stalls: stalls[len(stalls)-1:]}, 2*second)
	other.mustKeepAllDisks()
}

// All disks are suddenly throttled. Disk C serves more volumes, so its backlog is the largest.
func theLargestBacklogGetsItsTime(t testing.TB) {
	stall := func(othersNs, lastNs int64) (w *tracedOwner, waitedNs int64) {
		tr := newTrace21(t)
		tr.pace = &Pace{}
		w = tr.serve()
		w.write(0, 1)
		beganNs := tr.now
		w.mute = func(r *DiskReply) bool {
			a := &Activity{Bytes: 64 << 20}
			ns := tr.now - beganNs
			if ns < othersNs {
				a.Stalls = []Stall{{Disk: diskA, Ns: ns}, {Disk: diskB, Ns: ns}}
			}
			tr.pace.PeerActivity(tr.now, 9, a)
			return r.Disk == diskC && ns < lastNs
		}
		return w, w.waits(0, 2)
	}
	w, _ := stall(2400*ms, 7*second)
	w.mustKeepAllDisks()
	if _, waitedNs := stall(second, 20*second); waitedNs > 4600*ms {
		t.Fatalf("after a common stall of a second, a hung disk stalls writes for %d ms", waitedNs/ms)
	}
}

// While the other disks are disconnected, nothing shows that they are throttled too.
func aDisconnectionGivesNoGrace(t testing.TB) {
	tr := newTrace21(t)
	tr.pace = &Pace{}
	w := tr.serve()
	w.write(0, 1)
	w.mute = func(r *DiskReply) bool {
		tr.pace.PeerActivity(tr.now, 9, &Activity{Bytes: 64 << 20})
		return r.Disk == diskC
	}
	token := w.begin(0, 2)
	tr.pass(300 * ms)
	w.cut(diskA)
	w.cut(diskB)
	tr.pass(50 * ms)
	w.connect(diskA)
	w.connect(diskB)
	tr.pass(second)
	if !w.acked(token) {
		t.Fatal("the hung disk still stalls the write")
	}
}
