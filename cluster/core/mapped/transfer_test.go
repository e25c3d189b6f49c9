package mapped

import (
	"bytes"
	"slices"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
	"clade/raid/blockmap/transfer"
)

var (
	firstBlock = []wire.Span{{Bytes: raid.BlockBytes}}
	incoming   = transfer.Header{ID: [16]byte{5}, Name: "received", Size: volumeBytes}
)

func streamOf(s blockmap.Snapshot) transfer.Header {
	return transfer.Header{ID: s.ID, Name: s.Name, Size: s.Size}
}

func (v *served) tryStep(t wire.TransferRequest) (*wire.TransferReply, error) {
	reply, err := v.ask(request{Op: wire.SnapshotTransfer, Transfer: &t})
	if err != nil {
		return nil, err
	}
	return reply.Transfer, nil
}

func (v *served) step(t wire.TransferRequest) *wire.TransferReply {
	v.t.Helper()
	return v.must(request{Op: wire.SnapshotTransfer, Transfer: &t}).Transfer
}

// beginReceive begins a full copy, and returns a step that fills its first block with 7.
func (v *served) beginReceive() wire.TransferRequest {
	v.t.Helper()
	gen := v.step(wire.TransferRequest{Step: wire.StepBegin, Stream: incoming}).Gen
	return wire.TransferRequest{Step: wire.StepWrite, Stream: incoming, Gen: gen, Spans: firstBlock,
		Data: bytes.Repeat([]byte{7}, raid.BlockBytes)}
}

func TestAReceiveOverwritesNoData(t *testing.T) {
	attach := func(v *served) { v.Conf.Access.Hosts = membership.Hosts{{Name: "k8s", NVMeIndex: 1}} }
	withBase := func(v *served) { v.write(0, 1, 1); v.snapshot("a") }
	for name, c := range map[string]struct {
		before  []func(*served)
		edit    func(*wire.TransferRequest)
		refusal string
		begins  bool
	}{
		"empty volume":         {begins: true},
		"empty, but open":      {before: []func(*served){openByHost}, refusal: "close it on these hosts"},
		"empty, and attached":  {before: []func(*served){attach}, begins: true},
		"written":              {before: []func(*served){func(v *served) { v.write(0, 1, 1) }}, refusal: "has data"},
		"increment":            {before: []func(*served){withBase}, begins: true},
		"increment, attached":  {before: []func(*served){withBase, attach}, refusal: "detach"},
		"increment, then open": {before: []func(*served){withBase, openByHost}, refusal: "db1"},
		"larger stream":        {edit: func(q *wire.TransferRequest) { q.Stream.Size *= 2 }},
		"bad header":           {edit: func(q *wire.TransferRequest) { q.Stream.Size++ }, refusal: "invalid transfer"},
		"unknown step":         {edit: func(q *wire.TransferRequest) { q.Step = 99 }, refusal: "invalid transfer"},
		"too much data": {edit: func(q *wire.TransferRequest) { q.NeedBytes = volumeBytes },
			refusal: "needs 5 MiB"},
		"pool can grow enough": {before: []func(*served){func(v *served) { v.Map.SetSpare(volumeBytes) }},
			edit: func(q *wire.TransferRequest) { q.NeedBytes = volumeBytes }, begins: true},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolume(t)
			for _, do := range c.before {
				do(v)
			}
			q := wire.TransferRequest{Step: wire.StepBegin, Stream: incoming}
			for _, s := range v.stored() {
				q.Stream.Base = s.ID
			}
			if c.edit != nil {
				c.edit(&q)
			}
			_, err := v.tryStep(q)
			expectError(t, err, c.refusal)
			expect(t, "closed to hosts", v.read(0).Kind == blockmap.DoneIncomplete, c.begins)
		})
	}
}

