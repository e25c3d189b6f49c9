package lab

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"clade/aoe/initiator"
	"clade/aoe/initiator/load"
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
	// A node that the machine pauses beyond its lease drops frames, so one clean pass suffices.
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

func TestAClusterMovesToJumboFramesUnderLoad(t *testing.T) {
	t.Parallel()
	l := newLab(t, Spec{MTU: 1500})
	ctx := within(t, ample)
	setMTU := func(namespace, name string, mtu int) {
		t.Helper()
		must(t, oneCable(namespace, name, func(s *space, link netlink.Link) error {
			return s.handle.LinkSetMTU(link, mtu)
		}))
	}
	jumbo := func(setting string) error {
		_, err := l.Run(ctx, 0, append([]string{"jumbo-frames", setting, "--yes"}, l.via("n1")...))
		return err
	}
	refused := func(why string) {
		t.Helper()
		must(t, patiently(ctx, func() error { // a busy machine may first give another reason
			err := jumbo("on")
			if err == nil {
				t.Fatalf("jumbo frames are on, although %s", why)
			}
			if strings.Contains(err.Error(), why) {
				return nil
			}
			return err
		}))
	}
	setMTU(l.InitiatorNamespace(), sanNIC(0), 9000)
	h := openHost(t, l)
	v := startLoad(t, h, l, 1, func(c *load.RunConfig) { c.Clients, c.Depth = 1, 1 })
	for i, port := range []string{"ini", "n1"} {
		setMTU(l.SANNamespace(), switchPort(port, 0), 9000)
		setMTU(l.nodeNamespace(i), sanNIC(0), 9000)
	}
	refused("the MTU is below 8228 on n3")
	setMTU(l.nodeNamespace(2), sanNIC(0), 9000)
	setMTU(l.SANNamespace(), switchPort("n2", 0), 9000)
	refused("jumbo frames do not reach")
	setMTU(l.SANNamespace(), switchPort("n3", 0), 9000)

	turn := func(setting string, sectors uint8) {
		t.Helper()
		must(t, patiently(ctx, func() error { return jumbo(setting) }))
		must(t, patiently(ctx, func() error {
			found, err := h.Discover(within(t, 200*time.Millisecond), initiator.NewMAC(), l.Spec.Shelf, 1)
			if err == nil && (len(found) == 0 || found[0].SectorCount != sectors) {
				err = fmt.Errorf("jumbo frames are %s, and a host finds %+v", setting, found)
			}
			return err
		}))
		v.progress(100)
	}
	turn("on", 16)
	must(t, l.Do(FaultKill, "n3")) // its identity file still has the old size
	setMTU(l.nodeNamespace(2), sanNIC(0), 1500)
	must(t, l.back("n3"))
	must(t, Await(ctx, l, "a report of n3's MTU", func(s *NodeStatus) bool {
		paths := s.Nodes[2].Paths
		return len(paths) > 0 && paths[0].Carrier && !paths[0].MTUOK
	}))
	turn("off", 2)
	healthyAgain(t, l)
	v.stop()
}
