package mapped

import (
	"strings"
	"testing"

	"clade/cluster/core/groups"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// beginBackup begins the set for the first run of a series, which it returns too.
func (v *served) beginBackup() (membership.SetID, *membership.Series) {
	series := &membership.Series{ID: "00000000000000aa", Pending: 1}
	v.State.Groups.Backups.Series = []*membership.Series{series}
	v.commit(&membership.SetBegin{Volumes: []raid.VolumeID{v.ID}, Name: "backup", Kind: membership.SetManual})
	row := v.State.Groups.Taking[0]
	row.Name, row.Kind = series.SetName(1), membership.SetBackup
	return row.ID, series
}

// takeBackup takes the snapshot for a backup, and returns its name.
func (v *served) takeBackup() string {
	set, series := v.beginBackup()
	v.mustObey(set, groups.Prepare, groups.Cut, groups.Release)
	v.commit(&membership.SetCommit{Set: set,
		Members: []membership.SealedMember{{Epoch: v.Epoch, SizeBytes: volumeBytes}}})
	return series.SetName(1)
}

func TestTheSnapshotOfABackupBelongsToItsSeries(t *testing.T) {
	v := newVolume(t)
	name := v.takeBackup()
	s := v.must(request{Op: wire.SnapshotList}).Snapshots[0]
	expect(t, "pinned by", strings.Join(s.PinnedBy, " "), "backup")
	_, err := v.ask(request{Op: wire.SnapshotDelete, Name: name})
	expectError(t, err, "base of the next increment")
	v.beginReceive() // the volume still counts as empty
}

func TestANewVolumeReceivesAlthoughARuleHasTakenASnapshot(t *testing.T) {
	v := newVolume(t)
	v.commit(&membership.SnapshotRule{Schedule: membership.SetSchedule{Daily: 1}})
	v.run(2 * second)
	expect(t, "snapshots", len(v.stored()), 1)
	v.beginReceive()
}

func TestTheSnapshotOfABackupGivesWayOnlyIfThatHelps(t *testing.T) {
	for overwritten, deleted := range map[int]bool{1: false, 100: true} {
		v := newVolume(t).givingWay()
		v.write(0, 100, 1)
		v.takeBackup()
		v.write(0, overwritten, 2)
		v.fill(100, 3)
		expect(t, "expendable at first", v.Space.BackupExpendable, true)
		v.relieve()
		expect(t, "deleted", len(v.stored()) == 0, deleted)
		expect(t, "logged", v.logged("next backup will be a full one"), deleted)
		expect(t, "expendable afterwards", v.Space.BackupExpendable, false)
	}
}

func TestASeriesThatHasGivenWayWaitsForSpace(t *testing.T) {
	fill := func(v *served) { v.fill(0, 1) }
	for name, c := range map[string]struct {
		evicted bool
		state   func(*served)
		refusal string
	}{
		"there is space":         {true, nothing, ""},
		"the volume is full":     {true, fill, "below 90 %"},
		"another volume is full": {true, func(v *served) { v.Map.SetOthersTight(true) }, "below 90 %"},
		"it has not given way":   {false, fill, ""},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolume(t)
			c.state(v)
			set, series := v.beginBackup()
			series.Evicted = c.evicted
			expectError(t, v.obey(groups.Order{Step: groups.Prepare, Set: set}), c.refusal)
		})
	}
}
