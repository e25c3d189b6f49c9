package core

import (
	"bytes"
	"math"
	"testing"

	"clade/cluster/core/nvme"
	"clade/cluster/core/wire"
)

// nvmeLoad keeps commands in flight, and retries them after path errors as Linux does.
type nvmeLoad struct {
	*nvmePath

	opcode  uint8
	sectors uint32
	stride  uint64 // sectors from one command to the next
	open    []loadCommand

	begun, sent, done int
	longestNs         int64
}

type loadCommand struct {
	id      uint16
	first   uint64
	beganNs int64
}

func (x *nvmeLoad) step(c *loadCommand) {
	answer := x.io.answers[c.id]
	x.longestNs = max(x.longestNs, x.now-c.beganNs)
	switch {
	case answer == nil:
	case answer.Status == nvme.Success:
		delete(x.io.data, c.id)
		x.done++
		x.begin(c)
	case answer.Status.PathError():
		x.send(c)
	default:
		x.t.Fatal(answer.Status)
	}
}

func (x *nvmeLoad) begin(c *loadCommand) {
	*c = loadCommand{first: uint64(x.begun) * x.stride % (nvmeLabBytes / nvme.BlockBytes), beganNs: x.now}
	x.begun++
	x.send(c)
}

func (x *nvmeLoad) send(c *loadCommand) {
	var data []byte
	if x.opcode == nvme.OpWrite {
		data = bytes.Repeat([]byte{1}, int(x.sectors)*nvme.BlockBytes)
	}
	c.id = x.io.send(nvme.NewIO(x.opcode, nvme.Range{First: c.first, Count: x.sectors}), data)
	x.sent++
}

func (x *nvmeLoad) start(p *nvmePath, depth int) {
	x.nvmePath = p
	x.open = make([]loadCommand, depth)
	for i := range x.open {
		x.begin(&x.open[i])
	}
}

// rate keeps the load up for a time, and returns the commands a second that have succeeded.
func (x *nvmeLoad) rate(ns int64) float64 {
	before := x.done
	for end := x.now + ns; x.now < end; x.pass(ms) {
		if x.admin.answers[x.event] != nil { // it may be a challenge
			x.event = x.admin.send(nvme.NewCommand(nvme.OpAsyncEvent), nil)
		}
		for i := range x.open {
			x.step(&x.open[i])
		}
	}
	return float64(x.done-before) * float64(second) / float64(ns)
}

const nvmeLabBytes = 8 << 20

// fill allocates the whole volume of nvmeLab.
func (p *nvmePath) fill() {
	for first := uint64(0); first < nvmeLabBytes/nvme.BlockBytes; first += 128 {
		p.write(first, 1, nvme.Success)
	}
}

