package bench

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"clade/aoe"
	"clade/aoe/initiator"
)

// Device is a volume behind another transport than AoE. Its methods are called concurrently.
type Device interface {
	Bytes() uint64
	Read(ctx context.Context, offset uint64, b []byte) error
	Write(ctx context.Context, offset uint64, b []byte) error
}

// deviceCalls runs each operation on a Device in a goroutine. Only the engine changes an Op.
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

// RunOn is Run with a Device for each volume, instead of Config.Ports and Config.MACs.
func RunOn(c Config, devices ...Device) (*Result, error) {
	c.MACs = []aoe.MAC{{}} // one initiator
	c = c.withDefaults()
	if err := c.Validate(); err != nil {
		return nil, err
	}
	if len(devices) != len(c.volumes()) {
		return nil, fmt.Errorf("bench: %d devices for %d volumes", len(devices), len(c.volumes()))
	}
	e := &engine{cfg: c, clock: newClock()}
	inFlight := len(devices)*max(c.Depth, placesAtOnce) + c.TotalDepth
	e.calls = &deviceCalls{ended: make(chan deviceResult, inFlight), timer: time.NewTimer(0)}
	e.volumeBytes = devices[0].Bytes()
	for i, v := range c.volumes() {
		e.sessions = append(e.sessions, &session{volume: v, device: devices[i], rng: rand.NewPCG(c.Seed, uint64(i))})
		e.volumeBytes = min(e.volumeBytes, devices[i].Bytes())
	}
	return e.measure()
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
