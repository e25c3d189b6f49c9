package target_test

import (
	"bytes"
	"testing"

	"clade/cluster/core/hostio"
	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
)

func TestOnlyTheOwnerIsAccessible(t *testing.T) {
	w, a := granted(t)
	b := w.connect(web1, 1, 0)
	same(t, a.ana(), nvme.Optimized)
	same(t, w.connect(web1, 0, 1).ana(), nvme.NonOptimized)
	b.io.expect(b.sendRead(), nvme.PathInaccessible)
	w.Move(1)
	same(t, a.ana(), nvme.Inaccessible)
	same(t, a.renew(), nvme.NoticeANA)
	same(t, b.renew(), nvme.NoticeANA)
	same(t, b.io.expect(b.sendRead(), nil)[0], 1)
	w.Nodes[1].SetLease(w.NowNs, false)
	b.io.expect(b.sendRead(), nvme.PathInaccessible)
}

func TestAWriteThatHasWaitedNeedsANewProof(t *testing.T) {
	w, p := granted(t)
	p.io.delayed = true
	id := p.sendWrite(2)
	w.Nodes[0].Receive(w.NowNs, p.io.id, w.NowNs-101*ms, p.io.network[0])
	w.expectVersion(1)
	same(t, p.complete(id), nvme.Success)
	w.expectVersion(2)
}

func TestAnOverdueWriteIsWithdrawn(t *testing.T) {
	w, p := granted(t)
	w.Nodes[0].Limited = true
	p.io.expect(p.sendWrite(2), nvme.InternalPathError)
	w.Nodes[0].Limited = false
	w.expectVersion(1)
}

func TestOnlyPathErrorsAreDelayed(t *testing.T) {
	for status, want := range map[hostio.Status]nvme.Status{
		hostio.Dropped:    nvme.InternalPathError,
		hostio.Excluded:   nvme.AccessDenied,
		hostio.Invalid:    nvme.OutOfRange,
		hostio.Unreadable: nvme.ReadError,
		hostio.Incomplete: nvme.ReadError,
		hostio.NoSpace:    nvme.CapacityExceeded,
	} {
		w, p := granted(t)
		n := w.Nodes[0]
		began := w.NowNs
		id := p.sendWrite(2)
		n.Complete(w.NowNs, hostio.Result{Handle: n.Waiting[0].Handle, Status: status})
		p.io.expect(id, want)
		same(t, w.NowNs-began >= 100*ms, want.PathError())
	}
}

func TestOnlyOneWriteProbesAFullPool(t *testing.T) {
	w, p := granted(t)
	n := w.Nodes[0]
	for range 10 {
		p.sendWrite(2)
		n.Complete(w.NowNs, hostio.Result{Handle: n.Waiting[0].Handle, Status: hostio.Dropped, PoolFull: true})
		n.Waiting = nil
	}
	w.run(second)
	same(t, len(p.io.answers), 1)
	p.io.expect(p.sendWrite(2), nil)
	same(t, len(p.io.answers), 10)
}

func TestInvalidCommandsChangeNothing(t *testing.T) {
	w, p := granted(t)
	for _, c := range []struct {
		opcode uint8
		blocks nvme.Range
		bytes  int
		want   nvme.Status
	}{
		{nvme.OpWrite, nvme.Range{First: 1 << 55, Count: 1}, 512, nvme.OutOfRange}, // 0 as a byte offset
		{nvme.OpWrite, nvme.Range{Count: 2}, 512, nvme.InvalidDataLength},
		{nvme.OpWriteZeroes, nvme.Range{Count: 129}, 0, nvme.InvalidField},
		{nvme.OpDataset, nvme.Range{First: 1, Count: 1}, 16, nvme.InvalidField}, // half of two ranges
		{0x05, firstSector, 512, nvme.InvalidOpcode},
	} {
		p.io.expect(p.io.send(nvme.NewIO(c.opcode, c.blocks), make([]byte, c.bytes)), c.want)
	}
	p.io.expect(p.io.send(nvme.NewDiscard(nvme.Range{Count: volumeBytes/512 + 1})), nvme.OutOfRange)
	hint, data := nvme.NewDiscard(firstSector)
	hint[44] = 0
	p.io.expect(p.io.send(hint, data), nil)
	w.expectVersion(1)
}

func TestTheQueueDepthIsEnforced(t *testing.T) {
	w, p := granted(t)
	for range nvme.QueueDepth {
		p.sendRead()
	}
	same(t, len(w.Nodes[0].Waiting), nvme.QueueDepth)
	p.io.expect(p.sendRead(), errClosed)
	same(t, p.io.fault.Code, nvme.FaultSequence)
}

func TestADiscardZeroesOnlyTheDataInItsRange(t *testing.T) {
	w, p := granted(t)
	copy(w.Data, bytes.Repeat([]byte{7}, volumeBytes))
	clear(w.Data[200<<10 : 900<<10])
	want := bytes.Clone(w.Data)
	clear(want[512 : volumeBytes-512])
	written := 0
	w.OnWrite = func(r target.Request) {
		same(t, r.Zeros && !r.Allocate && r.Bytes <= nvme.DataBytesMax, true)
		written += r.Bytes
	}
	p.io.expect(p.io.send(nvme.NewDiscard(nvme.Range{First: 1, Count: volumeBytes/512 - 2})), nil)
	same(t, bytes.Equal(w.Data, want), true)
	same(t, written < volumeBytes/2, true)
}

func TestNoWriteOvertakesADiscard(t *testing.T) {
	w, p := granted(t)
	other := w.connect(web2, 0, 0)
	other.write(2)
	p.io.send(nvme.NewDiscard(firstSector))
	same(t, w.Nodes[0].Discarding(1, 512, 512), false)
	other.write(3)
	w.expectVersion(3)
}

func TestADiscardEndsWithItsGrant(t *testing.T) {
	w, p := granted(t)
	id := p.io.send(nvme.NewDiscard(firstSector))
	w.Nodes[0].ClockJumped()
	same(t, w.Nodes[0].Discarding(1, 0, 512), false)
	p.io.expect(id, nvme.InternalPathError)
	w.expectVersion(1)
}

func TestWhatEachCommandDoesToTheData(t *testing.T) {
	const most = nvme.DataBytesMax / nvme.BlockBytes
	write := nvme.NewIO(nvme.OpWrite, nvme.Range{Count: most})
	twos := bytes.Repeat([]byte{2}, nvme.DataBytesMax)
	for name, c := range map[string]struct {
		command nvme.Command
		data    []byte
		status  error
		version byte
	}{
		"the longest write":            {write, twos, nil, 2},
		"a write to another namespace": {changed(write, namespaceAt, 2), twos, nvme.InvalidNamespace, 1},
		"Write Zeroes":                 {nvme.NewIO(nvme.OpWriteZeroes, firstSector), nil, nil, 0},
		"Flush":                        {nvme.NewIO(nvme.OpFlush, firstSector), nil, nil, 1},
	} {
		t.Run(name, func(t *testing.T) {
			w, p := granted(t)
			p.io.expect(p.io.send(c.command, c.data), c.status)
			w.expectVersion(c.version)
		})
	}
}