// This test and the next compare the table in front/cost.go with what reaches the disks.
func TestALimitAllowsTheSameWorkOverBothProtocols(t *testing.T) {
	const parity = 1.5
	for _, c := range []struct {
		name        string
		opcode      uint8
		sequential  bool
		iops        uint32
		mbps        float64
		host, disks float64 // bytes a second
	}{
		{"small reads", nvme.OpRead, false, 100, 0, 100 << 12, 0},
		{"small writes", nvme.OpWrite, false, 100, 0, 100 << 12, 2 * 100 << 12},
		{"large reads", nvme.OpRead, true, 20, 0, 20 << 18, 0},
		{"large writes", nvme.OpWrite, true, 20, 0, 20 << 18, parity * (20 << 18)},
		{"large zeros", nvme.OpWriteZeroes, true, 20, 0, 20 << 18, parity * (20 << 18)},
		{"read bytes", nvme.OpRead, true, 0, 3, 3e6, 0},
		{"written bytes", nvme.OpWrite, true, 0, 3, 3e6, parity * 3e6},
		{"zeroed bytes", nvme.OpWriteZeroes, true, 0, 3, 3e6, parity * 3e6},
	} {
		for _, protocol := range []string{"AoE", "NVMe"} {
			t.Run(c.name+" over "+protocol, func(t *testing.T) {
				l, vol, s := nvmeLab(t)
				p := l.server(1).path(vol)
				p.fill()
				l.limit(vol, c.iops, c.mbps)
				frames := &pressure{station: s, depth: 32, sectors: 8, stride: 40, timeoutNs: 10 * second,
					writes: c.opcode == nvme.OpWrite, zeros: c.opcode == nvme.OpWriteZeroes, stores: true}
				commands := &nvmeLoad{opcode: c.opcode, sectors: 8, stride: 40}
				if c.sequential {
					frames.stride, commands.sectors, commands.stride = 8, 128, 128
				}
				rate, sectors := frames.rate, uint32(frames.sectors)
				if protocol == "NVMe" {
					commands.start(p, 8)
					rate, sectors = commands.rate, commands.sectors
				}
				rate(200 * ms)
				before := l.recordedBytes
				host := rate(second) * float64(sectors*nvme.BlockBytes)
				disks := float64(l.recordedBytes - before)
				if math.Abs(host-c.host) > c.host/10 || math.Abs(disks-c.disks) > c.disks/10 {
					t.Errorf("host: %.0f B/s, want %.0f; disks: %.0f, want %.0f", host, c.host, disks, c.disks)
				}
			})
		}
	}
}

func TestADiscardCostsLittleOfALimitAndOfTheDisks(t *testing.T) {
	const size = nvmeLabBytes
	l, vol, _ := nvmeLab(t)
	p := l.server(1).path(vol)
	p.fill()
	l.limit(vol, 50, 1)
	beganNs, before := l.now, l.recordedBytes
	status := p.io.await(p.io.send(nvme.NewDiscard(nvme.Range{Count: size / nvme.BlockBytes})))
	tookNs, written := l.now-beganNs, l.recordedBytes-before
	t.Logf("%d ms, and %d bytes for the disks", tookNs/ms, written)
	if status != nvme.Success || tookNs > 100*ms || written > size/16 {
		t.Errorf("the discard is too costly, or has failed: %v", status)
	}
	p.mustRead(size/nvme.BlockBytes-8, 0)
}

func TestNoCommandStarvesUnderALowLimit(t *testing.T) {
	l, vol, _ := nvmeLab(t)
	l.limit(vol, 10, 0)
	x := &nvmeLoad{opcode: nvme.OpRead, sectors: 8, stride: 40}
	x.start(l.server(1).path(vol), 127)
	if got := x.rate(30 * second); got < 9.9 || got > 10.1 || x.longestNs > 13*second {
		t.Errorf("%.1f reads a second, of which one took %d ms", got, x.longestNs/ms)
	}
}

func TestAFullPoolCausesFewResends(t *testing.T) {
	l, vol, _ := nvmeLab(t)
	p := l.server(1).path(vol)
	p.write(0, 1, nvme.Success)
	other := l.crowd(0)
	x := &nvmeLoad{opcode: nvme.OpWrite, sectors: 128, stride: 128}
	x.start(p, 127)
	x.rate(6 * second)
	before := x.sent
	progress := x.rate(5 * second)
	resent := (x.sent - before) * nvme.DataBytesMax / 5
	t.Logf("the host resends %d bytes a second", resent)
	if progress > 0 || resent > 3e6 {
		t.Fatalf("too much is resent, or the pool is not full: %.1f writes a second", progress)
	}
	p.mustRead(0, 1)
	parts := len(l.conf(vol).Pool.Parts)
	l.operate(1, wire.AdminRequest{Kind: "delete", Vol: other})
	l.until("the pool grows", func() bool { return l.server(1) != nil && len(l.conf(vol).Pool.Parts) > parts })
	freedNs := l.now
	l.limit(vol, 0, 100) // keeps the test short
	x.rate(500 * ms)
	for _, c := range x.open {
		if c.beganNs < freedNs {
			t.Fatalf("the write to sector %d still waits", c.first)
		}
	}
}
