package core

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"clade/cluster/core/front"
	"clade/cluster/core/lease"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/consensus"
	"clade/membership/plan"
	"clade/raid"
	"clade/raid/backoff"
	"clade/raid/owner"
)

// leaderDuty is what the leader does about the others' health, and what every node does for it.
type leaderDuty struct {
	peers    *peerTable
	inUse    func(raid.VolumeID) bool
	planner  *plan.Planner // nil: not leading
	revoke   lease.Revocations
	leadNs   int64
	planNs   int64
	deaths   []death // proofs not yet applied
	deleting []deletion
	trashNs  int64 // when trashStep is due
	// earlyTrashNs says since when this leader has seen each deletion that is dated in the future.
	earlyTrashNs map[datedDeletion]int64
	shelves      shelfDuty

	ownerLost bool // a command that has just applied has left a volume without an owner
	groups    groupDuty

	was     raid.NodeID // the leader when this node last looked
	beganNs int64       // when it first looked for one
	stoodNs int64       // when this node last stood for election on its own initiative
	standNs int64       // how long it waits before it stands again
	silent  raid.NodeID // the leader that this node has stopped following because its heartbeats had stopped
	quietNs int64       // when the last heartbeat of that node had come
}

type death struct {
	membership.NodeTerm
	atNs int64
}

const planEveryNs = 20 * ms

func (n *Node) noteHealth(from raid.NodeID, hb *wire.Heartbeat) {
	before, ok := n.book.heard(n.now, from, hb)
	if !ok {
		return
	}
	if wall := n.book.machine.wallMs(n.now); wall != 0 && hb.WallMs != 0 {
		n.book.last(from).aheadMs = hb.WallMs - wall
	}
	if hb.Load != nil {
		every := n.opt.HeartbeatNs
		if hb.Settings != nil && hb.Settings.Heartbeat > 0 {
			every = hb.Settings.Heartbeat
		}
		row := n.book.last(from)
		row.strain.Note(n.now, row.reports.complete(hb), every)
	}
	if from == n.leader.silent {
		n.leader.silent = 0
	}
	if slices.ContainsFunc(hb.Paths, func(p wire.PathReport) bool { return !p.Carrier }) {
		n.leader.planNs = 0 // its volumes may have to move: plan with the next tick
	}
	if from == n.opt.ID {
		hb.Notes = n.disks.notes // the heartbeat has not been sent yet
		n.san.Tell(n.now, hb)
		return
	}
	n.ready.rivalsAppeared(n.san.Told(n.now, hb))
	for _, d := range hb.Disks {
		if before == nil || !before.Disks.Has(d) {
			n.vols.tell(d, func(o *owner.Owner) { o.Opened(n.now, d) })
		}
	}
}

func (n *Node) leaderChanged(lead raid.NodeID) {
	n.ready.event(Event{Kind: EventLeader, Node: lead})
	n.leader.stoodNs, n.leader.standNs = n.now, standAgainNs
	n.ready.repeats = repeats{} // the previous leader may have lost them all
	if lead != 0 {
		n.lease.AskAgain() // proposals made without a leader are lost
		n.bootStep()
	}
	if lead == n.opt.ID && n.leader.planner == nil {
		n.leader.planner = plan.New(n.opt.Planner)
		n.leader.leadNs = n.now
		n.book.passLinkHolds(n.leader.planner)
	} else if lead != n.opt.ID {
		n.leader.planner = nil
		n.admin.forgetForwardedGroupRequests(n.opt.ID)
		n.leader.revoke.Stop(func(membership.NodeTerm) bool { return false })
	}
	n.leader.groups.follow(lead == n.opt.ID, n.group.State(), &n.ready)
	n.leader.deathStep(n.now, n.group)
}

