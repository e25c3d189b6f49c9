package consensus

import (
	"cmp"
	"slices"

	"go.etcd.io/raft/v3"

	"clade/raid"
)

// Member is one node in a View.
type Member struct {
	Node    raid.NodeID
	Learner bool
	Match   uint64 // the last index known to be durable there; 0 unless this node is the leader
	Active  bool   // heard from since the leader's last check
}

// View is Raft's configuration as applied here, with the leader's view of its followers' progress.
type View struct {
	Leader  raid.NodeID
	Term    uint64
	Lead    bool // this node is the leader
	Last    uint64
	Applied uint64
	Members []Member // sorted by node
}

// Member returns a node's row, or nil.
func (v *View) Member(n raid.NodeID) *Member {
	for i := range v.Members {
		if v.Members[i].Node == n {
			return &v.Members[i]
		}
	}
	return nil
}

// View returns Raft's view of the group.
func (g *Group) View() View {
	st := g.rn.Status()
	v := View{Leader: raid.NodeID(st.Lead), Term: st.HardState.GetTerm(),
		Lead: st.RaftState == raft.StateLeader, Last: g.last, Applied: g.applied}
	add := func(ids []uint64, learner bool) {
		for _, id := range ids {
			m := Member{Node: raid.NodeID(id), Learner: learner}
			if p, ok := st.Progress[id]; ok {
				m.Match, m.Active = p.Match, p.RecentActive || id == uint64(g.opt.Node)
			}
			v.Members = append(v.Members, m)
		}
	}
	add(g.conf.GetVoters(), false)
	add(g.conf.GetLearners(), true)
	slices.SortFunc(v.Members, func(a, b Member) int { return cmp.Compare(a.Node, b.Node) })
	return v
}
