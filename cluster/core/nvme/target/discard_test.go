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