func TestAReceiveResumesAndEndsOnce(t *testing.T) {
	for _, asClone := range []bool{false, true} {
		v := newVolume(t)
		q := v.beginReceive()
		q.Clone = asClone
		q.Spans = []wire.Span{{Offset: raid.BlockBytes, Bytes: raid.BlockBytes, Zeros: true}, firstBlock[0]}
		v.step(q)
		q.Step, q.Stream.From = wire.StepNote, raid.BlockBytes
		v.step(q)
		v.restart()
		expect(t, "resumes at", v.must(request{Op: wire.SnapshotList}).Receiving.AtBytes, raid.BlockBytes)
		expect(t, "generation after a restart", v.beginReceive().Gen, q.Gen)

		q.Step, q.Stream = wire.StepEnd, incoming
		v.step(q)
		v.step(q)
		v.expectBlock(0, 7)
		v.expectBlock(1, 0)
		list := v.must(request{Op: wire.SnapshotList})
		expect(t, "has a snapshot", len(list.Snapshots) == 1, !asClone)
		expect(t, "names its source", list.ClonedFrom != "", asClone)

		q.Step = wire.StepBegin
		again := v.step(q)
		expect(t, "a repetition finds the copy", again.Has, true)
		expect(t, "and an unchanged snapshot", again.Same, !asClone)
		v.write(0, 1, 8)
		expect(t, "unchanged after a write", v.step(q).Same, false)
		v.expectBlock(0, 8)
	}
}

func TestAnAbortDiscardsOnlyTheCopyThatIsNamed(t *testing.T) {
	v := newVolume(t)
	expect(t, "discarded without a copy", v.must(request{Op: wire.SnapshotAbort}).Discarded, false)
	write := v.beginReceive()
	expect(t, "discarded for another id", v.must(request{Op: wire.SnapshotAbort, ID: "06"}).Discarded, false)
	v.step(write)

	id := v.must(request{Op: wire.SnapshotList}).Receiving.ID
	expect(t, "discarded", v.must(request{Op: wire.SnapshotAbort, ID: id}).Discarded, true)
	_, err := v.tryStep(write)
	expectError(t, err, "was aborted")
	v.beginReceive()
	_, err = v.tryStep(write)
	expectError(t, err, "was aborted")
	expect(t, "discarded without an id", v.must(request{Op: wire.SnapshotAbort}).Discarded, true)
}

func TestMalformedPiecesAreRefused(t *testing.T) {
	const sector = raid.SectorBytes
	zeros := func(offset, bytes uint64) wire.Span { return wire.Span{Offset: offset, Bytes: bytes, Zeros: true} }
	v := newVolume(t)
	write := v.beginReceive()
	for name, spans := range map[string][]wire.Span{
		"no spans":           nil,
		"an empty span":      {zeros(0, sector), zeros(sector, 0)},
		"after the volume":   {zeros(volumeBytes+sector, sector)},
		"across its end":     {zeros(volumeBytes-sector, 2*sector)},
		"not whole sectors":  {zeros(1, sector)},
		"too many bytes":     {zeros(0, wire.PieceBytesMax), zeros(wire.PieceBytesMax, sector)},
		"too many spans":     slices.Repeat([]wire.Span{zeros(0, sector)}, wire.PieceSpansMax+1),
		"data that it lacks": firstBlock,
	} {
		write.Spans, write.Data = spans, nil
		_, err := v.tryStep(write)
		t.Run(name, func(t *testing.T) { expectError(t, err, "invalid transfer") })
	}
}

// A sender that took a dropped write for a success would complete a copy with a hole.
func TestAPieceThatFindsNoSpaceIsRepeatedAndThenFails(t *testing.T) {
	v := newVolume(t)
	write := v.beginReceive()
	write.Spans, write.Data = []wire.Span{{Bytes: wire.PieceBytesMax}}, bytes.Repeat([]byte{7}, wire.PieceBytesMax)
	for !v.step(write).Again {
		write.Spans[0].Offset += wire.PieceBytesMax
	}
	v.skip(spaceWaitNs)
	expect(t, "repeated while the pool may grow", v.step(write).Again, true)
	v.Map.Cramped(true)
	_, err := v.tryStep(write)
	expectError(t, err, "add disks")
}

