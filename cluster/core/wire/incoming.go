package wire

import "clade/raid"

// Incoming is a message that is being received: its body, and the memory for what is decoded from
// it.
type Incoming struct {
	Body []byte

	// Done is called when no goroutine uses the body any more, nor anything that was decoded from
	// it, so both can be reused. It is called only for frequent or large messages: for a Prepare,
	// Commit, Read or resync Fill when the disk no longer needs it, and for an Ack or the reply to
	// a Read when the owner does not. nil: the memory is left to the garbage collector.
	Done func()

	msg   PeerMessage
	reqs  frequentRequests
	rec   raid.Record
	reply raid.DiskReply

	peerAcks []raid.PeerAck
}

// frequentRequests has memory for one request of each type that comes often.
type frequentRequests struct {
	prepare raid.ReqPrepare
	commit  raid.ReqCommit
	read    raid.ReqRead
	fill    raid.ReqFill
}

// Reset prepares it for another body. It keeps its memory.
func (in *Incoming) Reset() {
	clear(in.rec.Blocks)
	clear(in.reply.Blocks)
	in.msg, in.reqs, in.reply = PeerMessage{}, frequentRequests{}, raid.DiskReply{Blocks: in.reply.Blocks[:0]}
}

// EndsSoon reports whether Done will usually be called for a body of n bytes that begins with head.
func EndsSoon(n int, head []byte) bool {
	if len(head) == 0 {
		return false
	}
	switch head[0] {
	case wireSummed:
		return true
	case wireReply:
		return n <= ackBytesMax ||
			(len(head) > 2 && head[2] == byte(raid.RepRead)) // head[1] says that it is not relayed
	}
	return head[0] == wireRequest && n <= ackBytesMax
}

// ackBytesMax is longer than any Ack or Commit.
const ackBytesMax = 256

// attachDone hands Done to the decoded message, so that it is called after the last use.
func (in *Incoming) attachDone() {
	if in.Done == nil {
		return
	}
	switch q := in.msg.Request.(type) {
	case *raid.ReqPrepare:
		q.Done = in.Done
	case *raid.ReqCommit:
		q.Done = in.Done
	case *raid.ReqRead:
		q.Done = in.Done
	case *raid.ReqFill:
		if q.Resync {
			q.Done = in.Done
		}
	}
	switch p := in.msg.Reply; {
	case p == nil:
	case p.Kind == raid.RepAck:
		in.msg.Taken = in.Done
	case p.Kind == raid.RepRead:
		p.Done = in.Done
	}
}