// leaderStep does the leader's work. Every node repeats proofs of death here until they have
// applied.
func (n *Node) leaderStep() {
	l := &n.leader
	if at := l.leaderDeadlineNs(n.group.State(), &n.lease); at != 0 && n.now >= at {
		l.silent, l.quietNs = l.was, n.book.last(l.was).heard
		n.leaderLost(l.was)
	}
	l.standStep(n.now, n.group)
	l.deathStep(n.now, n.group)
	if c := n.lease.TryLogs(n.now); c != nil {
		_, _ = n.ready.propose(c)
	}
	if l.planner == nil {
		return
	}
	if n.standsAside() {
		n.group.StepAside(0)
		n.takeGroup()
		return
	}
	n.revokeStep()
	trashStep(n)
	if n.now-l.planNs < planEveryNs {
		return
	}
	n.plan()
}

func (n *Node) plan() {
	if n.leader.plan(n.now, n.group, n.lease.Term() == 0) {
		n.revokeStep()
	}
}

// plan carries out what the planner decides. It reports whether terms are to be revoked. ended says
// that this node has no term.
func (l *leaderDuty) plan(nowNs int64, g *consensus.Group, ended bool) (revoke bool) {
	if l.planner == nil {
		return false
	}
	l.planNs = nowNs
	s := g.State()
	view := g.View()
	h := l.health(s)
	for _, d := range l.planner.Plan(s, h, &view, nowNs) {
		switch {
		case d.Propose != nil && l.peers.out.check(d.Propose) != nil:
		case d.Propose != nil:
			if t, ok := d.Propose.(*membership.Takeover); ok && l.isDeleting(nowNs, t.Vol) {
				continue
			}
			l.peers.out.event(Event{Kind: EventDecision, Text: d.Why})
			l.peers.out.proposeRepeated(d.Propose)
		case d.Revoke != nil:
			if l.revoke.Start(d.Revoke.Node, d.Revoke.Term) {
				l.peers.out.event(Event{Kind: EventDecision, Node: d.Revoke.Node,
					Text: d.Why + ": its lease is being revoked"})
			}
			revoke = true
		case d.Conf != nil:
			l.peers.out.event(Event{Kind: EventDecision, Node: d.Conf.Node, Text: d.Why})
			_ = g.ProposeConf(d.Conf.Kind, d.Conf.Node)
		}
	}
	l.revoke.Stop(func(t membership.NodeTerm) bool {
		return l.planner.Suspects(s, h, nowNs, t) || (t.Node == l.peers.self && ended)
	})
	return revoke
}

// revokeStep asks the voters to end suspected terms, and proposes NodeRevoke where enough have
// agreed.
func (n *Node) revokeStep() {
	for _, q := range n.leader.askVoters(n.now, n.group.State()) {
		n.revokeFrom(n.opt.ID, q)
	}
	n.leader.endTerms(n.group.State())
}

// askVoters sends the requests to end terms that are due, and returns those for this node's own
// voter.
func (l *leaderDuty) askVoters(nowNs int64, s *membership.State) (own []lease.RevokeRequest) {
	for _, q := range l.revoke.Due(nowNs) {
		missing := l.revoke.Missing(q, s.Voters)
		for _, id := range missing {
			if id != l.peers.self {
				l.peers.control(s, id, &wire.PeerMessage{Revoke: &q})
			} else if l.peers.votersHeard(nowNs, s.Voters, missing) {
				own = append(own, q)
			}
		}
	}
	return own
}

// revokeReplyFrom takes a voter's answer. It may be the first sign of life of a node that has no
// term yet.
func (n *Node) revokeReplyFrom(r lease.RevokeReply) {
	n.leader.revoke.Reply(n.now, r)
	if h := n.book.row(r.From); h != nil {
		h.voteNs = n.now
	}
	q := lease.RevokeRequest{Node: r.Node, Term: r.Term}
	voters := n.group.State().Voters
	if missing := n.leader.revoke.Missing(q, voters); slices.Contains(missing, n.opt.ID) &&
		n.peers.votersHeard(n.now, voters, missing) {
		n.revokeFrom(n.opt.ID, q)
	}
	n.leader.endTerms(n.group.State())
}

