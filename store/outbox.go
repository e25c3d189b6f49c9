package store

import "clade/raid"

// outbox holds replies that became valid within a call that does not return replies, for instance
// when a request had to flush the journal. The next Step, EndSync or EndReads returns them. The
// outbox also reuses the memory of replies.
type outbox struct {
	ready []raid.DiskReply // replies, or an empty slice whose memory is reused, or nil
}

// take returns the replies that are there.
func (o *outbox) take() []raid.DiskReply {
	if len(o.ready) == 0 {
		return nil
	}
	out := o.ready
	o.ready = nil
	return out
}

// with returns out followed by the replies in the outbox.
func (o *outbox) with(out []raid.DiskReply) []raid.DiskReply {
	if len(out) == 0 {
		o.reuse(out)
		return o.take()
	}
	return append(out, o.take()...)
}

// free returns an empty slice whose memory can be reused for replies, or nil.
func (o *outbox) free() (free []raid.DiskReply) {
	if len(o.ready) == 0 {
		free, o.ready = o.ready, nil
	}
	return free
}

// reuse takes back an empty slice, to reuse its memory.
func (o *outbox) reuse(free []raid.DiskReply) {
	if o.ready == nil {
		o.ready = free
	}
}

// Reuse takes back the memory of replies that nothing refers to any more.
func (d *Disk) Reuse(replies []raid.DiskReply) {
	if d.out.ready == nil {
		clear(replies)
		d.out.reuse(replies[:0])
	}
}
