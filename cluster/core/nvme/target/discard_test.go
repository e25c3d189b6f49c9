package target_test

import (
	"bytes"
	"math"
	"testing"

	"clade/cluster/core/hostio"
	"clade/cluster/core/nvme"
)

// Linux 5.10 ignores the limits in Identify, and also the errors of discards.
func TestADiscardMayHaveTheMostRanges(t *testing.T) {
	w, p := granted(t)
	copy(w.Data, bytes.Repeat([]byte{7}, volumeBytes))
	want := bytes.Clone(w.Data)
	var ranges []nvme.Range
	for i := range uint32(256) {
		r := nvme.Range{First: uint64(255-i) * 8, Count: i % 4}
		ranges = append(ranges, r)
		clear(want[r.First*512:][:r.Count*512])
	}
	beyond := nvme.Range{First: volumeBytes / 512, Count: 1}
	p.io.expect(p.io.send(nvme.NewDiscard(beyond, nvme.Range{Count: 8})), nvme.OutOfRange)
	id := p.io.send(nvme.NewDiscard(ranges...))
	same(t, w.Nodes[0].Discarding(1, 0, 512), true)
	same(t, w.Nodes[0].Discarding(1, 4*512, 512), false)
	p.io.expect(id, nil)
	same(t, bytes.Equal(w.Data, want), true)
}

func TestTheLongestDiscardResumesUnlessItsRangeMayHaveChanged(t *testing.T) {
	const half = 1 << 40
	longest := nvme.Range{Count: math.MaxUint32}
	for _, change := range []string{"", "write", "epoch"} {
		w, p := granted(t)
		n := w.Nodes[0]
		n.Limited = true
		v := w.Volume
		v.Bytes, v.Owner, v.Epoch = 2*half, true, w.Epoch
		n.SetVolume(w.NowNs, v)
		id := p.io.send(nvme.NewDiscard(longest))
		empty := hostio.Extent{From: half, To: half}
		n.Complete(w.NowNs, hostio.Result{Handle: n.Waiting[0].Handle, Status: hostio.Done, Found: empty})
		p.io.expect(id, nvme.InternalPathError)
		want := uint64(0)
		switch change {
		case "write":
			same(t, n.Discarding(1, 0, 512), false)
		case "epoch":
			v.Epoch++
			n.SetVolume(w.NowNs, v)
		default:
			want = half
		}
		n.Waiting = nil
		p.io.send(nvme.NewDiscard(longest))
		for range 5 {
			w.tick()
			p.renew()
		}
		same(t, n.Waiting[0].Offset, want)
	}
}

// hugeVolume tells the owner of a volume of 2 TiB. Its requests wait for answerLast.
func (w *world) hugeVolume() {
	v := w.Volume
	v.Bytes, v.Owner, v.Epoch = 2<<40, true, w.Epoch
	w.Nodes[0].SetVolume(w.NowNs, v)
	w.Nodes[0].Limited = true
}

func TestOnlyAPromptRetryOfAnUncontendedDiscardResumes(t *testing.T) {
	const start, half = 4096, 1 << 40
	discard, ranges := nvme.NewDiscard(nvme.Range{First: start / 512, Count: math.MaxUint32 - start/512})
	writeAt := func(p *path, offset uint64) {
		p.io.send(nvme.NewIO(nvme.OpWrite, nvme.Range{First: offset / 512, Count: 1}), make([]byte, 512))
	}
	for name, c := range map[string]struct {
		before  func(*world, *path)
		pauseNs int64
		host    int
		want    uint64
	}{
		"an open write in the range":  {before: func(_ *world, p *path) { writeAt(p, start) }, want: start},
		"an open write outside of it": {before: func(_ *world, p *path) { writeAt(p, 0) }, want: half},
		"a dropped write in the range": {before: func(w *world, p *path) {
			writeAt(p, start)
			w.answerLast(hostio.Result{Status: hostio.Dropped})
		}, want: half},
		"a late retry":           {pauseNs: 6 * second, want: start},
		"another host's discard": {host: 1, want: start},
	} {
		t.Run(name, func(t *testing.T) {
			w, p := granted(t)
			retrying := []*path{p, w.connect(web2, 0, 0)}[c.host]
			w.hugeVolume()
			if c.before != nil {
				c.before(w, p)
			}
			id := p.io.send(discard, ranges)
			w.answerLast(hostio.Result{Status: hostio.Done, Found: hostio.Extent{From: half, To: half}})
			w.answerLast(hostio.Result{Status: hostio.Dropped})
			p.io.expect(id, nvme.InternalPathError)
			w.run(c.pauseNs)
			w.Nodes[0].Waiting = nil
			retrying.io.send(discard, ranges)
			for range 5 {
				w.tick()
				retrying.renew()
			}
			same(t, w.Nodes[0].Waiting[0].Offset, c.want)
		})
	}
}

func TestALongDiscardSubmitsAWindowOfSteps(t *testing.T) {
	w, p := granted(t)
	w.hugeVolume()
	p.io.send(nvme.NewDiscard(nvme.Range{Count: 1 << 16}))
	w.answerLast(hostio.Result{Status: hostio.Done, Found: hostio.Extent{To: 1 << 30}})
	same(t, len(w.Nodes[0].Waiting), 32)
}

func TestADiscardWhoseOffsetWrapsAroundErasesNothing(t *testing.T) {
	w, p := granted(t)
	p.io.expect(p.io.send(nvme.NewDiscard(nvme.Range{First: 1 << 55, Count: 1})), nvme.OutOfRange)
	w.expectVersion(1)
}

func TestOverlappingDiscardsTakeTurns(t *testing.T) {
	w, p := granted(t)
	first, overlapping := p.io.send(nvme.NewDiscard(firstSector)), p.io.send(nvme.NewDiscard(firstSector))
	same(t, w.Nodes[0].Discarding(w.Volume.ID+1, 0, 512), false) // a volume without NVMe hosts
	p.io.expect(first, nil)
	p.io.expect(overlapping, nvme.InternalPathError)
}

func TestAThickVolumeRefusesDiscards(t *testing.T) {
	w, p := granted(t)
	w.Volume.Thin = false
	w.Publish()
	p.io.expect(p.io.send(nvme.NewDiscard(firstSector)), nvme.InvalidOpcode)
	w.expectVersion(1)
}