// endTerms proposes the end of the terms that enough voters have revoked.
func (l *leaderDuty) endTerms(s *membership.State) {
	for _, c := range l.revoke.Done(s.Voters) {
		l.peers.out.proposeRepeated(c) // if it is lost it is proposed again, since the answers stay valid
		l.revoke.Stop(func(t membership.NodeTerm) bool { return t.Node != c.Node || t.Term != c.Term })
	}
}

// health is the leader's view of the cluster, in its own clock.
func (l *leaderDuty) health(s *membership.State) *plan.Health {
	h := &plan.Health{Self: l.peers.self, LeadNs: l.leadNs, Silent: l.silent, InUse: l.inUse, Rooms: l.peers.rooms.pair}
	l.peers.book.judge(h, s)
	return h
}

// deadFrom takes a proof of death, and proposes it. If the dead node was the leader, an election
// starts immediately, without waiting for its time-out.
func (n *Node) deadFrom(t membership.NodeTerm) {
	row := n.group.State().Node(t.Node)
	if row == nil || row.Term != t.Term || !row.Held || t.Node == n.opt.ID {
		return
	}
	n.ready.event(Event{Kind: EventDecision, Node: t.Node,
		Text: fmt.Sprintf("its guardian proves the end of term %d", t.Term)})
	if !slices.ContainsFunc(n.leader.deaths, func(d death) bool { return d.NodeTerm == t }) &&
		len(n.leader.deaths) < membership.MaxNodes {
		n.leader.deaths = append(n.leader.deaths, death{NodeTerm: t})
	}
	n.leaderLost(t.Node)
	n.leader.deathStep(n.now, n.group)
}

// electionNs is about how long an election takes.
const electionNs = 50 * ms

// leaderDeadlineNs returns when this node stops following its leader unless another heartbeat
// comes; 0: never. That is just before the promises to the leader run out, so that a new leader is
// there to end its term. The time counts from this node's own last pause, if that was later.
func (l *leaderDuty) leaderDeadlineNs(s *membership.State, own *lease.Lease) int64 {
	if s.Former(l.peers.self) { // the leader sends no heartbeats to a removed node
		return 0
	}
	row := s.Node(l.was)
	h := l.peers.book.last(l.was)
	heardInTerm := row != nil && row.Held && h != nil && h.hb != nil && h.term == row.Term
	if l.was == l.peers.self || !heardInTerm || h.heard == l.quietNs {
		return 0
	}
	promiseNs := cmp.Or(h.hb.NeedNs, max(own.MostNs(), lease.DefaultPromiseNs))
	return max(h.heard, own.WokeNs()) + max(promiseNs, h.stall.GraceNs(s)) - electionNs
}

// follow notes that Raft has another leader, or none. If the previous leader has long been silent,
// as when Raft's own time-out came before leaderDeadlineNs, this node no longer waits for its
// heartbeats. wokeNs is when this node last resumed after a pause.
func (l *leaderDuty) follow(lead raid.NodeID, nowNs, wokeNs int64) {
	if h := l.peers.book.last(l.was); l.was != l.peers.self && h != nil &&
		nowNs-max(h.heard, wokeNs) >= plan.SuspectNs {
		l.silent = l.was
	}
	l.was = lead
}

// leaderLost starts an election immediately after the leader's process has ended, or has fallen
// silent: followers forget the leader, and the one with the lowest id stands.
func (n *Node) leaderLost(id raid.NodeID) {
	lead, _ := n.group.Leader()
	if (lead != id && lead != 0) || id == n.opt.ID {
		return
	}
	n.group.ForgetLeader()
	n.peers.stand(n.group, id)
	n.takeGroup()
}

// standAgainNs is how long a node waits before it stands for election again. It doubles each time.
const standAgainNs = 20 * ms

// awaitVotersNs is how long a node that has just started waits for connections to all voters before
// it stands. Nodes that were restored from images would otherwise elect each other.
const awaitVotersNs = 250 * ms

