package remote

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"clade/cluster/core/replication"
	"clade/cluster/refusal"
	"clade/cluster/remote/transport"
	"clade/membership"
)

// served returns the running links whose volumes can take requests.
func (p *session) served(st *membership.State) (rows []*membership.Link) {
	links := st.Replication.Index()
	for _, v := range p.s.status.Load().Volumes {
		row := links.ByVolume[v.ID]
		if !p.running(st, row) || st.Volume(row.Vol).Resting() {
			continue
		}
		if row.Started && v.Active && v.Health != "suspended" {
			rows = append(rows, row)
		}
	}
	return rows
}

// side returns the local end of a link, for one poll.
func (p *session) side(row *membership.Link) replication.Side {
	admit := func(v *replication.View) (ok bool) {
		p.with(row.ID, func(l *linkState) { ok = l.newest.Admit(v, time.Since(p.began).Milliseconds()) })
		return ok
	}
	return replication.Side{Owner: p.promptOwner(row), Admit: admit, Observation: replication.Request{
		Link: replication.ID(row.ID), Nonce: newNonce(), IntervalMs: row.IntervalSeconds * 1000}}
}

// promptOwner returns the way to a volume's owner for requests that all other links wait for. A
// volume that has just failed to answer gets less time.
func (p *session) promptOwner(row *membership.Link) replication.Owner {
	const hungTimeout, hungFor = time.Second, 30 * time.Second
	return func(q replication.Request) (replication.Reply, error) {
		timeout := stepTimeout
		p.with(row.ID, func(l *linkState) {
			if time.Since(l.hungAt) < hungFor {
				timeout = hungTimeout
			}
		})
		reply, err := p.askOwner(row, q, timeout)
		if errors.Is(err, errSlowOwner) && timeout == stepTimeout {
			p.with(row.ID, func(l *linkState) { l.hungAt = time.Now() })
		}
		return reply, err
	}
}

func (p *session) askOwner(row *membership.Link, q replication.Request,
	timeout time.Duration) (replication.Reply, error) {
	ctx, cancel := context.WithTimeout(p.ctx, timeout)
	defer cancel()
	reply, err := p.s.local.owner(ctx, row.Vol)(q)
	if errors.Is(err, context.DeadlineExceeded) {
		err = errSlowOwner
	}
	return reply, err
}

// exchangeAll runs replication.Exchange for every link, with all views in a single poll. It returns
// the peer's reply, or nil.
func (p *session) exchangeAll(st *membership.State, peer *membership.Peer) (theirs *poll) {
	var gathered, links sync.WaitGroup
	var pollErr error
	mine := p.describe(st)
	answered := make(chan struct{})
	for _, row := range p.served(st) {
		if p.pollsAlone(row) {
			mine.link(row.ID).Slow = true
			continue
		}
		gathered.Add(1)
		links.Go(func() {
			asked := false
			local := p.side(row)
			local.Observation.OverCapacity = p.exceeds(st, row, mine.Grant.UsedBytes)
			local.Observation.Yield = p.shared(st, row)
			reply, err := replication.Exchange(local, func(v replication.View) (*replication.View, error) {
				asked = true
				p.noteView(row, mine.link(row.ID), v, nil)
				gathered.Done()
				if <-answered; pollErr != nil {
					return nil, errNotReady
				}
				return theirs.viewOf(row)
			})
			switch {
			case !asked:
				p.noteView(row, mine.link(row.ID), reply.View, err)
				gathered.Done()
			case errors.Is(err, errNotReady): // the owner has just answered, and is asked nothing else
				p.with(row.ID, func(l *linkState) { l.observeErr = nil })
			case !reply.Obsolete:
				p.obey(row, reply, err)
			}
			if errors.Is(err, errSlowOwner) || (asked && pollErr == nil && theirs.slow(row)) {
				p.exchangeAlone(row, local.Observation)
			}
		})
	}
	gathered.Wait()
	theirs, pollErr = ask(p.ctx, &p.dialer, peer, mine)
	if p.notePoll(peer, pollErr); pollErr == nil {
		p.hear(st, theirs)
	}
	close(answered)
	links.Wait()
	if pollErr != nil {
		return nil
	}
	return theirs
}

// obey does what a volume's owner has asked for at the end of an exchange.
func (p *session) obey(row *membership.Link, reply replication.Reply, err error) {
	if err == nil {
		p.steer(row, reply.Pull)
	}
	if err == nil && reply.GrowToBytes != 0 {
		ctx, cancel := context.WithTimeout(p.ctx, stepTimeout)
		defer cancel()
		err = p.s.local.propose(ctx, &membership.Grow{Vol: row.Vol, SizeBytes: reply.GrowToBytes})
	}
	p.with(row.ID, func(l *linkState) {
		l.observeErr = l.trouble(err)
		if err == nil {
			l.mine, l.mineAt = reply.View, time.Now()
		}
	})
}

