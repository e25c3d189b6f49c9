package recovery

import (
	"fmt"
	"slices"

	"github.com/dustin/go-humanize"

	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

const keepAdvice = "to compare what each side has written, run on a machine of either side: " +
	"clade recover --keep-history --dry-run"

// chooseHistory returns the state to recover from if the cluster has two histories.
func chooseHistory(sources []membership.Source, f *membership.Recovery, d *membership.Divergence, keep bool) (
	*membership.Chosen, error) {
	if !keep {
		return nil, refusal.New(keepAdvice, "%s", report.DivergenceText(d))
	}
	chosen, err := membership.KeepHistory(sources, f, d)
	if err != nil {
		return nil, refusal.New(keepAdvice, "%s; %v", report.DivergenceText(d), err)
	}
	return chosen, nil
}

// preferSource makes the metadata backup on a disk decide which history is kept. The machine's
// other disks may belong to the other history.
func (m *remains) preferSource(path string) {
	if i := slices.IndexFunc(m.Sources, func(s remainingState) bool { return s.Where == path }); i > 0 {
		m.Sources[0], m.Sources[i] = m.Sources[i], m.Sources[0]
	}
}

// awaitAllNodes also lists the absent nodes without data. They stay halted unless they take part.
func (p *Plan) awaitAllNodes() {
	for i := range p.state.Nodes {
		n := &p.state.Nodes[i]
		named := func(m Machine) bool { return m.Name == n.Name }
		if !n.Leaving && !slices.ContainsFunc(slices.Concat(p.Machines, p.Missing), named) {
			p.Missing = append(p.Missing, Machine{Name: n.Name, Addr: n.Addr, Disks: []raid.DiskID{}})
		}
	}
}

// addOutcomes adds what the volumes lose because one of two histories is kept.
func (p *Plan) addOutcomes(d *membership.Divergence) {
	p.Histories, p.Keeps = report.DivergenceText(d), "original"
	if p.chosen.Restored {
		p.Keeps = "restored"
	}
	p.Sides = sidesOf(d, p.chosen.Restored)
	p.Notes = append(p.Notes, "settings, hosts, nodes and disks that only the other history has are dropped")
	if len(p.Missing) > 0 {
		p.Notes = append(p.Notes, "a missing disk may have either history, so it is not used. If you attach it "+
			"later, it keeps its data until you run clade disk forget")
	}
	p.Notes = slices.Concat(p.Notes, splitGroups(p.state, p.chosen.Outcomes), overcommittedDisks(p.state))
	for _, x := range p.chosen.Outcomes {
		if x.Loss == membership.LossOtherVolume {
			p.Volumes = append(p.Volumes, Volume{ID: x.Volume.ID(), Name: x.Volume.Name, Loss: x.Loss,
				Found: []raid.DiskID{}, Missing: []raid.DiskID{}, Says: outcomeText(x), Sides: volumeSides(x)})
			continue
		}
		v := &p.Volumes[slices.IndexFunc(p.Volumes, func(v Volume) bool { return v.ID == x.Volume.ID() })]
		v.Sides = volumeSides(x)
		// The newer writes that erased disks may hold are those of the other history.
		explained := v.Loss == membership.LossNewer && !p.state.Volume(v.ID).Data.Forked() &&
			len(raid.DiskSet(v.Missing).Minus(x.Erased)) == 0
		if explained || v.Loss == membership.LossNone || x.Loss == membership.LossData {
			v.Loss, v.Says = x.Loss, outcomeText(x)
		}
		if x.GrownBytes > 0 && v.Loss != membership.LossData {
			v.effects += fmt.Sprintf("; its size returns from %s to %s",
				humanize.IBytes(x.GrownBytes), humanize.IBytes(x.SizeBytes))
		}
		erased := x.Erased.Minus(x.Absent)
		if len(erased) > 0 {
			v.effects += fmt.Sprintf("; its shards on %s will be erased", erased.Text())
		}
		if len(erased) > 0 && v.Loss != membership.LossData {
			v.effects += " and rebuilt"
		}
		v.Says += v.effects
	}
}

// splitGroups returns a note for each group whose volumes continue from different histories.
func splitGroups(s *membership.State, outcomes []membership.Outcome) (notes []string) {
	adopted := map[raid.VolumeID]bool{}
	for _, x := range outcomes {
		if x.Adopted {
			adopted[x.Volume.ID()] = true
		}
	}
	for _, g := range s.Groups.All {
		if slices.ContainsFunc(g.Volumes, func(id raid.VolumeID) bool { return adopted[id] != adopted[g.Volumes[0]] }) {
			notes = append(notes, fmt.Sprintf("the volumes of group %s get data of different histories, "+
				"so they may not be consistent with each other", g.Name))
		}
	}
	return notes
}

// overcommittedDisks returns a note for each disk that cannot hold what both histories allocated.
func overcommittedDisks(s *membership.State) (notes []string) {
	for _, d := range s.Space() {
		if d.FreeMiB < 0 {
			notes = append(notes, fmt.Sprintf("disk %d lacks %s for the volumes of both histories, so some of them "+
				"are not rebuilt until you free space", d.ID, humanize.IBytes(uint64(-d.FreeMiB)<<20)))
		}
	}
	return notes
}

func outcomeText(x membership.Outcome) string {
	switch x.Loss {
	case membership.LossOtherWrites:
		return "keeps this history's data; any writes and snapshots that only the other history has are lost"
	case membership.LossOwnWrites:
		return "too few disks have this history's data, so it gets the OTHER history's; " +
			"any writes and snapshots that only this history has are lost"
	case membership.LossReplaced:
		return "too few disks have this history's data, so it gets the OTHER history's; " +
			"that history may have overwritten data and deleted snapshots"
	case membership.LossNewer:
		return "a disk is newer than the cluster metadata, so recent writes of either history may be lost"
	case membership.LossOtherVolume:
		return "exists only in the other history, and will be deleted"
	case membership.LossData:
		return "too few disks have this history's data, so the volume is lost"
	}
	return "nothing is lost"
}