// standStep avoids waiting for an election time-out when there is no leader: after a start of the
// whole cluster, or if the other nodes refused this one's candidacy because they had yet to notice
// the last leader's death.
func (l *leaderDuty) standStep(nowNs int64, g *consensus.Group) {
	l.beganNs = cmp.Or(l.beganNs, nowNs)
	if lead, _ := g.Leader(); lead != 0 || nowNs-l.stoodNs < l.standNs {
		return
	}
	if nowNs-l.beganNs < awaitVotersNs && l.peers.lacksVoter(g) {
		return
	}
	l.stoodNs, l.standNs = nowNs, backoff.New(standAgainNs, math.MaxInt64).Next(l.standNs)
	l.peers.stand(g, l.silent)
}

// lacksVoter reports whether some voter is not connected.
func (p *peerTable) lacksVoter(g *consensus.Group) bool {
	for _, m := range g.View().Members {
		if !m.Learner && m.Node != p.self && !p.up(m.Node) {
			return true
		}
	}
	return false
}

// stand makes this node a candidate if it is the lowest voter that is connected, and a majority of
// voters is. dead is a node that counts as down, whatever its connection says. Its neighbours on
// the machine come last, as they may be gone, too.
func (p *peerTable) stand(g *consensus.Group, dead raid.NodeID) {
	view := g.View()
	voters := 0
	there := 0
	first := raid.NodeID(0)
	beside := raid.NodeID(0)
	for _, m := range view.Members {
		if m.Learner {
			continue
		}
		voters++
		if m.Node == p.self || (m.Node != dead && p.up(m.Node)) {
			there++
			if g.State().Node(m.Node).Beside(g.State().Node(dead)) {
				beside = cmp.Or(beside, m.Node)
			} else {
				first = cmp.Or(first, m.Node)
			}
		}
	}
	if cmp.Or(first, beside) == p.self && 2*there > voters {
		g.Campaign()
	}
}

// deathStep proposes NodeDead until the term has ended.
func (l *leaderDuty) deathStep(nowNs int64, g *consensus.Group) {
	s := g.State()
	l.deaths = slices.DeleteFunc(l.deaths, func(d death) bool {
		row := s.Node(d.Node)
		return row == nil || row.Term != d.Term || !row.Held
	})
	if lead, _ := g.Leader(); lead == 0 {
		return
	}
	for i := range l.deaths {
		if d := &l.deaths[i]; d.atNs == 0 || nowNs-d.atNs > 100*ms {
			d.atNs = nowNs
			l.peers.out.proposeRepeated(&membership.NodeDead{Node: d.Node, Term: d.Term})
		}
	}
}

// nodeTermMoved is called when a node's term has changed. It tells the owners whose disks have lost
// their node, and plans immediately.
func (n *Node) nodeTermMoved(id raid.NodeID) {
	s := n.group.State()
	row := s.Node(id)
	if h := n.book.row(id); h != nil {
		h.termNs, h.resets = n.now, false              // connections that were reset belonged to the previous term
		if row != nil && row.Held && n.lease.Begun() { // before this node has a term, it reads what happened long ago
			h.strain.Started(n.now)
			if row.Draining {
				h.strain.StartPlanned(n.now)
			}
		}
	}
	if row != nil {
		disks := s.DisksOf(id)
		if !row.Held {
			n.front.Schedule.Yield()
			n.nvme.nodeDied(row)
		}
		for _, v := range n.vols {
			switch {
			case v.Owner == nil:
			case row.Held && id != n.opt.ID:
				front.AnnounceSoon(n.front, v.Volume) // that node's late frames may have misled switches (B: L3)
			case !row.Held:
				v.WakeSoon()
				v.Owner.NodeDead(n.now, disks)
			}
		}
	}
	n.vols.alive(n.now, n.peers.alive(n.disks.open, n.group.State()))
	n.plan()
}

// nodeRemoved forgets a node that has left the cluster. Its id is never used again.
func (n *Node) nodeRemoved(id raid.NodeID) {
	n.lease.ForgetFormer(n.group.State())
	n.book.forget(id)
	n.peers.beats = slices.DeleteFunc(n.peers.beats, func(b peerBeat) bool { return b.id == id })
}