// answer executes a peer's request.
func (p *session) answer(ctx context.Context, c *transport.Conn, q *request) (reply, error) {
	if q.Pull != nil {
		return reply{}, p.send(ctx, c, q.Pull)
	}
	st, _, err := p.state()
	switch {
	case err != nil:
		return reply{}, err
	case q.Verify != nil:
		return p.answerVerify(ctx, st, q.Verify)
	}
	if err := q.Poll.sanitize(); err != nil {
		return reply{}, err
	}
	p.hear(st, q.Poll)
	mine := p.describe(st)
	var links sync.WaitGroup
	for _, row := range p.served(st) {
		far := q.Poll.link(row.ID)
		if far == nil && q.Poll.Only {
			continue
		}
		links.Go(func() {
			side := p.side
			if q.Poll.Patient {
				side = p.patientSide
			}
			view, err := answerLink(side(row), far)
			p.noteView(row, mine.link(row.ID), view, err)
		})
	}
	links.Wait()
	signal(p.viewed)
	return reply{Poll: mine}, nil
}

// answerLink returns the local view of a link, after acting on what the peer has said about it.
func answerLink(local replication.Side, far *linkInfo) (replication.View, error) {
	if far != nil && (far.View != nil || far.Ended) {
		return replication.Answer(local, far.View)
	}
	reply, err := local.Owner(replication.Request{Op: replication.OpView})
	return reply.View, err
}

// describe returns this side's part of a poll, without the views.
func (p *session) describe(st *membership.State) *poll {
	out := &poll{Addresses: addresses(st), Verifies: true, Grant: &grant{
		CapacityBytes: st.Replication.Peer(p.id).CapacityBytes, UsedBytes: p.usedBytes(&st.Replication)}}
	out.Groups, out.Classes = true, membership.Classes(st.Disks).Names()
	out.Regroups = true
	for i := range st.Replication.Links {
		if row := &st.Replication.Links[i]; p.running(st, row) {
			out.Links = append(out.Links, infoOf(st, row))
		} else if row.Peer == p.id {
			out.Links = append(out.Links, linkInfo{ID: replication.ID(row.ID), Ended: true})
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.addLabels(st, out)
	for id, why := range p.declined {
		info := linkInfo{ID: replication.ID(id)}
		info.setTrouble(why)
		out.Links = append(out.Links, info)
	}
	if p.pollErr != nil && p.silent(p.polled) {
		out.Unreachable = p.pollErr.Error()
	}
	out.index()
	return out
}

// noteView completes the description of a link with its owner's view, or notes why there is none.
func (p *session) noteView(row *membership.Link, info *linkInfo, v replication.View, err error) {
	p.with(row.ID, func(l *linkState) {
		l.viewErr = l.trouble(err)
		info.Slow = errors.Is(err, errSlowOwner)
		if err == nil {
			info.View, l.mine, l.mineAt = &v, v, time.Now()
		}
		if err == nil && v.Role == replication.Standalone {
			group := cmp.Or(info.Group, &groupOffer{}).Name
			l.viewErr = refusal.New(replication.CommandLine("stop", info.Volume, group),
				"the cluster metadata contains a link that the volume has left")
		}
		if l.pulling != nil {
			info.DoneBytes = l.pulling.doneBytes.Load()
		}
		if info.Group == nil { // otherwise the primary has to regroup, which a stall would prevent
			info.setTrouble(l.regroupErr)
		}
		info.setTrouble(l.pullErr)
	})
	if err == nil {
		return
	}
	if local := p.s.status.Load().Volume(row.Vol); local != nil && local.HasLostAllData() {
		info.setTrouble(refusal.New("see clade status", "volume %s has lost all its data", info.Volume))
	}
}

func infoOf(st *membership.State, row *membership.Link) linkInfo {
	v := st.Volume(row.Vol)
	info := linkInfo{ID: replication.ID(row.ID), Volume: st.Address(v.Slot),
		Layout: v.Data.Layout.Shards()}
	info.Group = groupOfferOf(st, row)
	if g := st.Groups.Of(row.Vol); g != nil && info.Group == nil {
		info.LocalGroup = localGroup{g.Name, len(g.Volumes)}
	}
	if v.Resting() {
		info.Trouble = "its site is off, until clade site on is run there"
	}
	if !row.Replica {
		info.Offer = &offer{Name: v.Name, IntervalSeconds: row.IntervalSeconds, AlertSeconds: row.AlertSeconds,
			Keep: replication.Retention(row.Retention), Class: membership.NamedClass(string(row.ReplicaClass))}
		info.Offer.Strict = v.Strict
		info.Offer.Class.Name = cmp.Or(row.ReplicaClass, v.Choice.Class.Name)
	} else {
		info.LabelsSum = labelsSum(inheritedLabels(v, row))
		if row.GivenName != "" && v.Name != row.GivenName {
			info.OwnName = v.Name
		}
	}
	return info
}

// hear notes what the peer has said in a poll, for the status.
func (p *session) hear(st *membership.State, theirs *poll) {
	for _, row := range st.Replication.Links {
		far := theirs.link(row.ID)
		if far != nil && p.running(st, &row) && (far.View != nil || !theirs.Only) {
			p.with(row.ID, func(l *linkState) { l.hear(far) })
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.heard, p.addresses = time.Now(), theirs.Addresses
	if !theirs.Only {
		p.farErr = theirs.Unreachable
	}
}
