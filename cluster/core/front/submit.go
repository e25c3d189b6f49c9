package front

import (
	"bytes"

	"clade/aoe"
	"clade/cluster/core/hostio"
	"clade/raid"
	"clade/raid/rule"
)

// Submit takes a request that did not come in a frame, for a volume or an exported snapshot. It is
// limited and fenced like any other. Each request gets exactly one Result, also if it is dropped.
//
// The protocol has to keep out requests that their host has abandoned, and hosts whose caches date
// from before a rollback. For AoE, the age of a frame and Clients do that.
func (fr *Front) Submit(id raid.VolumeID, epoch raid.Epoch, r Request) {
	v := fr.addressedVolume(id, epoch, &r)
	switch {
	case v == nil:
	case !v.attached(r.Host):
		fr.stageResult(&token{Request: r, v: v}, hostio.Excluded, nil)
	case !v.unmasked(r.Host):
		fr.refuse(v, &r, hostio.Excluded)
	case v.writers.conflicts(&r):
		fr.refuse(v, &r, hostio.Conflict)
	case !v.valid(&r):
		fr.refuse(v, &r, hostio.Invalid)
	default:
		if r.Zeros {
			r.Data = nothing[:r.Bytes]
		}
		fr.accept(v, &r)
	}
}

// addressedVolume notes the arrival of a request, and returns its volume. If the volume takes no
// requests now, it drops the request, and returns nil.
func (fr *Front) addressedVolume(id raid.VolumeID, epoch raid.Epoch, r *Request) *Volume {
	r.rxNs = fr.now
	i, found := fr.index(id)
	if !found || !fr.takesRequests(fr.vols[i], epoch) {
		fr.drop(r, &fr.Stats.DropClosed)
		return nil
	}
	v := fr.vols[i]
	v.hear(fr.now)
	if r.Op != OpWrite {
		v.heard.askedNs = fr.now
	}
	return v
}

// Withdraw drops a request that still waits for the volume's limit, and returns its data. It also
// drops a reservation command that waits for its turn.
func (fr *Front) Withdraw(id raid.VolumeID, handle uint64) (data []byte, withdrawn bool) {
	i, found := fr.index(id)
	if !found {
		return nil, false
	}
	fr.noteOrphan(fr.vols[i], handle)
	fr.vols[i].limiter.drop(fr, func(r *Request) bool {
		if r.framed() || r.Handle != handle {
			return false
		}
		data, withdrawn = r.Data, true
		return true
	})
	return data, withdrawn || fr.vols[i].reservations.withdraw(fr, handle)
}

// OpenEpoch returns the epoch in which this node admits requests to the volume, or 0.
func (v *Volume) OpenEpoch() raid.Epoch {
	if v.opened && v.Serving() {
		return v.Epoch
	}
	return 0
}

func (fr *Front) takesRequests(v *Volume, epoch raid.Epoch) bool {
	return epoch != 0 && v.OpenEpoch() == epoch && v.handoff.beganNs == 0 && fr.lease.Valid(fr.now) && !fr.InDoubt()
}

// valid reports whether the volume can execute a request. aoe.Target checks that for frames.
func (v *Volume) valid(r *Request) bool {
	size := v.Conf.SizeBytes()
	length := uint64(r.Bytes)
	switch {
	case r.Op == OpFlush:
		return length == 0
	case length == 0 || length > SubmitBytesMax || (r.Offset|length)%raid.SectorBytes != 0:
		return false
	case r.Offset > size || length > size-r.Offset:
		return false
	case r.Op == OpFind:
		return v.Conf.Thin()
	case r.Op == OpWrite:
		return v.shown.of == nil && (r.Zeros || len(r.Data) == r.Bytes)
	}
	return (r.Op == OpRead || r.Op == OpVerify) && !r.Zeros
}

// refuse fails a request because of the volume's mask, reservation or size. A strict volume first
// lets the disks confirm that these are current: see confirmed.go.
func (fr *Front) refuse(v *Volume, r *Request, status hostio.Status) {
	if v.Conf.Strict {
		fr.confirmFailure(v, r, status)
		return
	}
	fr.stageResult(&token{Request: *r, v: v}, status, nil)
}

// stagedResult is a Result that has yet to pass the serving rule.
type stagedResult struct {
	hostio.Result

	answer answer // without a frame
	rxNs   int64
}

func (fr *Front) stageResult(t *token, status hostio.Status, data [][]byte) {
	result := hostio.Result{Handle: t.Handle, Status: status}
	result.PoolFull = t.v != nil && t.v.Map != nil && t.v.Map.Blocks.Space().Full
	x := stagedResult{Result: result, answer: answer{v: t.v}, rxNs: t.rxNs}
	if t.admittedNs != 0 {
		x.answer.counted, x.answer.rxNs = t.Op, t.admittedNs
	}
	if status == hostio.Done && t.Op == OpRead {
		fr.setData(&x.Result, data, t.Bytes)
	}
	if status == hostio.Done && t.Op == OpFind {
		sectors, ok := aoe.ParseDataRange(data[0], t.Offset/raid.SectorBytes)
		if !rule.Assert(ok, "a search advances") {
			x.Status = hostio.Dropped
		}
		x.Found = hostio.Extent{From: sectors.From * raid.SectorBytes, To: sectors.To * raid.SectorBytes}
	}
	fr.tx.staged = append(fr.tx.staged, x)
}

// copiedBytesMax is the longest read whose copy costs no more than a list of its parts.
const copiedBytesMax = 16 << 10

// setData gives a result the data of a read. Only a driver with pooled memory gets borrowed data.
func (fr *Front) setData(r *hostio.Result, parts [][]byte, length int) {
	switch {
	case fr.cfg.Lend == nil:
		r.Data = bytes.Join(parts, nil)
	case length > copiedBytesMax:
		r.Borrowed = fr.tx.joinedPayload(parts)
	default:
		loan := fr.cfg.Lend(length)
		r.Data, r.Done = loan.Bytes[:0], loan.Done
		for _, part := range parts {
			r.Data = append(r.Data, part...)
		}
	}
}

// copyBorrowed copies the data of the results that outlast this turn, as they do while the lease is
// in doubt.
func (t *txQueue) copyBorrowed() {
	for i := range t.staged {
		if x := &t.staged[i]; x.Borrowed != nil {
			x.Data, x.Borrowed = bytes.Join(x.Borrowed, nil), nil
		}
	}
}

// releaseResults is the part of Turn for results. One that may not leave becomes Dropped.
func (fr *Front) releaseResults(nowNs int64, leaseValid bool) {
	for i := range fr.tx.staged {
		x := &fr.tx.staged[i]
		switch {
		case x.Status == hostio.Dropped:
		case !fr.may(&x.answer, leaseValid) || x.rxNs < fr.doubt.notBefore:
			fr.Stats.DropLease++
			x.Result = hostio.Result{Handle: x.Handle, Status: hostio.Dropped}
		case x.answer.counted != 0:
			x.answer.observe(nowNs, &fr.Latencies)
		}
		fr.tx.results = append(fr.tx.results, x.Result)
	}
	clear(fr.tx.staged)
	fr.tx.staged = fr.tx.staged[:0]
}

// Results appends the results that Turn has released since the last call.
func (fr *Front) Results(out []hostio.Result) []hostio.Result {
	out = append(out, fr.tx.results...)
	clear(fr.tx.results)
	fr.tx.results = fr.tx.results[:0]
	return out
}
