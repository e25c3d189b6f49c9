package target

import (
	"slices"

	"clade/cluster/core/hostio"
	"clade/cluster/core/nvme"
	"clade/raid"
	"clade/raid/rule"
)

// discardWindow is how many steps a controller's only command submits together, so that they share
// a commit. Several commands divide the window, because the node bounds each host's requests.
const discardWindow = 32

// discard is too long for one request. It alternates between finding data and zeroing it, so the
// retry of an overdue discard skips what has been done.
type discard struct {
	hostio.Extent

	next    uint64 // all before this offset has been submitted, or holds no data
	dataEnd uint64 // the data that was found last ends here
	finding bool
}

// Discarding reports whether a request overlaps a running discard. It must then be dropped,
// whichever protocol has carried it, or the rest of the discard would erase a later write (N5).
func (t *Target) Discarding(id raid.VolumeID, offset uint64, bytes int) bool {
	v := t.volumes[id]
	if v == nil || rule.Off("N5_OVERLAP") {
		return false
	}
	return slices.ContainsFunc(v.discards, func(cmd *command) bool {
		return offset < cmd.discard.To && cmd.discard.From < offset+uint64(bytes)
	})
}

func (t *Target) startDiscard(cmd *command, e hostio.Extent) {
	v := cmd.controller.subsystem.volume
	cmd.discard = &discard{Extent: e, next: e.From, dataEnd: e.From}
	v.discards = append(v.discards, cmd)
	t.continueDiscard(cmd)
}

func (t *Target) discardStepDone(cmd *command, found hostio.Extent) {
	if d := cmd.discard; d.finding {
		if !rule.Assert(found.From <= found.To && found.To > d.next, "a search advances") {
			t.drop(cmd)
			return
		}
		d.finding = false
		d.next = min(max(found.From, d.next), d.To)
		d.dataEnd = min(found.To, d.To)
	}
	if len(cmd.handles) == 0 {
		t.continueDiscard(cmd)
	}
}

func (t *Target) continueDiscard(cmd *command) {
	switch d := cmd.discard; d.next {
	case d.To:
		t.finish(cmd, nvme.Success)
	case d.dataEnd:
		d.finding = true
		t.submit(cmd, Request{Op: OpFind, Offset: d.next, Bytes: nvme.BlockBytes})
	default:
		window := max(discardWindow/len(cmd.controller.commands), 1)
		for len(cmd.handles) < window && d.next < d.dataEnd && !cmd.dropped {
			// Steps are aligned: a block that two of them shared would stay allocated.
			length := min(nvme.DataBytesMax-d.next%nvme.DataBytesMax, d.dataEnd-d.next)
			t.submit(cmd, Request{Op: OpWrite, Zeros: true, Offset: d.next, Bytes: int(length)})
			d.next += length
		}
	}
}
