package fence

import (
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"testing"

	"clade/aoe"
	"clade/membership"
	"clade/membership/statetest"
)

// contender is a host that boots and fences others at random.
type contender struct {
	name   string
	mac    aoe.MAC
	boots  int
	joined bool        // it has unfenced itself since its last boot
	fenced bool        // since then, another host was told that it is fenced
	lost   func() bool // lets the other hosts run, and reports whether a message was lost meanwhile
}

// fencing is a way to fence. on and off report success.
type fencing struct {
	on       func(h *contender) bool
	off      func(h, victim *contender) bool
	mayWrite func(h *contender) bool
}

func (h *contender) live(f fencing, random *rand.Rand, all []*contender) {
	for range 12 {
		victim := all[random.IntN(len(all))]
		if victim == h || !h.joined {
			h.boots++
			h.joined, h.fenced = false, false
			h.joined = f.on(h)
			continue
		}
		boots, joined := victim.boots, victim.joined
		if f.off(h, victim) && joined && victim.boots == boots {
			victim.fenced = true
		}
	}
}

func contenders() []*contender {
	return []*contender{{name: "a", mac: aoe.MAC{2, 1}}, {name: "b", mac: aoe.MAC{2, 2}},
		{name: "c", mac: aoe.MAC{2, 3}}}
}

var errReadmitted = errors.New("a fenced host can write")

// interleave switches between three hosts at every message, and returns the first violation.
func interleave(seed uint64, f fencing) (sawFence bool, violation error) {
	random, all := rand.New(rand.NewPCG(seed, 0)), contenders()
	var running []func() (int, bool)
	for _, h := range all {
		resume, _ := iter.Pull(func(yield func(int) bool) { // it runs to its end
			h.lost = func() bool { return yield(0) && random.IntN(8) == 0 }
			h.live(f, random, all)
		})
		running = append(running, resume)
	}
	for i := 0; len(running) > 0; {
		if i >= len(running) || random.Uint64N(1+seed%8) == 0 { // some seeds have long pauses
			i = random.IntN(len(running))
		}
		if _, alive := running[i](); !alive {
			running = slices.Delete(running, i, i+1)
		}
		for _, h := range all {
			sawFence = sawFence || h.fenced
			if violation == nil && h.fenced && f.mayWrite(h) {
				violation = errReadmitted
			}
		}
		if violation == nil && !slices.ContainsFunc(all, f.mayWrite) {
			violation = errors.New("no host has survived")
		}
	}
	return sawFence, violation
}

func explore(seeds uint64, build func() fencing) error {
	var fences uint64
	for seed := range seeds {
		sawFence, err := interleave(seed, build())
		if err != nil {
			return fmt.Errorf("seed %d: %w", seed, err)
		}
		if sawFence {
			fences++
		}
	}
	if fences < seeds/2 {
		return fmt.Errorf("only %d of %d seeds have fenced a host", fences, seeds)
	}
	return nil
}

func TestReservationsReadmitNoFencedHost(t *testing.T) {
	err := explore(300, func() fencing {
		s := newSite(t, viaReservation)
		open := func(h *contender) *reservedVolume {
			v := &reservedVolume{}
			v.namespace, v.host, v.unfenced = connection{s, 1, h.name, h.lost}, h.name, h.joined
			v.refresh(t.Context())
			return v
		}
		return fencing{
			on: func(h *contender) bool { return open(h).join(t.Context(), true) == nil },
			off: func(h, victim *contender) bool {
				v := open(h)
				v.join(t.Context(), false)
				return v.fenceHosts(t.Context(), []string{victim.name}) == nil
			},
			mayWrite: func(h *contender) bool { return s.State.Volume(1).Access.Reservation.MayWrite(h.name) },
		}
	})
	if err != nil {
		t.Error(err)
	}
}

// These are the commands of via=api. Raft may apply a duplicate of each much later.
func TestAttachmentsReadmitNoFencedHost(t *testing.T) {
	err := explore(200, func() fencing {
		c := statetest.New(t, membership.MaxFeatureLevel, 3, 1)
		volume := c.Must(1, statetest.Create(1, 2, 1, 16)).Volume
		for _, h := range contenders() {
			c.Must(1, &membership.HostAdd{Name: h.name, MACs: []aoe.MAC{h.mac}})
		}
		var sent []membership.AccessChange
		propose := func(h *contender, change membership.AccessChange) bool {
			change.After(c.State.Applied)
			sent = append(sent, change)
			if h.lost() {
				c.Apply(1, sent[len(sent)/2])
				return false
			}
			return c.Apply(1, change).Err == nil && !h.lost()
		}
		return fencing{
			on: func(h *contender) bool {
				return propose(h, &membership.VolumeAttach{Vol: volume, Hosts: []string{h.name}})
			},
			off: func(h, victim *contender) bool {
				return propose(h, &membership.VolumeDetach{Vol: volume, Hosts: []string{victim.name}, By: h.name})
			},
			mayWrite: func(h *contender) bool { return c.State.Volume(volume).Access.Admits(h.mac) },
		}
	})
	if err != nil {
		t.Error(err)
	}
}

// This is why AoE hosts fence through the API. A reserve list can only be replaced as a whole, and
// no lock helps, because its holder may hang just before it sends an outdated list. Edits of the
// MAC mask are atomic, but the target ignores a masked host, which thus cannot unfence itself.
func TestAnAoEReserveListWouldReadmitAFencedHost(t *testing.T) {
	err := explore(200, func() fencing {
		var state aoe.Control
		without := func(h *contender) []aoe.MAC {
			return slices.DeleteFunc(slices.Clone(state.Reserved), func(m aoe.MAC) bool { return m == h.mac })
		}
		replace := func(h *contender, kind aoe.ControlKind, macs []aoe.MAC) bool {
			if h.lost() || !slices.Contains(macs, h.mac) {
				return false
			}
			next, result := state.Apply(aoe.ControlRequest{Kind: kind, Src: h.mac, MACs: macs})
			state = next
			return result.OK()
		}
		return fencing{
			on:       func(h *contender) bool { return replace(h, aoe.ControlReserveForce, append(without(h), h.mac)) },
			off:      func(h, victim *contender) bool { return replace(h, aoe.ControlReserveSet, without(victim)) },
			mayWrite: func(h *contender) bool { return state.MayUse(h.mac) },
		}
	})
	if !errors.Is(err, errReadmitted) {
		t.Errorf("got %v", err)
	}
}
