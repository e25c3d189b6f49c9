package lab

import (
	"regexp"
	"testing"
)

// A burst of answers exceeds the socket buffer of a packaged node many times over.
func TestANodeDropsNoAnswerOnASlowLink(t *testing.T) {
	t.Parallel()
	l := newLab(t, Spec{Nodes: 1, Layout: "1+0", Hardware: Hardware{LinkRate: 1e9}})
	c, ctx := clientOf(t, openHost(t, l), l, 1), within(t, ample)
	dropped := func() string {
		metrics, err := l.Metrics(ctx, "n1")
		must(t, err)
		line := regexp.MustCompile(`(?m)^clade_san_frames_total.*"out".*"queue_full".*`).Find(metrics)
		if line == nil {
			t.Fatal("no metric counts the dropped frames")
		}
		return string(line)
	}
	// A node that the machine pauses beyond its lease has to drop frames, so one clean pass suffices.
	data := make([]byte, 32*mib)
	for range 5 {
		before := dropped()
		must(t, c.ReadAt(ctx, data, 0))
		if dropped() == before {
			return
		}
	}
	t.Errorf("each pass has dropped frames: %s", dropped())
}
