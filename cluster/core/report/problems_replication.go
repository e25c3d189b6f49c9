package report

import (
	"cmp"
	"fmt"
	"math"

	"github.com/dustin/go-humanize"

	"clade/cluster/api"
	"clade/cluster/core/replication"
	"clade/cluster/refusal"
	"clade/membership"
)

// clockToleranceSeconds is how negative a lag may be before a clock counts as set back. The lag is
// computed from the clocks of several nodes, which never agree exactly.
const clockToleranceSeconds = ClockOffMs / 1000

// replicationProblems reports every link that needs an operator or lags too far behind. An
// unreachable peer alone is no problem: the alert threshold says how long an outage may last.
func (s *Status) replicationProblems() {
	for _, p := range s.Peers {
		if p.State == api.PeerSuspended {
			s.add(peerKey(p.Name), "unless this is a recovery drill: "+refusal.Command("peer", "resume", p.Name),
				"replication with peer %s is suspended, because this cluster was recovered", p.Name)
		}
	}
	for i := range s.Volumes {
		if v := &s.Volumes[i]; v.Replication != nil && v.Trash == nil {
			s.linkProblem(v)
		}
	}
	s.unscheduledNotice()
}

// unscheduledNotice names the promoted volumes that get neither recovery points nor snapshots. A
// primary takes points only when its replica asks for them.
func (s *Status) unscheduledNotice() {
	scheduled := map[string]bool{}
	for i := range s.Groups {
		scheduled[s.Groups[i].Name] = !s.Groups[i].Schedule.Off()
	}
	var addresses []string
	next := ""
	for i := range s.Volumes {
		v := &s.Volumes[i]
		r := v.Replication
		if r == nil || r.Role != api.RolePrimary || v.Space == nil || !v.Space.FormerReplica {
			continue
		}
		alone := r.State == api.ReplicationUnreachable || r.State == api.ReplicationSplitBrain
		if alone && v.Space.Schedule.Off() && v.Space.Ruled == nil && !scheduled[v.Group] {
			addresses = append(addresses, v.Address)
			next = cmp.Or(next, "schedule snapshots, as in: "+LinkCommand(r, "promote", "--schedule"))
		}
	}
	if len(addresses) > 0 {
		s.notice("replication-unscheduled", next,
			"promoted volumes have no snapshot schedule, and get no recovery points at present: %s",
			membership.ShortList(addresses))
	}
}

// eitherSide returns a command that may have to be run in the other cluster, under another name.
func eitherSide(r *api.Replication, verb string) string {
	if r.Group != "" && r.PeerGroup != r.Group {
		return replication.CommandLine(verb, "", "GROUP")
	}
	return replication.CommandLine(verb, "VOLUME", r.Group)
}

func peerKey(name string) string { return "peer-" + name }

func (s *Status) linkProblem(v *VolumeStatus) {
	r, key := v.Replication, fmt.Sprintf("replication-%d", v.ID)
	var p *Problem
	switch {
	case v.HasLostAllData():
		p = s.add(key, r.Next, "replication of %s cannot continue: %s", v.Title(), r.Message).
			among("replicated volumes have lost all data", v.Address)
	case r.State == api.ReplicationSplitBrain:
		p = s.add(key, "stop the hosts at the site whose changes you give up, and run there: "+
			eitherSide(r, "resync"),
			"split brain: both %s and %s are primary, and nothing is replicated", v.Title(), FarSide(r)).
			urgent().among("volumes have a split brain", v.Address).
			Briefly("split brain: both " + v.Title() + " and " + FarSide(r) + " are primary")
	case r.State == api.ReplicationStopped && r.Role == api.RolePrimary && r.Next != "":
		p = s.add(key, r.Next, "%s is no longer replicated: %s", v.Title(), r.Message).
			among("volumes are no longer replicated", v.Address)
	case r.State == api.ReplicationStopped && r.Role == api.RolePrimary:
		return // stopped on purpose, and its owner has yet to be told
	case r.State == api.ReplicationStopped:
		next := "to use it: " + LinkCommand(r, "promote", "--force") + "; otherwise: "
		if r.Empty && r.Points == 0 {
			next = "it has no recovery point, so delete it: "
		}
		p = s.add(key, next+replication.DiscardLine(v.Address, r.Group),
			"replica %s is no longer updated: %s", v.Title(), cmp.Or(r.Message, "replication was stopped")).
			among("replicas are no longer updated", v.Address)
	case r.State == api.ReplicationNeedsResync:
		p = s.add(key, cmp.Or(r.Next, "on the replica: "+eitherSide(r, "resync")),
			"replication of %s needs a resync: %s", v.Title(), r.Message).among("volumes need a resync", v.Address)
	case r.LagSeconds < -clockToleranceSeconds:
		p = s.add(key, "check the clocks of this cluster: timedatectl",
			"the replication lag of %s is unknown, because a clock was set back by %s or more",
			v.Title(), SecondsText(-r.LagSeconds)).among("volumes have an unknown replication lag", v.Address)
	case r.LagSeconds > float64(r.AlertSeconds) && r.Empty:
		cause, next := s.lagCause(r)
		p = s.add(key, next, "the replication lag of %s is %s, above its limit of %s, and no recovery point has "+
			"arrived yet: %s", v.Title(), SecondsText(r.LagSeconds), SecondsText(float64(r.AlertSeconds)), cause).
			among("volumes exceed their replication lag", v.Address)
	case r.LagSeconds > float64(r.AlertSeconds):
		cause, next := s.lagCause(r)
		p = s.add(key, next, "the replication lag of %s is %s, above its limit of %s: %s", v.Title(),
			SecondsText(r.LagSeconds), SecondsText(float64(r.AlertSeconds)), cause).
			among("volumes exceed their replication lag", v.Address)
	case r.State == api.ReplicationStalled && r.Next != "":
		p = s.add(key, r.Next, "replication of %s is stalled: %s", v.Title(), r.Message).
			among("volumes have stalled replication", v.Address)
	default:
		return
	}
	if r.State == api.ReplicationStopped || r.State == api.ReplicationNeedsResync { // worse than lag
		p.stage(1)
	}
	if peer := s.Peer(r.Peer); peer != nil && peer.State == api.PeerSuspended {
		p.Cause = peerKey(r.Peer)
	}
}

