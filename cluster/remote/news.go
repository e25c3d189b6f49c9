package remote

import (
	"cmp"
	"errors"
	"time"

	"clade/cluster/core/replication"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cluster/remote/transport"
	"clade/cluster/snapcopy"
	"clade/membership"
)

func (l *linkInfo) setTrouble(err error) {
	if err != nil {
		_, next := explain(err)
		l.Trouble, l.Lasting = transport.Printable(err.Error()), next != ""
	}
}

// explain splits an error into its cause and what an operator has to do, if anything.
func explain(err error) (cause, next string) {
	var refused *refusal.Error
	switch {
	case errors.As(err, &refused) && refused.Next != "":
		return refused.What, refused.Next
	case refusal.CodeOf(err) == refusal.NoRoom, snapcopy.IsLost(err):
		return err.Error(), "see clade status"
	}
	return err.Error(), ""
}

// silent reports whether too much time has passed since a contact.
func (p *session) silent(contact time.Time) bool {
	return time.Since(contact) > contactLost && time.Since(p.began) > contactLost
}

func (p *session) news() report.PeerNews {
	p.mu.Lock()
	defer p.mu.Unlock()
	news := report.PeerNews{ID: p.id, Connected: !p.silent(p.heard) && (!p.heard.IsZero() || p.pollErr == nil)}
	news.Revoked = !news.Connected && errors.Is(p.pollErr, transport.ErrUnknown)
	switch {
	case p.pollErr != nil && !news.Connected:
		news.Message = p.pollErr.Error()
	case p.pollErr != nil && p.silent(p.polled):
		news.Message = "it connects to this cluster, but this cluster cannot connect to it: " + p.pollErr.Error()
	case p.farErr != "":
		news.Message = "it cannot connect to this cluster: " + p.farErr
	}
	return news
}

func (p *session) linkNews(row *membership.Link) report.LinkNews {
	p.mu.Lock()
	defer p.mu.Unlock()
	news, l := report.LinkNews{ID: row.ID, Unconfirmed: true}, p.links[row.ID]
	if l == nil {
		return news
	}
	news.PeerVolume, news.PeerLayout, news.DoneBytes = l.far.Volume, l.far.Layout, l.far.DoneBytes
	news.Role = l.mine.Role
	if !l.mineAt.IsZero() {
		news.LagMs = l.mine.LagMs + time.Since(l.mineAt).Milliseconds()
	}
	if !l.checking && !l.mine.Damaged {
		news.CheckedLost = l.checked.Lost
	}
	if l.far.View != nil {
		news.PeerPoints = l.far.View.Points
		news.Unconfirmed = l.far.View.Role != replication.Replica
	}
	// Points move only over connections that the replica makes.
	news.OneWay = (l.mine.Role == replication.Replica && p.silent(p.polled)) ||
		(l.mine.Role == replication.Primary && p.farErr != "")
	if l.pulling != nil {
		news.DoneBytes, news.BytesPerSecond = l.pulling.doneBytes.Load(), l.pulling.rate()
	} else if l.sending != nil {
		news.BytesPerSecond = l.sending.rate()
	}
	pullErr := l.pullErr
	if l.far.View == nil && l.far.Trouble != "" { // no transfer is attempted until that is resolved
		pullErr = nil
	}
	if err := cmp.Or(pullErr, l.viewErr, l.observeErr, l.group.err, l.regroupErr); err != nil {
		news.Message, news.Next = explain(err)
	} else if l.far.Trouble != "" {
		news.Message = "the peer reports: " + l.far.Trouble
		if l.far.Lasting {
			news.Next = "correct that in the other cluster"
		}
	}
	return news
}
