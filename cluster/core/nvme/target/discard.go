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

// progressKeptNs is how long an unfinished discard waits for its retry.
const progressKeptNs = 5 * second

// discard is too long for one request. It alternates between finding data and zeroing it.
type discard struct {
	subsystem *subsystem
	epoch     raid.Epoch
	ranges    []hostio.Extent

	index   int    // of the current range
	done    uint64 // the current range has been discarded up to this offset
	next    uint64 // all before this offset has been submitted, or holds no data
	dataEnd uint64 // the data that was found last ends here
	finding bool
	paid    bool // a step of this range has passed the limiter

	contended bool // its host has sent an overlapping command before it, which may execute later
	endedNs   int64
}

func (d *discard) overlaps(from, to uint64) bool {
	return slices.ContainsFunc(d.ranges, func(e hostio.Extent) bool { return from < e.To && e.From < to })
}

// decodeRanges returns what a Dataset Management command discards, and its highest offset. It
// accepts more than Identify offers: Linux 5.10 ignores those limits, and also the errors.
func decodeRanges(entry *nvme.Command, data []byte) (ranges []hostio.Extent, end uint64, status nvme.Status) {
	listed, err := entry.DatasetRanges(data)
	if err != nil {
		return nil, 0, nvme.InvalidField
	}
	if slices.ContainsFunc(listed, overflows) {
		return nil, 0, nvme.OutOfRange
	}
	for _, r := range listed {
		if !entry.Deallocates() { // only a hint about future accesses
			r.Count = 0
		}
		e := hostio.Extent{From: r.First * nvme.BlockBytes, To: (r.First + uint64(r.Count)) * nvme.BlockBytes}
		ranges = append(ranges, e)
		end = max(end, e.To)
	}
	return ranges, end, nvme.Success
}

// Discarding reports whether a request overlaps a running discard. It must then be dropped,
// whichever protocol has carried it, or the rest of the discard would erase a later write (N5).
// Every request must be passed to it, so that no discard resumes behind new data.
func (t *Target) Discarding(id raid.VolumeID, offset uint64, bytes int) bool {
	v := t.volumes[id]
	return v != nil && v.touch(offset, offset+uint64(bytes))
}

func (v *volume) touch(from, to uint64) (discarding bool) {
	v.unfinished = slices.DeleteFunc(v.unfinished, func(d *discard) bool { return d.overlaps(from, to) })
	overlaps := func(cmd *command) bool { return cmd.discard.overlaps(from, to) }
	return slices.ContainsFunc(v.discards, overlaps)
}

// keepProgress lets a discard of terabytes end, although each attempt has only commandMaxNs.
func (v *volume) keepProgress(nowNs int64, d *discard) {
	v.unfinished = slices.DeleteFunc(v.unfinished, func(x *discard) bool { return nowNs-x.endedNs > progressKeptNs })
	if d.index < len(d.ranges) && !d.contended && len(v.unfinished) < nvme.QueueDepth {
		d.endedNs = nowNs
		v.unfinished = append(v.unfinished, d)
	}
}

// seek continues at an offset of a range.
func (d *discard) seek(index int, offset uint64) {
	d.index = index
	d.done, d.next, d.dataEnd = offset, offset, offset
	d.paid = false
}

func (t *Target) startDiscard(cmd *command) {
	s := cmd.controller.subsystem
	v := s.volume
	d := &discard{subsystem: s, epoch: v.Epoch, ranges: cmd.ranges}
	d.seek(0, d.ranges[0].From)
	for _, x := range v.unfinished {
		current := x.subsystem == s && x.epoch == v.Epoch && t.now-x.endedNs <= progressKeptNs
		if current && slices.Equal(x.ranges, d.ranges) {
			d.seek(x.index, x.done)
		}
	}
	if slices.ContainsFunc(d.ranges, func(e hostio.Extent) bool { return v.touch(e.From, e.To) }) {
		t.drop(cmd)
		return
	}
	d.contended = slices.ContainsFunc(cmd.controller.commands, func(x *command) bool {
		return len(x.handles) > 0 && d.overlaps(x.request.Offset, x.request.Offset+uint64(x.request.Bytes))
	})
	cmd.discard = d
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
		d.paid = true
		end := d.ranges[d.index].To
		d.next = min(max(found.From, d.next), end)
		d.dataEnd = min(found.To, end)
	}
	if len(cmd.handles) == 0 {
		t.continueDiscard(cmd)
	}
}

func (t *Target) continueDiscard(cmd *command) {
	d := cmd.discard
	d.done = d.next
	switch d.next {
	case d.ranges[d.index].To:
		d.index++
		if d.index == len(d.ranges) {
			t.finish(cmd, nvme.Success)
			return
		}
		d.seek(d.index, d.ranges[d.index].From)
		t.continueDiscard(cmd)
	case d.dataEnd:
		d.finding = true
		t.submit(cmd, Request{Op: OpFind, Offset: d.next, Bytes: nvme.BlockBytes, Continues: d.paid})
	default:
		window := max(discardWindow/len(cmd.controller.commands), 1)
		for len(cmd.handles) < window && d.next < d.dataEnd && !cmd.dropped {
			// Steps are aligned: a block that two of them shared would stay allocated.
			length := min(nvme.DataBytesMax-d.next%nvme.DataBytesMax, d.dataEnd-d.next)
			t.submit(cmd, Request{Op: OpWrite, Zeros: true, Offset: d.next, Bytes: int(length), Continues: true})
			d.next += length
		}
	}
}
