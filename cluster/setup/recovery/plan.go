package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"uuid"

	"github.com/dustin/go-humanize"

	"clade/cluster/refusal"
	"clade/cluster/timetext"
	"clade/membership"
	"clade/raid"
)

// Plan describes what a cluster would be founded anew from, and what would be lost. Operators and scripts decide by it.
type Plan struct {
	Name     string    `json:"name"`
	Cluster  string    `json:"cluster"`
	Shelf    uint16    `json:"shelf"`
	Newest   Source    `json:"newest"`
	Machines []Machine `json:"machines"`
	Missing  []Machine `json:"missing"` // nodes of the cluster that have disks and have made no offer
	Volumes  []Volume  `json:"volumes"`
	Notes    []string  `json:"notes"`

	Histories string `json:"histories,omitempty"` // which machines went back; empty: there is one history
	Keeps     string `json:"keeps,omitempty"`     // of two histories: "original" or "restored"
	Sides     []Side `json:"sides,omitempty"`     // of two histories; the kept one first

	state  *membership.State
	chosen *membership.Chosen
	logs   int  // number of the cluster's logs that were found
	lives  bool // they are a majority: the cluster is alive
}

// Source says which control state is the newest.
type Source struct {
	Where  string `json:"where"`
	Why    string `json:"why"`
	WallMs int64  `json:"wall_ms,omitempty"` // Unix time at which it was written; 0: unknown, as it comes from a log
	Index  uint64 `json:"index"`
}

// Machine is a machine that takes part, or is missing.
type Machine struct {
	Name  string        `json:"name"`
	Addr  string        `json:"addr"`
	Disks []raid.DiskID `json:"disks"`
	Log   bool          `json:"log"` // it has a directory with a readable log
}

// Volume says what happens to a volume.
type Volume struct {
	ID      raid.VolumeID   `json:"id"`
	Address string          `json:"address,omitempty"`
	Name    string          `json:"name,omitempty"`
	Found   []raid.DiskID   `json:"found"`
	Missing []raid.DiskID   `json:"missing"`
	Exact   bool            `json:"exact"` // the disks say who was in sync
	Loss    membership.Loss `json:"loss"`  // empty: nothing
	Says    string          `json:"says"`

	// Parent is the address of the volume that this clone depends on, if that one or one of its
	// ancestors loses data. The clone may then lose the blocks that it has inherited.
	Parent string `json:"damaged_parent,omitempty"`

	Sides []VolumeSide `json:"sides,omitempty"` // in the order of Plan.Sides

	losesInherited bool // that ancestor loses more than its newest writes

	effects string // the end of Says: what keeping one of two histories does to its size and disks
}

// Title names the volume for people.
func (v *Volume) Title() string {
	if v.Address == "" && v.Name != "" {
		return v.Name
	}
	if v.Address == "" {
		return fmt.Sprintf("volume %d", v.ID)
	}
	return v.Address + " " + v.Name
}

// called reports whether a name or address means this volume.
func (v *Volume) called(name string) bool {
	return (name != "" && (name == v.Address || name == v.Name)) || name == fmt.Sprintf("#%d", v.ID)
}

// Losses returns the volumes that would lose data and are not among the accepted ones, and the accepted names that are unknown.
func (p *Plan) Losses(accepted []string) (lost []string, unknown []string) {
	for _, name := range accepted {
		if !slices.ContainsFunc(p.Volumes, func(v Volume) bool { return v.called(name) }) {
			unknown = append(unknown, name)
		}
	}
	for i := range p.Volumes {
		v := &p.Volumes[i]
		if (v.Loss != membership.LossNone || v.losesInherited) && !slices.ContainsFunc(accepted, v.called) {
			lost = append(lost, cmp.Or(v.Name, fmt.Sprintf("#%d", v.ID)))
		}
	}
	return lost, unknown
}

