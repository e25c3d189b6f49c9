package daemon

import (
	"context"
	"os"
	"slices"
	"time"

	"clade/aoe/link"
	"clade/cluster/core/report"
	"clade/cluster/daemon/disks"
	"clade/cluster/daemon/san"
	"clade/raid"
)

const adminTimeout = 15 * time.Second

// Status is report.Status with additions that only this node's process knows.
type Status struct {
	*report.Status
	NowMs      int64         `json:"now_ms"` // CLOCK_REALTIME
	Dir        string        `json:"dir"`
	Pid        int           `json:"pid"`
	StartedMs  int64         `json:"started_ms"`
	LocalDisks []disks.Local `json:"local_disks"`
	// AttachGens are the disks' attach generations, which commands about a disk must name.
	AttachGens map[raid.DiskID]uint64 `json:"attach_gens"`
	SAN        []san.Path             `json:"san"`
	SinceMs    map[string]int64       `json:"since_ms"` // Problem.Key -> since when this node has seen it
	Events     []HistoryEvent         `json:"events"`
	Past       []report.Story         `json:"past"`           // the same for people, from the whole cluster
	Findings   []report.Finding       `json:"findings"`       // the problems, summed up for people: one for each cause
	Filling    []report.Filling       `json:"filling"`        // disks that are given the data that they lack
	Page       string                 `json:"page,omitempty"` // URL of the page for a browser on this machine

	// Voters are the nodes of which a majority must be up. While they change, so must a majority of FormerVoters.
	Voters       []raid.NodeID `json:"voters"`
	FormerVoters []raid.NodeID `json:"former_voters,omitempty"`
}

// Status returns the cluster as this node sees it.
func (r *Runtime) Status(ctx context.Context) (*Status, error) {
	s := &Status{NowMs: link.RealtimeNs() / 1e6, Dir: r.opt.Dir, Pid: os.Getpid(), StartedMs: r.startedMs}
	p, err := r.look(ctx, func() {
		s.LocalDisks = r.disks.List()
		s.AttachGens = map[raid.DiskID]uint64{}
		for i := range r.node.State().Disks {
			d := &r.node.State().Disks[i]
			s.AttachGens[d.ID] = d.AttachGen
		}
		s.SAN = r.san.List()
		voters := r.node.State().Voters.Clone()
		s.Voters, s.FormerVoters = voters.Cur, voters.Prev
	})
	if err != nil {
		return nil, err
	}
	s.Status = p.status
	s.Problems = append(p.own, s.Problems...)
	report.WorstFirst(s.Problems)
	s.Notices = append(p.notices, s.Notices...)
	if s.Name == "" { // a new member that has not reached the leader yet
		s.Name, s.Shelf, s.SectorCount = r.id.ClusterName, r.id.Shelf, r.id.SectorCount
	}
	// Empty lists are [] in JSON, not null.
	s.Volumes, s.Disks, s.Nodes, s.Problems, s.Notices = orEmpty(s.Volumes), orEmpty(s.Disks), orEmpty(s.Nodes), orEmpty(s.Problems), orEmpty(s.Notices)
	for i := range s.Volumes {
		v := &s.Volumes[i]
		v.InSync, v.Stale, v.ServingMACs = orEmpty(v.InSync), orEmpty(v.Stale), orEmpty(v.ServingMACs)
	}
	for i := range s.Nodes {
		s.Nodes[i].Paths = orEmpty(s.Nodes[i].Paths)
	}
	s.SAN, s.Voters = orEmpty(s.SAN), orEmpty(s.Voters)
	if len(s.Problems) > 0 && s.Health == "healthy" {
		s.Health = "degraded"
	}
	s.Findings = report.Findings(s.Problems)
	s.SinceMs = make(map[string]int64, len(s.Problems))
	for _, p := range slices.Concat(s.Problems, s.Notices) {
		s.SinceMs[p.Key] = s.NowMs - p.AgeNs/1e6
	}
	s.Events, s.Past, s.Filling = r.history.list(), r.history.past.list(s.NowMs), p.filling
	if page := r.page.Load(); page != nil {
		s.Page = *page
	}
	return s, nil
}

func orEmpty[S ~[]E, E any](s S) S {
	if s == nil {
		return S{}
	}
	return s
}
