package daemon

import (
	"context"
	"slices"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/volref"
)

// lookAt returns a picture that has at least the named volumes, and everything that a status says
// about the cluster as a whole. That summary depends on all volumes, so it is copied from the last
// periodic look unless something has visibly changed since.
func (r *Runtime) lookAt(ctx context.Context, volumes []string, more func()) (*picture, error) {
	part, err := r.look(ctx, more, volumes...)
	if err != nil || !part.partial {
		return part, err
	}
	r.looks.mu.Lock()
	last := r.looks.last
	r.looks.mu.Unlock()
	if last == nil || last.lastChange != part.lastChange || !agree(last.status, part.status) {
		return r.look(ctx, more)
	}
	p := *last
	p.ageNs = part.atNs - last.atNs
	p.status = new(*last.status)
	p.status.Nodes = slices.Clone(last.status.Nodes) // the caller changes them
	p.status.Volumes, p.status.Groups = part.status.Volumes, part.status.Groups
	p.status.Stats = part.status.Stats
	p.status.Applied = part.status.Applied
	for i := range p.status.Volumes {
		if v := &p.status.Volumes[i]; v.Space != nil {
			v.Space.DaysLeft = last.status.Volume(v.ID).Space.DaysLeft
		}
	}
	return &p, nil
}

// agree reports whether a whole status and a later partial one show the same situation.
func agree(whole, part *report.Status) bool {
	sameNode := func(a, b report.NodeStatus) bool { return a.State == b.State }
	sameDisk := func(a, b report.DiskStatus) bool { return a.State == b.State }
	changed := func(v report.VolumeStatus) bool {
		before := whole.Volume(v.ID)
		return before == nil || before.Health != v.Health || before.Condition != v.Condition
	}
	return whole.Leader == part.Leader && whole.LeaseValid == part.LeaseValid &&
		slices.EqualFunc(whole.Nodes, part.Nodes, sameNode) && slices.EqualFunc(whole.Disks, part.Disks, sameDisk) &&
		!slices.ContainsFunc(part.Volumes, changed)
}

// listOnly removes all but the named volumes and their groups, unless none is named.
func (p *picture) listOnly(volumes []string) {
	if len(volumes) == 0 {
		return
	}
	listed := []report.VolumeStatus{}
	groups := map[string]bool{}
	for _, row := range volref.Candidates(volumes, volref.InState(p.state)) {
		v := p.status.Volume(row.ID())
		listed = append(listed, *v)
		groups[v.Group] = true
	}
	p.status.Volumes = listed
	p.status.Groups = slices.DeleteFunc(p.status.Groups, func(g api.Group) bool { return !groups[g.Name] })
}
