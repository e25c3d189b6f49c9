package front

import (
	"fmt"
	"slices"

	"clade/aoe"
	"clade/cluster/core/mapped"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
)

// controlsMax bounds the control requests of one volume in flight. After controlLifeNs a request is
// forgotten whose proposal was lost and whose initiator has given up.
const (
	controlsMax   = 256
	controlLifeNs = 3 * second
)

// pendingControl is a control request between its proposal and its answer. Retransmissions attach
// to it.
type pendingControl struct {
	id     uint64
	req    aoe.ControlRequest
	admin  *wire.AdminRequest // set for a request by an operator; otherwise it is an initiator's:
	frame  []byte             // as received last: what the answer is made from
	path   uint8
	sentNs int64
	done   *membership.ControlOutcome // it has applied, and waits for the barrier, then for metadata backups
	index  uint64                     // of Raft's log, at which it has applied
}

// Proposal is a change of a volume's config string, mask or reservation that Raft has to decide.
type Proposal struct {
	Command *membership.Control
	of      *pendingControl
}

// Proposed says which id the proposal got. Applied finds its result by that.
func (p *Proposal) Proposed(id uint64) { p.of.id = id }

// control takes an initiator's control request: set a config string, edit a mask, reserve.
func (fr *Front) control(v *Volume, r *aoe.Request, f *SANFrame, req aoe.ControlRequest) {
	if c := fr.pendControl(v, req); c != nil {
		c.frame, c.path = append(c.frame[:0], r.Frame[:min(len(r.Frame), aoe.FrameBytesMin)]...), uint8(f.Path)
	}
}

// Control takes an operator's change. Its answer is one of Wants.Ended. If the volume admits
// nothing now, there is none, and the operator's node asks again.
func (fr *Front) Control(v *Volume, r wire.AdminRequest) {
	if c := fr.pendControl(v, *r.Control); c != nil {
		c.admin = &r
	}
}

// pendControl proposes a change, or finds the same request in flight. The replicated state decides
// it. The answer leaves when every frame admitted before has committed (A.4.8, B: C19). It returns
// nil if the volume admits nothing now.
func (fr *Front) pendControl(v *Volume, req aoe.ControlRequest) *pendingControl {
	if !v.Owner.Admitting() {
		fr.Stats.DropClosed++
		return nil
	}
	for _, c := range v.controls {
		if c.req.Src == req.Src && c.req.Tag == req.Tag && c.req.Digest == req.Digest {
			if c.done == nil && fr.now-c.sentNs > 300*ms {
				fr.proposeControl(v, c) // the first proposal seems lost; twice is harmless: the table knows it
			}
			return c
		}
	}
	if len(v.controls) >= controlsMax {
		fr.Stats.DropInitiator++
		return nil
	}
	fr.Stats.Controls++
	c := &pendingControl{req: req}
	v.controls = append(v.controls, c)
	fr.proposeControl(v, c)
	return c
}

func (fr *Front) proposeControl(v *Volume, c *pendingControl) {
	c.sentNs = fr.now
	fr.Wants.Controls = append(fr.Wants.Controls,
		Proposal{&membership.Control{Vol: v.ID, Epoch: v.Epoch, Req: c.req}, c})
}

// Applied takes the result of a proposal. Admission follows the new state already; the barrier now
// waits for every write that was admitted before. This is what makes a reservation exclude writes
// in flight.
func (fr *Front) Applied(v *Volume, r *membership.Result) {
	if v.Owner == nil {
		return
	}
	for _, c := range v.controls {
		if c.id != r.ID || c.done != nil {
			continue
		}
		if !r.OK() || r.Control == nil || r.Control.Silent {
			v.endControl(c) // silence: the initiator asks again, maybe another owner
			return
		}
		c.done, c.index = r.Control, r.Index
		i := fr.tokens.take()
		fr.tokens.rows[i] = token{v: v, ctl: c}
		if v.Map != nil {
			v.Map.Origin.DropWaiting()
		}
		v.Barrier(uint64(i))
		return
	}
}

// ControlStep forgets requests whose initiators have given up. If one applies later it gets no
// answer, and its next copy the outcome that the replicated table remembers.
func (v *Volume) ControlStep(nowNs int64) {
	v.controls = slices.DeleteFunc(v.controls,
		func(c *pendingControl) bool { return c.done == nil && nowNs-c.sentNs > controlLifeNs })
}

func (v *Volume) endControl(c *pendingControl) {
	for i, x := range v.controls {
		if x == c {
			v.controls = append(v.controls[:i:i], v.controls[i+1:]...)
			return
		}
	}
}

// controlSettled sends the answer once metadata backups contain the change. No write admitted
// before the change is in flight any more.
func (fr *Front) controlSettled(v *Volume, c *pendingControl, ok bool) {
	if !ok {
		v.endControl(c)
		return
	}
	now := v.target.Control // later settings may not be in the backups yet
	fr.Copies.After(fr.now, max(c.index, v.settings.index), v.Conf.Data.Layout.M, func() {
		if slices.Contains(v.controls, c) { // else another owner answers
			fr.answerControl(v, c, &now)
		}
	})
}

func (fr *Front) answerControl(v *Volume, c *pendingControl, now *aoe.Control) {
	v.endControl(c)
	if c.admin != nil {
		fr.Wants.Ended = append(fr.Wants.Ended,
			mapped.Answer{Request: c.admin, Reply: wire.AdminReply{Volume: v.ID, Err: refusal(c.done.Result, now)}})
	} else {
		f := aoe.AppendControlReply(fr.tx.header(replyBytesMax(v)), c.frame, v.self(int(c.path), aoe.MAC(c.frame[0:6])),
			&v.target.Identity, now, c.done.Result)
		fr.tx.stage(answer{v: v, frame: TxFrame{Path: int(c.path), Header: f}})
	}
	if c.done.Result.OK() && !c.done.Repeated {
		fr.Announce(v) // others may look at the config string
	}
}

// refusal is what an operator reads of a change that was not made, "" for one that was.
func refusal(r aoe.ControlResult, now *aoe.Control) string {
	switch {
	case r.OK():
		return ""
	case r.AoEError == aoe.ErrorStringPresent:
		return fmt.Sprintf("the config string is %q already: only force replaces it", report.Printable(now.Config))
	case r.AoEError == aoe.ErrorReserved:
		return fmt.Sprintf("the volume is reserved for %v: only force replaces that", now.Reserved)
	case r.MaskError == aoe.MaskErrFull:
		return fmt.Sprintf("the mask is full: the limit is %d addresses", aoe.MaskMax)
	}
	return fmt.Sprintf("refused: AoE error %d, mask error %d at entry %d", r.AoEError, r.MaskError, r.Failed)
}
