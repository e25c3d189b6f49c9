package recovery

import (
	"strings"
	"testing"

	"clade/membership"
	"clade/raid"
)

// Volume db gets the other history's data, and is then too large for disk 1 beside its clone log.
func TestThePreviewNamesWhatTwoHistoriesDoNotShare(t *testing.T) {
	t.Parallel()
	s := &membership.State{Disks: []membership.Disk{{ID: 1, CapacityMiB: 13}, {ID: 2, CapacityMiB: 16}}}
	p := &Plan{state: s, chosen: &membership.Chosen{Restored: true}}
	for i, name := range []string{"db", "log"} {
		extent := raid.Extent{Regions: 8, Shards: []raid.Placement{{Disk: 1}, {Disk: 2}}}
		data := &raid.Volume{ID: raid.VolumeID(i + 1), Extents: []raid.Extent{extent}}
		s.Volumes = append(s.Volumes, &membership.Volume{Name: name, Data: data})
		p.Volumes = append(p.Volumes, Volume{ID: data.ID, Name: name})
	}
	s.Volumes[1].Origin = &membership.Origin{Parent: 1}
	p.Volumes[0].Address = "e7.1"
	s.Groups.All = []*membership.Group{
		{Name: "app", Volumes: []raid.VolumeID{1, 2}},
		{Name: "single", Volumes: []raid.VolumeID{1}},
	}
	p.chosen.Outcomes = []membership.Outcome{
		{Volume: s.Volumes[0], Loss: membership.LossReplaced, Adopted: true, GrownBytes: 16 << 20, SizeBytes: 8 << 20},
		{Volume: s.Volumes[1]},
	}
	p.addOutcomes(&membership.Divergence{})
	p.inheritLosses()

	text := strings.Join(append(p.Notes, p.Keeps, p.Volumes[0].Says, p.Volumes[1].Says), "\n")
	for phrase, want := range map[string]bool{
		"restored": true, "gets the OTHER history's": true, "from 16 MiB to 8.0 MiB": true,
		"group app": true, "group single": false, "disk 1 lacks 3.0 MiB": true, "disk 2": false,
		"keeps its own blocks; it is a clone": true, "nothing is lost": false,
	} {
		if strings.Contains(text, phrase) != want {
			t.Errorf("want %q: %t, in:\n%s", phrase, want, text)
		}
	}
	if lost, _ := p.Losses(nil); len(lost) != 2 || lost[0] != "db" {
		t.Errorf("the operator must accept a loss of %v", lost)
	}
}

func TestThePreviewSaysWhatEachSideHasWrittenAndWouldLose(t *testing.T) {
	t.Parallel()
	written := membership.SideWrites{Batches: 564, Known: true, LastMs: 1e12}
	const amount = "564 batches of writes since the histories parted, the last at about 2001-09-09"
	for _, c := range []struct {
		kept                membership.SideWrites
		keptText, otherText string
	}{
		{membership.SideWrites{Known: true}, "no writes since", "loses no write that was found"},
		{membership.SideWrites{Known: true, Batches: 1, LastMs: 1, OrLater: true}, "or later", "discards the writes"},
		{membership.SideWrites{}, "amount of writes is unknown", "discards the writes"},
	} {
		v := Volume{Sides: volumeSides(membership.Outcome{Kept: c.kept, Other: written,
			Loss: membership.LossOtherWrites, OtherLoss: membership.LossOtherWrites})}
		kept, other := v.SideText(0), v.SideText(1)
		if !strings.Contains(kept, c.keptText) || !strings.Contains(kept, "discards the writes of the other side") ||
			!strings.HasPrefix(other, amount) || !strings.Contains(other, c.otherText) {
			t.Errorf("%s\n%s", kept, other)
		}
	}
}

func TestANamedDiskIsTheFirstSource(t *testing.T) {
	t.Parallel()
	m := &remains{Sources: []remainingState{{Where: "/var/lib/clade"}, {Where: "/dev/sdb"}, {Where: "/dev/sdc"}}}
	m.preferSource("/dev/sdc")
	m.preferSource("/dev/sdx")
	if len(m.Sources) != 3 || m.Sources[0].Where != "/dev/sdc" {
		t.Errorf("%+v", m.Sources)
	}
}