// replicaScrubProblem reports lost blocks in a replica. They may belong only to its history.
func replicaScrubProblem(s *Status, v *VolumeStatus, readable bool) {
	key := fmt.Sprintf("volume-%d-lost", v.ID)
	lost := humanize.IBytes(v.LostRows() * v.rowBytes())
	if readable {
		s.notice(key, "do not rely on snapshots from before the damage; see "+
			refusal.Command("snapshot", "list", v.Address),
			"replica %s (%s) has lost up to %s of older data; its newest recovery point is readable",
			v.Address, v.Name, lost)
		return
	}
	s.add(key, "to repair it: "+LinkCommand(v.Replication, "resync"),
		"replica %s (%s) has lost up to %s of data", v.Address, v.Name, lost)
}

// lagCause says why a link lags, and what to do.
func (s *Status) lagCause(r *api.Replication) (cause, next string) {
	switch r.State {
	case api.ReplicationUnreachable:
		return "peer " + r.Peer + " cannot be reached",
			"check the other cluster, and the network to the addresses in: clade peer list"
	case api.ReplicationDemoted:
		return "neither side is primary", "on one side: " + eitherSide(r, "promote")
	case api.ReplicationSending, api.ReplicationReceiving:
		if r.Transfer != nil && r.Transfer.Full {
			return "a full transfer is still running", "watch its progress: clade replication status"
		}
		return "the transfer is still running",
			"if this recurs, raise the peer's --mbps, or --alert in: clade replication set"
	}
	return cmp.Or(r.Message, "no recovery point has arrived"), cmp.Or(r.Next, "see: clade replication status")
}

// IsReplica reports whether only replication may change the volume.
func (v *VolumeStatus) IsReplica() bool {
	return v.Replication != nil && v.Replication.Role == api.RoleReplica
}

// IsConfirmedReplica is IsReplica for checks that protect hosts: a promoted volume can appear as a
// replica while its owner does not report.
func (v *VolumeStatus) IsConfirmedReplica() bool {
	return v.IsReplica() && !v.Replication.RoleUnconfirmed
}

// Peer returns the peer of that name, or nil.
func (s *Status) Peer(name string) *api.Peer {
	for i := range s.Peers {
		if s.Peers[i].Name == name {
			return &s.Peers[i]
		}
	}
	return nil
}

// FarSide names the other side of a link, as in "e9.20 on dr".
func FarSide(r *api.Replication) string {
	far := cmp.Or(r.PeerVolume, "the volume")
	if r.Address == "" && r.Group != "" {
		far = "the group"
		if r.PeerGroup != "" {
			far = "group " + r.PeerGroup
		}
	}
	return far + " on " + cmp.Or(r.Peer, "its previous peer")
}

// NearSide names the local side of a link, as in "e7.1" or "group vm1".
func NearSide(r *api.Replication) string { return cmp.Or(r.Address, "group "+r.Group) }

// SecondsText writes a duration in at most two units, as in 41s, 3m or 2d5h.
func SecondsText(seconds float64) string {
	left := int64(math.Round(seconds))
	if left < 0 {
		return "-" + SecondsText(-seconds)
	}
	units := []struct {
		seconds int64
		name    string
	}{{86400, "d"}, {3600, "h"}, {60, "m"}, {1, "s"}}
	for i, unit := range units[:len(units)-1] {
		if left < unit.seconds {
			continue
		}
		text := fmt.Sprint(left/unit.seconds, unit.name)
		if rest := left % unit.seconds / units[i+1].seconds; rest > 0 {
			text += fmt.Sprint(rest, units[i+1].name)
		}
		return text
	}
	return fmt.Sprint(left, "s")
}
