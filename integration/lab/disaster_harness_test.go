package lab

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"

	"clade/aoe/initiator"
	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/membership"
)

// site is a lab with one side of a replicated volume.
type site struct {
	operator
	host *Host
	slot uint8
}

func newSite(t testing.TB, l *Lab, slot uint8) *site {
	return &site{operator{t, l, "n1"}, openHost(t, l), slot}
}

// pairedSites returns two connected and paired labs. The first has a volume in slot 1, and the
// second will get its replica in slot 20.
func pairedSites(t testing.TB, spec Spec) (prod, dr *site) {
	prod = newSite(t, newLab(t, spec), 1)
	spec.Shelf, spec.Slots, spec.Connect = 9, -1, prod.l.Spec.Name
	dr = newSite(t, newLab(t, spec), 20)
	dr.run("%s --name prod", strings.TrimPrefix(prod.run("peer invite --name dr"), "clade "))
	return prod, dr
}

// use opens a slot, and closes it afterwards as a host does that unmounts it.
func (s *site) use(slot uint8, do func(*initiator.Client) error) {
	s.t.Helper()
	c := clientOf(s.t, s.host, s.l, slot)
	must(s.t, do(c))
	must(s.t, c.EndUse(within(s.t, ample)))
	must(s.t, c.Close())
}

func (s *site) contents(slot uint8) (data []byte) {
	s.t.Helper()
	s.use(slot, func(c *initiator.Client) error {
		id, err := c.Identify(within(s.t, ample))
		if err != nil {
			return err
		}
		data = make([]byte, id.Bytes())
		return c.ReadAt(within(s.t, ample), data, 0)
	})
	return data
}

// holds compares every byte of a slot.
func (s *site) holds(slot uint8, want []byte, when string) {
	s.t.Helper()
	got := s.contents(slot)
	if len(got) != len(want) {
		s.t.Fatalf("%s: slot %d has %d bytes, want %d", when, slot, len(got), len(want))
	}
	for at := 0; at < len(want); at += 4096 {
		if !bytes.Equal(got[at:at+4096], want[at:at+4096]) {
			s.t.Fatalf("%s: slot %d differs first in the block at byte %d", when, slot, at)
		}
	}
}

// keepsDiverged compares the snapshot that a resync has kept.
func (s *site) keepsDiverged(want []byte) {
	s.t.Helper()
	name := regexp.MustCompile(`diverged-[\d-]+`).FindString(s.run("snapshot list %d --json", s.slot))
	s.run("snapshot export %d@%s --slot 8", s.slot, name)
	s.holds(8, want, "the snapshot "+name)
	s.run("snapshot unexport 8")
}

// await waits until the site's status is as described, and returns that status.
func (s *site) await(what string, ok func(*NodeStatus) bool) (last *NodeStatus) {
	s.t.Helper()
	err := Await(within(s.t, ample), s.l, what, func(st *NodeStatus) bool { last = st; return ok(st) })
	if err != nil && last != nil {
		s.t.Logf("replication: %+v", s.linkIn(last))
	}
	must(s.t, err)
	return last
}

func (s *site) linkIn(st *NodeStatus) *api.Replication {
	for _, v := range st.Volumes {
		if v.Slot == membership.Slot(s.slot) {
			return v.Replication
		}
	}
	return nil
}

func (s *site) awaitLink(what string, ok func(*api.Replication) bool) *api.Replication {
	s.t.Helper()
	return s.linkIn(s.await(what, func(st *NodeStatus) bool { return s.linkIn(st) != nil && ok(s.linkIn(st)) }))
}

func (s *site) awaitProblem(text string) {
	s.t.Helper()
	s.await(fmt.Sprintf("the problem %q", text), func(st *NodeStatus) bool {
		return slices.ContainsFunc(st.Problems, func(p report.Problem) bool { return strings.Contains(p.What, text) })
	})
}

// linkBytes returns how many bytes have crossed a site's uplink, in both directions.
func (s *site) linkBytes() (n uint64) {
	must(s.t, oneCable(s.l.clusterNamespace(), siteLink{near: s.l}.port(), func(_ *space, port netlink.Link) error {
		n = port.Attrs().Statistics.RxBytes + port.Attrs().Statistics.TxBytes
		return nil
	}))
	return n
}

// image is what a volume should contain. Its data does not compress.
type image struct {
	bytes  []byte
	random *rand.ChaCha8
}

func newImage(size uint64) *image { return &image{make([]byte, size), rand.NewChaCha8([32]byte{})} }

// change writes new data to the image and to a site's volume.
func (m *image) change(s *site, at, n int) {
	s.t.Helper()
	_, _ = m.random.Read(m.bytes[at : at+n])
	s.use(s.slot, func(c *initiator.Client) error {
		return c.WriteAt(within(s.t, ample), m.bytes[at:at+n], int64(at))
	})
}
