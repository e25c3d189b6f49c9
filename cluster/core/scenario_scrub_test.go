package core

import (
	"testing"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/raid"
)

// scrubAt is what a node says of the scrubbing of the volume in slot 1.
func (b *box) scrubAt(nowNs int64) raid.ScrubStatus {
	return report.Judge(b.node.View(nowNs)).Volumes[0].Scrub
}

// Any node takes the wish to scrub a volume, and tells how it went; the next owner goes on where the former one was.
func TestAVolumeIsScrubbedThroughAnyNode(t *testing.T) {
	l := runningLab(t, 3)
	vol := l.create(1, 2, 1)
	s := l.station(1)
	s.put(1, 0, 7)
	owner := l.server(1)
	other := l.box(owner.id%3 + 1)
	if r := l.operate(other.id, wire.AdminRequest{Kind: "scrub", Vol: vol}); r.Err != "" {
		t.Fatal(r.Err)
	}
	l.until("the pass is over", func() bool { s := other.scrubAt(l.now); return s.Asked == 1 && s.Left == 0 })
	was := owner.scrubAt(l.now)
	if was.Total == 0 || was.Bad+was.Odd+was.Lost > 0 {
		t.Errorf("%+v", was)
	}
	l.moveTo(vol, 1, other.id)
	if now := other.scrubAt(l.now); now != was {
		t.Errorf("the next owner goes on with %+v, not %+v", now, was)
	}
	if r := l.operate(owner.id, wire.AdminRequest{Kind: "scrub", Vol: 99}); r.Err == "" {
		t.Error("a volume that does not exist is scrubbed")
	}
}
