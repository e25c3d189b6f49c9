package remote

import (
	"context"
	"errors"
	"time"

	"clade/cluster/core/replication"
	"clade/membership"
)

// All links share one poll, which waits only briefly for each volume. A volume on saturated disks
// may never answer that soon. Its link then gets a poll of its own, for which no other link waits.

// slowStepTimeout is stepTimeout for such a poll. It is below the transport's limit for a reply.
const slowStepTimeout = 25 * time.Second

var errSlowOwner = errors.New("the volume's owner does not answer")

// patientSide is side for a link's own poll.
func (p *session) patientSide(row *membership.Link) replication.Side {
	local := p.side(row)
	local.Owner = func(q replication.Request) (replication.Reply, error) {
		reply, err := p.askOwner(row, q, slowStepTimeout)
		if err == nil {
			p.with(row.ID, func(l *linkState) { l.lateAt = time.Now() })
		}
		return reply, err
	}
	return local
}

// answersLate reports whether the volume has recently answered in a poll of its own.
func (l *linkState) answersLate() bool { return time.Since(l.lateAt) < slowStepTimeout }

// trouble returns the error of a request to the volume, unless the volume is merely slow.
func (l *linkState) trouble(err error) error {
	if errors.Is(err, errSlowOwner) && l.answersLate() {
		return nil
	}
	return err
}

// hear takes the peer's description of the link. The last view of a slow volume stays until its own
// poll should have ended, unless the peer knows what is wrong.
func (l *linkState) hear(far *linkInfo) {
	if far.View != nil {
		l.farViewAt = time.Now()
	}
	merelySlow := far.Slow && far.Trouble == "" && time.Since(l.farViewAt) < slowStepTimeout+stepTimeout
	if !merelySlow {
		l.far = *far
	}
}

// pollsAlone reports whether a link's own poll is in progress.
func (p *session) pollsAlone(row *membership.Link) (alone bool) {
	p.with(row.ID, func(l *linkState) { alone = l.alone })
	return alone
}

// exchangeAlone runs replication.Exchange for one link, in the background.
func (p *session) exchangeAlone(row *membership.Link, observation replication.Request) {
	p.with(row.ID, func(l *linkState) { l.alone = true })
	p.work.Go(func() {
		defer signal(p.viewed)
		defer p.with(row.ID, func(l *linkState) { l.alone = false })
		local := p.patientSide(row)
		local.Observation = observation
		local.Observation.Nonce = newNonce()
		reply, err := replication.Exchange(local, func(v replication.View) (*replication.View, error) {
			return p.askAlone(row, v)
		})
		if !errors.Is(err, errNotReady) && !reply.Obsolete {
			p.obey(row, reply, err)
		}
	})
}

// askAlone exchanges the views of one link. The shared poll reports any trouble with the peer.
func (p *session) askAlone(link *membership.Link, v replication.View) (*replication.View, error) {
	st, peer, err := p.state()
	if err != nil {
		return nil, errNotReady
	}
	row := st.Replication.Link(link.Vol)
	if !p.running(st, row) || row.ID != link.ID {
		return nil, errNotReady
	}
	info := infoOf(st, row)
	p.noteView(row, &info, v, nil)
	ctx, cancel := context.WithTimeout(p.ctx, slowStepTimeout+stepTimeout)
	defer cancel()
	mine := &poll{Addresses: addresses(st), Links: []linkInfo{info}, Only: true, Patient: true}
	out, err := call(ctx, &p.dialer, peer, &request{Poll: mine})
	if err != nil {
		return nil, errNotReady
	}
	out.Poll.Only = true // it has no views of the other links
	p.hear(st, out.Poll)
	return out.Poll.viewOf(row)
}

// slow reports whether the sender's volume has not answered in time.
func (p *poll) slow(row *membership.Link) bool {
	far := p.link(row.ID)
	return far != nil && far.Slow
}