// planRecovery makes the plan for what the machines have.
func planRecovery(machines []*remains, keepHistory bool) (*Plan, error) {
	sources, notes := sourcesOf(machines)
	chosen, err := membership.Choose(sources)
	if errors.Is(err, membership.ErrNoSource) {
		what := "no disk or data directory on this machine has cluster metadata"
		if len(notes) > 0 {
			what += " (" + strings.Join(notes, "; ") + ")"
		}
		return nil, refusal.New("name its disks with --disk, or a file of clade state export with --state", "%s", what)
	}
	if drill := (*membership.DrillError)(nil); errors.As(err, &drill) {
		return nil, perhapsDrill(drill)
	}
	if err != nil {
		return nil, refusal.New("", "%v", err)
	}
	f := foundingOf(machines, membership.UUID{})
	divergence := membership.FindDivergence(sources, f)
	if divergence != nil {
		if chosen, err = chooseHistory(sources, f, divergence, keepHistory); err != nil {
			return nil, err
		}
	}
	s := chosen.Copy.State
	p := &Plan{Missing: []Machine{}, Volumes: []Volume{}, Name: s.Name, Cluster: uuid.UUID(s.ID()).String(), Shelf: s.Shelf, Notes: notes, state: s, chosen: chosen,
		Newest: Source{Where: chosen.Where, Why: chosen.Why, WallMs: chosen.Copy.WallMs, Index: chosen.Copy.Index}}
	p.logs, p.lives = chosen.HasQuorum(sources)
	var there raid.DiskSet
	for _, m := range machines {
		disks := disksOf(s, m)
		there = there.Union(disks)
		p.Machines = append(p.Machines, Machine{Name: m.Name, Addr: m.Info.Addr, Disks: disks,
			Log: slices.ContainsFunc(m.Sources, func(x remainingState) bool { return x.Log != nil })})
	}
	fates := s.Fates(f)
	for i := range s.Nodes {
		n := &s.Nodes[i]
		gone := slices.DeleteFunc(slices.Clone(s.DisksOf(n.ID)), func(d raid.DiskID) bool {
			return there.Has(d) ||
				(!slices.ContainsFunc(s.Volumes, func(v *membership.Volume) bool { return v.Uses(d) }) &&
					// A volume may have grown onto it since.
					!slices.ContainsFunc(fates, func(x membership.Fate) bool { return x.Missing.Has(d) }))
		})
		if len(gone) > 0 {
			p.Missing = append(p.Missing, Machine{Name: n.Name, Addr: n.Addr, Disks: gone})
		}
	}
	for _, x := range fates {
		v := Volume{ID: x.ID, Found: append([]raid.DiskID{}, x.Found...), Missing: append([]raid.DiskID{}, x.Missing...), Exact: x.Exact, Loss: x.Loss}
		if x.Volume != nil {
			v.Address, v.Name = s.Address(x.Volume.Slot), x.Volume.Name
		}
		v.Says = v.says()
		if x.Volume != nil && x.Volume.Pool != nil && outdated(x.Volume, chosen, machines) {
			p.Notes = append(p.Notes, sizeWarning(&v, x.Volume.SizeBytes()))
		}
		p.Volumes = append(p.Volumes, v)
	}
	if divergence != nil {
		p.lives = false
		p.awaitAllNodes()
		p.addOutcomes(divergence)
	}
	p.inheritLosses()
	p.noteNVMeHosts()
	p.noteJoinSecret()
	return p, nil
}

func (p *Plan) noteJoinSecret() {
	if p.state.Credentials.JoinSecret().UntilMs != 0 {
		p.Notes = append(p.Notes, "the recovery revokes the join secret. To set it again afterwards: "+
			"clade node invite --secret-file FILE")
	}
}

// noteNVMeHosts warns that a recovery ends all NVMe subsystems, although the attachments remain.
func (p *Plan) noteNVMeHosts() {
	if slices.ContainsFunc(p.state.Volumes, func(v *membership.Volume) bool { return v.Access.UsesNVMe() }) {
		p.Notes = append(p.Notes, "the devices of all NVMe/TCP hosts will stop working. After the recovery, "+
			"unmount each volume on those hosts, and repeat 'clade host connect'")
	}
}

// inheritLosses reports a parent's loss for each clone that depends on it, which would otherwise
// look whole. An operator has to name the clone too, unless the parent loses only its newest
// writes.
func (p *Plan) inheritLosses() {
	for i := range p.Volumes {
		damaged := &p.Volumes[i]
		if damaged.Loss == membership.LossOtherWrites || damaged.Loss == membership.LossOtherVolume {
			continue // no clone of the kept history depends on that data
		}
		if damaged.Loss == membership.LossNone || damaged.Loss == membership.LossGrowth {
			continue // a snapshot from the new part of a volume is unknown to this state, and so are its clones
		}
		clones := membership.Descendants(p.state.Volumes, damaged.ID)
		for j := range p.Volumes {
			v := &p.Volumes[j]
			isClone := slices.ContainsFunc(clones, func(c *membership.Volume) bool { return c.ID() == v.ID })
			v.losesInherited = v.losesInherited || (isClone && damaged.Loss != membership.LossNewer)
			if isClone && v.Parent == "" {
				v.Parent = damaged.Address
				if v.Loss == membership.LossNone && p.Histories != "" {
					v.Says = "keeps its own blocks" + v.effects
				} else if v.Loss == membership.LossNone {
					v.Says = v.disksFound()
				}
				v.Says = fmt.Sprintf("%s; it is a clone, and the blocks that it inherits from %s may be lost",
					v.Says, damaged.Title())
			}
		}
		if len(clones) > 0 {
			damaged.Says += "; this also affects its clones: " + membership.ShortList(clones.Names())
		}
	}
}

