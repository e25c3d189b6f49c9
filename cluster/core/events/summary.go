package events

import (
	"cmp"
	"fmt"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/membership"
)

const (
	// summarized is how many events the status sums up. It bounds the work for each status.
	summarized = 2000
	// listed is how many events the status lists.
	listed = 256
)

// statusKinds translates kinds to those that the status has always had.
var statusKinds = map[string]string{
	api.EventCommand: "operator", api.EventFailover: "takeover", api.EventHandoff: "takeover",
	api.EventServing: "volume", api.EventDegraded: "volume", api.EventInSync: "volume", api.EventDeletion: "volume",
	api.EventNodeUp: "booted", api.EventNodeDown: "term_ended",
}

// Summary is the part of the history that the status contains.
type Summary struct {
	Past   *report.Past
	newest []api.Event
}

// Summary sums up the newest records.
func (r Records) Summary() *Summary {
	list, _ := r[max(0, len(r)-summarized):].Newest(&Filter{}, summarized)
	return &Summary{Past: report.Summarize(list), newest: list[max(0, len(list)-listed):]}
}

// Newest returns the newest events in the format of the status, which has ids in place of names.
func (x *Summary) Newest(s *report.Status) []report.HistoryEvent {
	nodes, slots := s.Nodes, report.SlotsOf(s)
	out := make([]report.HistoryEvent, len(x.newest))
	for i := range x.newest {
		e := &x.newest[i]
		h := report.HistoryEvent{TimeMs: e.TimeMs, Kind: cmp.Or(statusKinds[e.Kind], e.Kind), Volume: e.VolumeID,
			Epoch: e.Epoch, Text: e.Message}
		var shelf uint16
		var minor uint8
		if _, err := fmt.Sscanf(e.Address, "e%d.%d", &shelf, &minor); err == nil {
			slot, _ := slots.At(shelf, minor)
			h.Slot = membership.Slot(slot)
		}
		if len(e.Disks) > 0 {
			h.Disk = e.Disks[0]
		}
		for k := range nodes {
			if nodes[k].Name == e.Node {
				h.Peer = uint64(nodes[k].ID)
			}
		}
		out[i] = h
	}
	return out
}
