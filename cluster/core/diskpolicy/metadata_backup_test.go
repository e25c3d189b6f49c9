package diskpolicy

import (
	"cmp"
	"slices"
	"strings"
	"testing"
)

// backups acts as a node that writes metadata backups. Each of its disks is a letter.
type backups struct {
	Copies[string]

	t       *testing.T
	now     int64
	disks   string
	orphans string // the disks whose old backup must be kept
}

// newBackups returns disks a and b, which both have a backup up to index 5.
func newBackups(t *testing.T) *backups {
	t.Helper()
	b := &backups{t: t, disks: "ab"}
	b.begin(5, "ab")
	b.End(b.now, "a", 5, false, nil)
	b.End(b.now, "b", 5, false, nil)
	return b
}

// begin checks which disks need a backup at an applied index, and starts those backups.
func (b *backups) begin(applied uint64, want string) {
	b.t.Helper()
	behind := b.Look(applied, strings.Split(b.disks, ""), func(d string) bool { return strings.Contains(b.orphans, d) })
	if got := strings.Join(behind, ""); got != want {
		b.t.Fatalf("at index %d, disks %q write a backup, want %q", applied, got, want)
	}
	b.Begin(b.now, behind)
}

// Disk a has written index 9. The cases say what has become of disk b.
func TestWhichBackupsCount(t *testing.T) {
	fails := func(b *backups) { b.End(b.now, "b", 9, false, ioError.Err) }
	for name, c := range map[string]struct {
		event    func(*backups)
		durable  uint64
		indices  []uint64
		busy     int
		troubled bool
	}{
		"it has written it too": {func(b *backups) { b.End(b.now, "b", 9, false, nil) }, 9, []uint64{9, 9}, 0, false},
		"it is still writing":   {func(*backups) {}, 5, []uint64{5, 9}, 1, false},
		"its write has failed":  {fails, 5, []uint64{5, 9}, 0, true},
		"it has no space":       {func(b *backups) { b.End(b.now, "b", 7, true, nil) }, 9, []uint64{0, 9}, 0, true},
		"it was closed after a failure": {func(b *backups) {
			fails(b)
			b.begin(9, "b")
			b.Left("b")
		}, 9, []uint64{9}, 0, false},
		"it is out of use, and still writing": {func(b *backups) {
			b.disks = "a"
			b.begin(9, "")
		}, 9, []uint64{9}, 1, false},
		"its old backup describes orphaned data": {func(b *backups) {
			fails(b)
			b.orphans = "b"
			b.begin(9, "")
		}, 9, []uint64{0, 9}, 0, false},
		"both disks have orphaned data": {func(b *backups) {
			fails(b)
			b.orphans = "ab"
			b.begin(10, "")
		}, 0, []uint64{0, 0}, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBackups(t)
			b.begin(9, "ab")
			b.End(b.now, "a", 9, false, nil)
			c.event(b)
			if b.Durable() != c.durable || !slices.Equal(b.Indices(), c.indices) || b.Busy() != c.busy {
				t.Errorf("durable up to %d, indices %d, %d busy", b.Durable(), b.Indices(), b.Busy())
			}
			if troubled := b.Troubled(cmp.Compare); (len(troubled) > 0) != c.troubled {
				t.Errorf("the status lists %+v", troubled)
			}
		})
	}
}

func TestADiskWritesOneBackupAtATime(t *testing.T) {
	b := newBackups(t)
	b.begin(5, "")
	b.begin(6, "ab")
	b.End(b.now, "a", 6, false, nil)
	b.begin(7, "a")
}

func TestEntriesThatNeedNoBackupExtendOnlyCurrentBackups(t *testing.T) {
	b := newBackups(t)
	b.begin(6, "ab")
	b.End(b.now, "a", 6, false, nil)
	b.End(b.now, "b", 6, false, ioError.Err)
	b.Skip(6, 9)
	b.begin(9, "b")
}

func TestAWaitingAnswerHurriesBackupsUntilTheyCoverIt(t *testing.T) {
	b := newBackups(t)
	expectWait := func(when string, want int64) {
		t.Helper()
		if got := b.WaitNs(b.now); got != want {
			t.Fatalf("%s: the next backup is due in %d ns, want %d", when, got, want)
		}
	}
	b.begin(6, "ab")
	b.Rush()
	b.End(b.now, "a", 6, false, nil)
	expectWait("an answer waits", 0)
	b.begin(7, "a")
	expectWait("its backup has begun", copyEveryNs)
	b.End(b.now, "b", 6, false, nil)
	expectWait("a disk has finished an older backup", 0)
	b.begin(7, "b")
	b.End(b.now, "b", 7, false, nil)
	expectWait("the answer is covered", copyEveryNs)
}
