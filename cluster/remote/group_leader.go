package remote

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/semaphore"

	"clade/cluster/core/replication"
	"clade/cluster/refusal"
	"clade/membership"
)

const (
	groupsAtOnce = 8
	// groupTimeout covers the three attempts at a set, also on saturated disks.
	groupTimeout = 4 * slowStepTimeout
	// groupBackoff follows a failure, because each attempt at a set may pause hosts.
	groupBackoff = 3 * pollEvery
)

// groupState is what a session knows about a replicated group. It is part of the linkState of the
// group's first member.
type groupState struct {
	busy    bool
	retryAt time.Time
	err     error // of the last round
}

// tendGroups runs replication.Group.Tend for the peer's groups after each poll in either direction.
func (p *session) tendGroups() {
	slots := semaphore.NewWeighted(groupsAtOnce)
	for {
		select {
		case <-p.viewed:
		case <-p.ctx.Done():
			return
		}
		st := p.recent.Load()
		if st == nil || len(st.Groups.All) == 0 {
			continue
		}
		links := st.Replication.Index()
		for _, g := range st.Groups.All {
			var rows []*membership.Link
			for _, vol := range g.Volumes {
				if row := links.ByVolume[vol]; p.running(st, row) && row.Group.Members != 0 {
					rows = append(rows, row)
				}
			}
			if len(rows) == len(g.Volumes) && len(rows) > 0 && p.claim(rows[0]) {
				p.work.Go(func() {
					if slots.Acquire(p.ctx, 1) == nil {
						defer slots.Release(1)
						p.tend(st, g, rows)
					}
				})
			}
		}
	}
}

// claim reports whether a group's round may begin.
func (p *session) claim(first *membership.Link) (ok bool) {
	p.with(first.ID, func(l *linkState) {
		if ok = !l.group.busy && time.Now().After(l.group.retryAt); ok {
			l.group.busy = true
		}
	})
	return ok
}

// tend is one round for a group. A member whose owner does not answer makes the group wait.
func (p *session) tend(st *membership.State, row *membership.Group, rows []*membership.Link) {
	ctx, cancel := context.WithTimeout(p.ctx, groupTimeout)
	defer cancel()
	views := make([]replication.View, len(rows))
	for i, link := range rows {
		p.with(link.ID, func(l *linkState) {
			if l.viewErr == nil && (time.Since(l.mineAt) < contactLost || l.answersLate()) {
				views[i] = l.mine
			}
		})
	}
	if now := p.recent.Load().Groups.Group(row.ID); now == nil || !slices.Equal(now.Volumes, row.Volumes) {
		clear(views) // they may be of a set that has other members
	}
	acted, err := p.s.group(ctx, st, p.s.status.Load(), row).Tend(views)
	for i := 0; i < len(rows) && (acted || err != nil); i++ {
		p.with(rows[i].ID, func(l *linkState) { l.mine.Vote = 0 }) // it was about the previous set
	}
	p.with(rows[0].ID, func(l *linkState) {
		if err != nil && l.group.err == nil && p.ctx.Err() == nil {
			p.s.opt.Log.Warn("the replication of a group has failed, and will be retried",
				"group", row.Name, "err", err)
		}
		l.group = (groupState{err: err})
		if err != nil {
			l.group.retryAt = time.Now().Add(groupBackoff)
		}
	})
	if acted && views[0].Role == replication.Replica { // the primary waits for the record
		p.pollAgain()
	}
}

// groupOffer says to which group the volume of a link belongs.
type groupOffer struct {
	ID      replication.ID `json:"id"`
	Name    string         `json:"name"`
	Members uint8          `json:"members"`
	Added   bool           `json:"added,omitempty"`
}

func groupOfferOf(st *membership.State, row *membership.Link) *groupOffer {
	g := st.Groups.Of(row.Vol)
	if g == nil || row.Group.Members == 0 {
		return nil
	}
	return &groupOffer{replication.ID(row.Group.ID), g.Name, row.Group.Members, row.Group.Added}
}

// planMember makes a new replica a member of the group that a peer names, and returns that group's
// name here. A peer can fill only groups that were created for it, and only to their size (R1).
func planMember(st *membership.State, peer *membership.Peer, row *membership.Link, far *groupOffer) (string, error) {
	row.Group = membership.LinkGroup{ID: membership.UUID(far.ID), Members: far.Members, PeerName: far.Name}
	if far.ID == (replication.ID{}) || far.Members == 0 ||
		far.Members > membership.MaxGroupVolumes {
		return "", refusal.New("", "cluster %s cannot replicate this group", st.Name)
	}
	for _, other := range st.Replication.Links {
		g := st.Groups.Of(other.Vol)
		if other.Group.ID != row.Group.ID {
			continue
		}
		if g == nil || other.Peer != peer.ID || !other.Replica || other.Stopped ||
			other.Group.Members != far.Members || len(g.Volumes) >= int(far.Members) {
			return "", refusal.New("", "the volume is not a member of the group that it names")
		}
		return g.Name, nil
	}
	return replicaGroupName(st, peer, far), nil
}

// replicaGroupName returns the name of the primary's group, unless that is in use here.
func replicaGroupName(st *membership.State, peer *membership.Peer, far *groupOffer) string {
	name := far.Name
	for n := 1; st.Groups.Named(name) != nil || name == "." || name == ".."; n++ {
		name = fmt.Sprintf("%.20s-%.36s", peer.Name, far.Name)
		if n > 1 {
			name = fmt.Sprintf("%s-%d", name, n)
		}
	}
	return name
}
