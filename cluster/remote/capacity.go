package remote

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize"

	"clade/cluster/core/replication"
	"clade/cluster/core/report"
	polling "clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// statusLag is the time after which the status counts the space that a write has taken.
const statusLag = 4 * lookEvery

// usedBytes returns the space that the peer's replicas use. A volume that was created here does not
// count, even while it is a replica: otherwise a failback could not begin.
func (p *session) usedBytes(r *membership.Replication) (sum uint64) {
	status := p.s.status.Load()
	links := r.Index()
	for i := range status.Volumes {
		v := &status.Volumes[i]
		row := links.ByVolume[v.ID]
		if row == nil || row.Peer != p.id || !row.Replica {
			continue
		}
		p.with(row.ID, func(l *linkState) {
			if v.Space != nil && v.Space.Known && time.Since(l.brokeOffAt) > statusLag {
				l.usedBytes = v.Space.UsedBytes
			}
			if l.pulling != nil { // the status does not have its latest writes
				sum += max(l.usedBytes, l.pulling.usedBytes.Load())
			} else if l.mine.Role != replication.Primary {
				sum += l.usedBytes
			}
		})
	}
	return sum
}

// misfit remembers a first transfer that has reached the capacity. It gives its space back (R26),
// and is not tried again until more is left than it had then.
type misfit struct {
	bytes         uint64 // that it needs at least
	capacityBytes uint64 // at that time; another capacity deserves another attempt
}

// overCapacity reports whether a link's volume may receive no more data.
func (p *session) overCapacity(st *membership.State, row *membership.Link) bool {
	return row.Replica && p.exceeds(st, row, p.usedBytes(&st.Replication))
}

// exceeds is overCapacity for callers that know usedBytes.
func (p *session) exceeds(st *membership.State, row *membership.Link, used uint64) bool {
	if !row.Replica {
		return false
	}
	capacity := st.Replication.Peer(p.id).CapacityBytes
	p.with(row.ID, func(l *linkState) {
		switch first := l.mine.Current == (replication.ID{}); {
		case !first || l.misfit.capacityBytes != capacity:
			l.misfit = misfit{capacityBytes: capacity}
		case l.pulling == nil:
			used += l.misfit.bytes - min(l.misfit.bytes, l.usedBytes)
		}
	})
	return used >= capacity
}

// noteMisfit records that a transfer has ended at the capacity. Doubling keeps two transfers that
// have shared the capacity from repeating that forever.
func (l *linkState) noteMisfit(j *job) {
	if j.usedBytes.Load() > 0 {
		l.misfit.bytes = max(j.usedBytes.Load(), min(2*l.misfit.bytes, j.pull.Stream.Size))
	}
}

// shared reports whether other links than row use the peer's capacity.
func (p *session) shared(st *membership.State, row *membership.Link) bool {
	return slices.ContainsFunc(st.Replication.Links, func(other membership.Link) bool {
		return other.ID != row.ID && other.Replica && p.running(st, &other)
	})
}

// checkFits refuses to replicate volumes that are larger than what a peer has left of its capacity,
// or to a class that the peer lacks. If the peer cannot tell now, or has granted nothing yet, the
// status reports any problem later.
func (s *Service) checkFits(ctx context.Context, volumes []raid.VolumeID, peer *membership.Peer,
	class membership.DiskClass) error {
	st, err := s.local.State(ctx)
	if err != nil {
		return err
	}
	// A cluster that has just redeemed an invitation names its addresses with its first polls.
	for began := time.Now(); len(peer.Addresses) == 0 && time.Since(began) < stepTimeout; {
		if err := polling.Pause(ctx, lookEvery/2); err != nil {
			return err
		}
		if now, err := s.local.State(ctx); err == nil {
			peer = cmp.Or(now.Replication.Peer(peer.ID), peer)
		}
	}
	theirs, err := glance(ctx, st, peer)
	if err != nil {
		return nil //nolint:nilerr // a start does not depend on the peer
	}
	if err := class.Among(theirs.Classes); err != nil && class != "" && len(theirs.Classes) > 0 {
		return refusal.New("see clade disk list on "+peer.Name, "on %s: %v", peer.Name, err)
	}
	return s.checkGrant(ctx, st, volumes, peer, theirs.Grant)
}

// checkGrant is the part of checkFits that concerns space. g may be nil.
func (s *Service) checkGrant(ctx context.Context, st *membership.State, volumes []raid.VolumeID,
	peer *membership.Peer, g *grant) error {
	if g == nil || g.CapacityBytes == 0 {
		return nil
	}
	needs, what := uint64(0), "the group"
	for _, vol := range volumes {
		v := s.local.volumeStatus(ctx, vol)
		switch {
		case v == nil:
			continue
		case v.Thin && st.Volume(vol) != nil && st.Volume(vol).Origin == nil:
			needs += min(v.SizeBytes, cmp.Or(v.Space, &report.VolumeSpace{}).UsedBytes)
		default:
			needs += v.SizeBytes
		}
		if len(volumes) == 1 {
			what = fmt.Sprintf("volume %s (%s)", v.Address, v.Name)
		}
	}
	left := g.CapacityBytes - min(g.CapacityBytes, g.UsedBytes)
	if needs <= left {
		return nil
	}
	return refusal.WithCode(refusal.NoRoom, refusal.New(
		"raise the limit on "+peer.Name+": "+refusal.Command("peer", "set", st.Name, "--capacity", "SIZE"),
		"%s needs up to %s, and only %s of the capacity of %s is left on %s", what,
		humanize.IBytes(needs), humanize.IBytes(left), humanize.IBytes(g.CapacityBytes), peer.Name))
}
