package membership

import (
	"testing"

	"clade/raid"
)

// The audit log shows each command as an operator would have typed it, and never a secret.
func TestWhatTheAuditLogSays(t *testing.T) {
	m := caredFor(t).all(&Handoff{Vol: 1, Epoch: 1, Rest: true})
	m.all(&RepositorySet{Repository{Name: "old", URL: "/old", Suspended: true, Secrets: RepositorySecrets{Key: "k"}}})
	group, volume := SeriesKey{"nas", Subject{Group: 1}}, SeriesKey{"nas", Subject{Vol: 3}}
	v3, n2 := m.s.VolumeName(3), m.s.NodeName(2)
	repository := func(name string, version uint64, suspended bool) Command {
		return &RepositorySet{Repository{Name: name, Version: version, Suspended: suspended}}
	}
	for _, c := range []struct {
		command Command
		want    string
	}{
		{&SetDefaultAccess{Closed: true}, "volume default-access nobody"},
		{&SetDefaultStrict{On: true}, "volume default-strict on"},
		{&SetStrict{Vol: 3, On: true}, "volume strict " + v3 + " on"},
		{&SetProtected{Vol: 3, On: true}, "volume protect " + v3 + " on"},
		{&SetLimit{Vol: 3, IOPS: new(uint32(50)), MBps: new(1.5)}, "volume limit " + v3 + " --iops 50 --mbps 1.5"},
		{&SetTrashPeriod{}, "volume trash off"},
		{&SetTrashPeriod{Vol: 3, Default: true}, "volume trash default --volume " + v3},
		{&KeepSide{Vol: 3, Fork: raid.Fork{Disk: 2}}, "volume force " + v3 + ", discarding the writes on disk 2"},
		{&VolumeMove{Vol: 3, Undo: true}, "volume migrate --undo " + v3},
		{&VolumeMove{Vol: 3, Class: "ssd", Parity: 2}, "volume migrate " + v3 + ` --class "ssd" --layout 2+2`},
		{&VolumeMove{Vol: 3, Layout: raid.Layout{K: 4, M: 2}}, "volume migrate " + v3 + " --layout 4+2"},
		{&VolumeMove{Vol: 9, Parity: 2}, "volume migrate " + m.s.VolumeName(9)},
		{edited(*createCmd(1, 2, 1, 64), func(c *Create) { c.Thin, c.Class = true, NamedClass("ssd") }),
			`volume create v1 --slot 1 --size 64 MiB --layout 2+1 --class "ssd" --thin`},
		{&Handoff{Vol: 1}, "site on: volume " + m.s.VolumeName(1)},
		{&Handoff{Vol: 1, Target: 2}, "handoff " + m.s.VolumeName(1) + " " + n2},
		{&Handoff{Vol: 3}, "no handoff of volume " + v3},
		{&Handoff{Vol: 9}, "no handoff of volume " + m.s.VolumeName(9)},
		{&SetDraining{Node: 2, On: true, Machine: true}, "drain --machine " + n2},
		{&SetDraining{Node: 2, Rack: true}, "drain --undo --rack " + n2},
		{&HostAdd{Name: "h"}, "host add h"},

		{&DiskEvacuate{Disk: 1, Undo: true}, "disk evacuate 1 --undo"},
		{&DiskEvacuate{Disk: 1, Replacement: 2}, "disk 1 is replaced by disk 2"},
		{&NodeRetire{Node: 2, Undo: true}, "node retire --undo " + n2},
		{&SetMoving{Rebalance: new(true)}, "rebalance on"},
		{&SetMoving{Rebalance: new(false)}, "rebalance off"},
		{&SetMoving{Stopped: new(true)}, "migration pause"},
		{&SetMoving{Stopped: new(false)}, "migration resume"},
		{&SetMoving{Fast: new(true)}, "migration fast"},
		{&SetMoving{Fast: new(false)}, "migration resume"},
		{&SetRebuildPriority{Priority: "bogus"}, "migration priority"},
		{&PreferRack{}, "rack prefer --none"},
		{&ShelfRetire{Number: 8, Undo: true}, "shelf add 8"},
		{&SetAutoShelves{On: true}, "shelf auto on"},

		{repository("nas", 0, false), "backup repository add nas"},
		{repository("gone", 5, false), "backup repository add gone"},
		{repository("nas", 5, false), "backup repository set nas"},
		{repository("old", 5, true), "backup repository set old"},
		{repository("old", 5, false), "backup repository resume old"},
		{&BackupSchedule{SeriesKey: group}, "backup schedule --group vm --to nas --off"},
		{&BackupSchedule{SeriesKey: SeriesKey{Repository: "nas"}, Label: "a=b", Keep: BackupKeep{Daily: 2},
			Start: "01:30", Timezone: "UTC"}, `backup schedule --label "a=b" --to nas --hourly 0 --daily 2 ` +
			`--weekly 0 --monthly 0 --start "01:30" --timezone "UTC"`},
		{&BackupRequest{SeriesKey: volume, Delete: "7"}, "backup delete " + v3 + ` --from nas, run "7"`},
		{&BackupRestore{Repository: "nas", Group: "vm", Name: "new"}, "backup restore --group vm new --from nas"},
		{&BackupAcknowledge{Series: "s", Forget: true}, `backup prune --series "s"`},
	} {
		expect(t, c.command.CommandType(), c.command.Text(m.s), c.want)
	}
}
