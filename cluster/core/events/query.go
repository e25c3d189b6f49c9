package events

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"clade/cluster/api"
)

// Severities lists the severities from the lowest to the highest.
var Severities = []string{api.SeverityInfo, api.SeverityWarning, api.SeverityError}

// Kinds lists the kinds of events.
var Kinds = []string{
	api.EventCommand, api.EventFailover, api.EventHandoff, api.EventServing, api.EventNodeJoined, api.EventNodeRemoved,
	api.EventNodeDown, api.EventNodeUp, api.EventLeader, api.EventVolumeCreated, api.EventVolumeDeleted,
	api.EventDegraded, api.EventInSync, api.EventMigration, api.EventDeletion, api.EventProblem, api.EventVolume,
	api.EventDisk, api.EventNode, api.EventShelf, api.EventBackup,
}

// Filter selects events. Its zero value selects all.
type Filter struct {
	SinceMs  int64
	Volume   string // a name, an address or id:N, which the volume had at the time
	Node     string
	Severity string // the lowest
	Kinds    []string

	// Current is the volume that Volume names today, if any. It selects the events from before a
	// rename, and those that list the volume only by its address.
	Current api.EventObjects
	// Deleted holds the result of Records.DeletedAs. It too selects events from before a rename.
	Deleted map[uint64]bool
}

// Match reports whether f selects an event.
func (f *Filter) Match(e *api.Event) bool {
	return e.TimeMs >= f.SinceMs &&
		slices.Index(Severities, e.Severity) >= slices.Index(Severities, f.Severity) &&
		(len(f.Kinds) == 0 || slices.Contains(f.Kinds, e.Kind)) &&
		(f.Node == "" || f.Node == e.Node || f.Node == e.FromNode) &&
		(f.Volume == "" || f.matchVolume(e))
}

func (f *Filter) matchVolume(e *api.Event) bool {
	if e.VolumeID == 0 && e.Volume == "" {
		return slices.Contains(e.Addresses, cmp.Or(f.Current.Address, f.Volume))
	}
	sameID := e.VolumeID != 0 && (e.VolumeID == f.Current.VolumeID || f.Deleted[e.VolumeID])
	namedByID := strings.HasPrefix(f.Volume, "id:") && f.Volume == fmt.Sprintf("id:%d", e.VolumeID)
	return f.Volume == e.Volume || f.Volume == e.Address || sameID || namedByID
}

// DeletedAs returns the ids of the volumes that had a name when they were deleted.
func (r Records) DeletedAs(name string) map[uint64]bool {
	ids := map[uint64]bool{}
	for i := range r {
		if e := &r[i].Event; e.Kind == api.EventVolumeDeleted && e.Volume == name {
			ids[e.VolumeID] = true
		}
	}
	return ids
}

// Newest returns the newest events that f selects, the oldest first, and whether there are more.
func (r Records) Newest(f *Filter, limit int) (list []api.Event, more bool) {
	var found []*api.Event
	for i := range r {
		if f.Match(&r[i].Event) {
			found = append(found, &r[i].Event)
		}
	}
	order(found)
	return copies(found[max(0, len(found)-limit):]), len(found) > limit
}

// Next returns the first events that f selects in the order of arrival, and the records that it has
// not looked at. The list is sorted like that of Newest.
func (r Records) Next(f *Filter, limit int) (list []api.Event, rest Records) {
	var found []*api.Event
	for ; len(r) > 0 && len(found) < limit; r = r[1:] {
		if f.Match(&r[0].Event) {
			found = append(found, &r[0].Event)
		}
	}
	order(found)
	return copies(found), r
}

func copies(list []*api.Event) []api.Event {
	out := make([]api.Event, len(list))
	for i, e := range list {
		out[i] = *e
	}
	return out
}

// order sorts events by time. The nodes' clocks may differ or jump, so the events of changing
// owners then exchange their places until they are in the order in which Raft has decided them.
func order(list []*api.Event) {
	slices.SortFunc(list, func(a, b *api.Event) int {
		return cmp.Or(cmp.Compare(a.TimeMs, b.TimeMs), cmp.Compare(a.ID, b.ID))
	})
	clusterOf := func(e *api.Event) string {
		cluster, _, _ := strings.Cut(e.ID, "-")
		return cluster
	}
	movesOwner := func(e *api.Event) bool {
		return e.Kind == api.EventFailover || e.Kind == api.EventHandoff || e.Kind == api.EventServing
	}
	decided := map[string][]*api.Event{} // by cluster id, since a recovered cluster may reuse indexes
	for _, e := range list {
		if movesOwner(e) {
			decided[clusterOf(e)] = append(decided[clusterOf(e)], e)
		}
	}
	for _, moves := range decided {
		slices.SortFunc(moves, func(a, b *api.Event) int { return cmp.Compare(a.ID, b.ID) })
	}
	for i, e := range list {
		if movesOwner(e) {
			moves := decided[clusterOf(e)]
			list[i], decided[clusterOf(e)] = moves[0], moves[1:]
		}
	}
}