func TestASendCoversWhatHasChanged(t *testing.T) {
	v := newVolumeWithA(t)
	v.write(9, 1, 3)
	v.snapshot("b")
	v.write(9, 1, 4)
	a, b := v.stored()[0], v.stored()[1]
	tenth := wire.Span{Offset: 9 * raid.BlockBytes, Bytes: raid.BlockBytes}
	changes := func(stream transfer.Header) *wire.TransferReply {
		return v.step(wire.TransferRequest{Step: wire.StepChanges, Stream: stream})
	}
	if full := changes(streamOf(a)); !slices.Equal(full.Spans, firstBlock) || !full.Exact {
		t.Errorf("a full stream: %+v", full)
	}
	stream := streamOf(b)
	stream.Base, stream.From = a.ID, raid.BlockBytes
	if rest := changes(stream); !slices.Equal(rest.Spans, []wire.Span{tenth}) || rest.Exact {
		t.Errorf("the rest of an increment: %+v", rest)
	}
	read := wire.TransferRequest{Step: wire.StepRead, Stream: stream, Spans: []wire.Span{tenth}}
	expect(t, "data", v.step(read).Data[0], 3)
	read.Stream = streamOf(a)
	expect(t, "bytes sent for zeros", len(v.step(read).Data), 0)

	v.must(request{Op: wire.SnapshotDelete, Name: "a"})
	for _, q := range []wire.TransferRequest{read, {Step: wire.StepChanges, Stream: stream},
		{Step: wire.StepChanges, Stream: streamOf(a)}} {
		_, err := v.tryStep(q)
		expectError(t, err, "deleted while it was being sent")
	}
}

func TestATransferWaitsForAHandoff(t *testing.T) {
	v := newVolume(t)
	write := v.beginReceive()
	v.handingOff = true
	_, err := v.tryStep(write)
	expect(t, "error", err, errNoAnswer)
}

func TestWhenAReceiveMayBeginAgain(t *testing.T) {
	attach := func(v *served) { v.Conf.Access.Hosts = membership.Hosts{{Name: "k8s", NVMeIndex: 1}} }
	for name, c := range map[string]struct {
		use     func(*served)
		edit    func(*wire.TransferRequest)
		refusal string
	}{
		"a host has opened it":          {openByHost, func(*wire.TransferRequest) {}, "db1"},
		"the sender has just closed it": {openByHost, func(q *wire.TransferRequest) { q.NeedBytes = 1 }, ""},
		"another sender has": {openByHost, func(q *wire.TransferRequest) { q.NeedBytes, q.Stream.ID[0] = 1, 6 },
			"db1"},
		"attached over NVMe": {attach, func(*wire.TransferRequest) {}, ""},
		"too much data, but a deletion runs": {func(v *served) {
			v.must(request{Op: wire.SnapshotAbort})
			v.throttle()
			v.beginReceive()
			v.must(request{Op: wire.SnapshotAbort})
		}, func(q *wire.TransferRequest) { q.NeedBytes = volumeBytes }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			v := newVolume(t)
			v.step(v.beginReceive())
			c.use(v)
			q := wire.TransferRequest{Step: wire.StepBegin, Stream: incoming}
			c.edit(&q)
			_, err := v.tryStep(q)
			expectError(t, err, c.refusal)
		})
	}
}

func TestAStreamThatHasArrivedNeedsNoSpaceOrGrowth(t *testing.T) {
	v := newVolumeWithA(t)
	v.snapshot("unchanged")
	q := wire.TransferRequest{Step: wire.StepBegin, Stream: streamOf(v.stored()[0]), NeedBytes: 2 * volumeBytes}
	q.Stream.Size *= 2
	if reply := v.step(q); !reply.Has || reply.Small || reply.Same {
		t.Errorf("%+v", reply)
	}
	q.Clone = true // its contents have changed since
	_, err := v.tryStep(q)
	expectError(t, err, "has data")
}