func (v *Volume) disksFound() string {
	return fmt.Sprintf("%d of %d disks were found", len(v.Found), len(v.Found)+len(v.Missing))
}

// outdated reports whether a volume may have been in use after the chosen metadata was written: the
// metadata is from a backup file, or a disk has seen a later epoch of the volume.
func outdated(v *membership.Volume, chosen *membership.Chosen, machines []*remains) bool {
	later := func(x membership.FoundVolume) bool { return x.ID == v.ID() && x.Fence > v.Data.Epoch }
	for _, m := range machines {
		isChosenFile := func(s remainingState) bool { return s.File && m.where(s) == chosen.Where }
		if slices.ContainsFunc(m.Sources, isChosenFile) ||
			slices.ContainsFunc(m.Disks, func(d remainingDisk) bool { return slices.ContainsFunc(d.Volumes, later) }) {
			return true
		}
	}
	return false
}

// sizeWarning is for a thin or snapshotted volume. Only the cluster metadata records the size of
// such a volume, so the disks cannot tell whether it has grown.
func sizeWarning(v *Volume, sizeBytes uint64) string {
	return fmt.Sprintf("%s gets the size that this older metadata records, %s. If the volume was enlarged since, "+
		"restore its size before hosts use it, or its end is cut off: %s --size SIZE",
		v.Title(), humanize.IBytes(sizeBytes), refusal.Command("volume", "grow", v.Address))
}

// perhapsDrill has the operator say with which of two selves a cluster goes on. Either may hold the newest data, so all disks must stay as they are.
func perhapsDrill(e *membership.DrillError) error {
	side := func(sources []membership.Source) string {
		var where []string
		last := Source{}
		for _, x := range sources {
			where = append(where, x.Where)
			last.WallMs = max(last.WallMs, x.Copy.WallMs)
		}
		return strings.Join(where, ", ") + " (last written " + last.Written() + ")"
	}
	return refusal.New("if the recovery was a drill, disconnect the disks of the recovered cluster, "+
		"otherwise those of the original cluster. "+
		"Then run clade recover without these. Do not modify any disk until you have verified your data",
		"cluster %s was recovered, but disks of the original cluster were written later: "+
			"the recovery was a drill, or an old node was started since. Recovered: %s. Original: %s",
		e.Recovered[0].Copy.State.Name, side(e.Recovered), side(e.Former))
}

func (v *Volume) says() string {
	const since = " after the newest cluster metadata that was found"
	const unknownPlace = ", so the location of its data is unknown: it stays offline until newer metadata is found"
	disks := raid.DiskSet(v.Missing).Text()
	all := v.disksFound()
	switch v.Loss {
	case membership.LossNone:
		return all + "; nothing is lost"
	case membership.LossNewer:
		if len(v.Missing) == 0 {
			return all + ", but disks went back to an older state: newer writes would be lost"
		}
		return fmt.Sprintf("%s; newer writes may be on %s alone, and would be lost", all, disks)
	case membership.LossData:
		return fmt.Sprintf("%s, too few to read the volume: its data is lost unless more are found (%s)", all, disks)
	case membership.LossMoved:
		return "its data was migrated to other disks" + since + unknownPlace
	case membership.LossPool:
		return "it allocated space for snapshots or thin provisioning" + since + unknownPlace
	case membership.LossGrowth:
		const grown = "the volume was enlarged" + since + ": what was written to the new part is lost"
		if len(v.Missing) > 0 {
			return fmt.Sprintf("%s without %s", grown, disks)
		}
		return grown
	}
	return "the volume was created" + since + ", so it is lost, although its data is on the disks"
}

// mayRecover returns an error if the cluster is alive.
func mayRecover(p *Plan) error {
	if p.lives {
		return refusal.New("start the nodes: systemctl start clade", "%d of %d voters of cluster %s still have their data directories, so the cluster needs no recovery", p.logs, len(p.state.Voters.Cur), p.Name)
	}
	return nil
}

// Written says when the newest state was written; empty: unknown, as it comes from a log.
func (s *Source) Written() string {
	if s.WallMs == 0 {
		return ""
	}
	return timetext.Local(s.WallMs)
}
