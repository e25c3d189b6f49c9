package bench

import (
	"context"
	"math/rand/v2"
	"time"

	"clade/aoe/initiator"
)

// Device is a volume behind another transport than AoE. Its methods are called concurrently.
type Device interface {
	Bytes() uint64
	Read(ctx context.Context, offset uint64, b []byte) error
	Write(ctx context.Context, offset uint64, b []byte) error
}

// deviceCalls runs each operation on Config.Devices in a goroutine. Only the engine changes an Op.
type deviceCalls struct {
	pending int
	ended   chan deviceResult
	timer   *time.Timer
}

type deviceResult struct {
	op     *initiator.Op
	doneNs int64
	err    error
}

func (e *engine) openDevices() {
	c := &e.cfg
	inFlight := len(c.Devices)*max(c.Depth, placesAtOnce) + c.TotalDepth
	e.calls = &deviceCalls{ended: make(chan deviceResult, inFlight), timer: time.NewTimer(0)}
	e.volumeBytes = c.Devices[0].Bytes()
	for i, v := range c.volumes() {
		e.sessions = append(e.sessions, &session{volume: v, device: c.Devices[i], rng: rand.NewPCG(c.Seed, uint64(i))})
		e.volumeBytes = min(e.volumeBytes, c.Devices[i].Bytes())
	}
}

func (e *engine) submitToDevice(d Device, now int64, op *initiator.Op) {
	op.SubmitNs = now
	op.DoneNs = 0
	e.calls.pending++
	do := d.Read
	if op.Kind == initiator.OpWrite {
		do = d.Write
	}
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Duration(e.cfg.TimeoutNs))
		defer cancel()
		err := do(ctx, op.LBA*initiator.SectorBytes, op.Data)
		e.calls.ended <- deviceResult{op, e.clock(), err}
	}()
}

// stepDevices waits for one operation to end, at most until a time.
func (e *engine) stepDevices(untilNs int64) {
	e.calls.timer.Reset(time.Duration(min(untilNs-e.clock(), secondNs)))
	select {
	case r := <-e.calls.ended:
		e.calls.pending--
		r.op.DoneNs = r.doneNs
		r.op.Err = r.err
		e.ended(e.clock(), r.op)
	case <-e.calls.timer.C:
	}
}