func TestACopyAsAVolumeIsNotTakenForAnother(t *testing.T) {
	v := newVolume(t)
	q := wire.TransferRequest{Step: wire.StepBegin, Stream: incoming, Clone: true}
	reply := v.step(q)
	expect(t, "it has arrived before it has begun", reply.Has, false)
	q.Step, q.Gen = 99, reply.Gen
	_, err := v.tryStep(q)
	expectError(t, err, "invalid transfer")
	q.Step = wire.StepEnd
	v.step(q)
	q.Step, q.Clone = wire.StepBegin, false
	expect(t, "it has arrived as a snapshot", v.step(q).Has, false)
}

func TestWhichStepsNeedAValidHeader(t *testing.T) {
	v := newVolume(t)
	write := v.beginReceive()
	write.Stream.Name = ""
	v.step(write)
	for name, q := range map[string]wire.TransferRequest{
		"an end without a name": {Step: wire.StepEnd, Stream: write.Stream, Gen: write.Gen},
		"a read without an id":  {Step: wire.StepRead, Spans: firstBlock},
	} {
		_, err := v.tryStep(q)
		t.Run(name, func(t *testing.T) { expectError(t, err, "invalid transfer") })
	}
}

func TestAnIncrementMayBuildOnTheSnapshotOfABackup(t *testing.T) {
	v := newVolume(t)
	v.takeBackup()
	v.startReceive()
}

func TestOnlyAThinVolumeOfItsOwnNamesItsDataExactly(t *testing.T) {
	clone := newVolumeWithA(t).clone("a")
	clone.snapshot("b")
	reply := clone.step(wire.TransferRequest{Step: wire.StepChanges, Stream: streamOf(clone.stored()[0])})
	expect(t, "a clone", reply.Exact, false)
	thick := newRig(t).create(false)
	thick.growPool(1)
	thick.snapshot("a")
	reply = thick.step(wire.TransferRequest{Step: wire.StepChanges, Stream: streamOf(thick.stored()[0])})
	expect(t, "a thick volume", reply.Exact, false)
}

func TestAPieceHasAllItsSpans(t *testing.T) {
	v := newVolume(t)
	v.write(0, 1, 1)
	v.write(2, 1, 2)
	v.snapshot("a")
	read := wire.TransferRequest{Step: wire.StepRead, Stream: streamOf(v.stored()[0]),
		Spans: []wire.Span{firstBlock[0], {Offset: raid.BlockBytes, Bytes: 2 * raid.BlockBytes}}}
	data := v.step(read).Data
	expect(t, "its blocks", [3]byte{data[0], data[raid.BlockBytes], data[2*raid.BlockBytes]}, [3]byte{1, 0, 2})

	v.backupsLag = true
	_, _ = v.ask(request{Op: wire.SnapshotRollback, Name: "a"})
	_, err := v.tryStep(read)
	expect(t, "during a rollback", err, errNoAnswer)
}

func TestAReceiveWaitsAMomentForSpace(t *testing.T) {
	v := newVolume(t)
	write := v.beginReceive()
	write.Spans, write.Data = []wire.Span{{Bytes: transferIOBytes}}, bytes.Repeat([]byte{7}, transferIOBytes)
	v.Map.Cramped(true)
	for !v.step(write).Again {
		write.Spans[0].Offset += transferIOBytes
	}
	v.run(spaceWaitNs / 2)
	expect(t, "repeated at first", v.step(write).Again, true)
	v.skip(spaceWaitNs)
	write.Spans[0].Offset = 0
	expect(t, "an overwrite later", v.step(write).Again, false)
}

func TestAFailedWriteOfAReceiveSaysWhoseItWas(t *testing.T) {
	v := newVolume(t)
	write := v.beginReceive()
	v.step(write)
	other := write
	other.Stream.ID[0]++
	_, err := v.tryStep(other)
	expectError(t, err, "was aborted")
	v.restart()
	v.unreadable = []byte{}
	_, err = v.tryStep(write)
	expectError(t, err, "are lost")
	v.restart()
	_, err = v.tryStep(write)
	expectError(t, err, "are lost")
}
