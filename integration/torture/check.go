package torture

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/cluster/poll"
	"clade/integration/lab"
)

// identity is what an initiator knows a volume by, and what must never change.
type identity struct {
	identify map[uint8][]byte // IDENTIFY DEVICE, by slot
	found    []initiator.Found
	serial   map[uint8]string
	macs     map[uint8][]aoe.MAC
}

const (
	discoverMin = 200 * time.Millisecond // of the first one; each further one waits longer
	statusMax   = 90 * time.Second
)

// identify asks what an initiator and an operator are told of all volumes.
func (r *run) identify(ctx context.Context) (*identity, error) {
	out := &identity{identify: map[uint8][]byte{}, serial: map[uint8]string{}, macs: map[uint8][]aoe.MAC{}}
	var st *lab.NodeStatus
	short, cancel := context.WithTimeout(ctx, statusMax)
	defer cancel()
	err := lab.Await(short, r.lab, "all volumes", func(s *lab.NodeStatus) bool {
		st = s
		r.dropClones(s)
		return len(s.Volumes) == r.lab.Spec.Slots
	})
	if err != nil {
		return nil, err
	}
	for i := range st.Volumes {
		v := &st.Volumes[i]
		out.serial[v.Slot.Minor()], out.macs[v.Slot.Minor()] = v.Serial, v.ServingMACs
		if out.identify[v.Slot.Minor()], err = r.identifyOne(ctx, v.Slot.Minor()); err != nil {
			return nil, err
		}
	}
	out.found, err = r.discover(ctx, r.lab.Spec.Slots*r.lab.Spec.SANPaths)
	return out, err
}

func (r *run) identifyOne(ctx context.Context, slot uint8) ([]byte, error) {
	c, err := r.host.NewClient(initiator.Config{MAC: r.hosts.mac(checkerMAC), Shelf: r.lab.Spec.Shelf, Slot: slot})
	if err != nil {
		return nil, err
	}
	defer c.Close() //nolint:errcheck // nothing is under way
	ctx, cancel := context.WithTimeout(ctx, statusMax)
	defer cancel()
	op := &initiator.Op{Kind: initiator.OpIdentify, Data: make([]byte, initiator.SectorBytes)}
	if err := c.Do(ctx, op); err != nil {
		return nil, fmt.Errorf("torture: IDENTIFY of slot %d: %w", slot, err)
	}
	r.counts.controls.Add(1)
	return op.Data, nil
}

// discover returns who answers a discovery, once as many do as there should be: frames may be lost, and answers late.
func (r *run) discover(ctx context.Context, want int) ([]initiator.Found, error) {
	var found []initiator.Found
	wait := discoverMin
	for until := time.Now().Add(statusMax); time.Now().Before(until) && ctx.Err() == nil; wait += wait / 2 {
		ctx, cancel := context.WithTimeout(ctx, wait)
		list, err := r.host.Discover(ctx, r.hosts.mac(checkerMAC), r.lab.Spec.Shelf, 0xFF)
		cancel()
		if err != nil {
			return nil, err
		}
		list = slices.DeleteFunc(list, func(f initiator.Found) bool { return r.isClone(int(f.Slot)) })
		for i := range list {
			list[i].Config = nil // this one is changed
		}
		if found = list; len(found) == want {
			return found, nil
		}
	}
	return nil, fmt.Errorf("torture: a discovery finds %d ways to volumes, there are %d: %+v", len(found), want, found)
}

// check compares everything with what it was at first, and asks a node what `clade status --json` says.
func (r *run) check(ctx context.Context) error {
	now, err := r.identify(ctx)
	if err != nil {
		return err
	}
	for slot, want := range r.base.identify {
		switch {
		case !bytes.Equal(now.identify[slot], want):
			return fmt.Errorf("torture: IDENTIFY of slot %d: %x, at first %x", slot, now.identify[slot], want)
		case now.serial[slot] != r.base.serial[slot]:
			return fmt.Errorf("torture: serial of slot %d: %s, at first %s", slot, now.serial[slot], r.base.serial[slot])
		case !slices.Equal(now.macs[slot], r.base.macs[slot]):
			return fmt.Errorf("torture: serving MACs of slot %d: %s, at first %s", slot, now.macs[slot], r.base.macs[slot])
		}
	}
	if a, b := fmt.Sprint(now.found), fmt.Sprint(r.base.found); a != b {
		return fmt.Errorf("torture: a discovery finds %s, at first %s", a, b)
	}
	return r.status(ctx, r.lab.Nodes[r.rnd.IntN(len(r.lab.Nodes))].Name)
}

// status runs `clade status --json` at a node until it is as it should be. A node that does not lead is a little behind.
func (r *run) status(ctx context.Context, node string) error {
	ctx, cancel := context.WithTimeout(ctx, statusMax)
	defer cancel()
	var cause error
	for {
		out, err := r.lab.StatusJSON(ctx, node)
		if err == nil {
			err = r.sane(out)
		}
		if err == nil {
			return nil
		}
		if cause == nil || ctx.Err() == nil { // the deadline kills the last attempt
			cause = err
		}
		if !poll.Sleep(ctx, 50*time.Millisecond) {
			return fmt.Errorf("torture: clade status --json of %s: %w", node, cause)
		}
	}
}

// sane says what is wrong with a status of a cluster to which nothing happens.
func (r *run) sane(raw []byte) error {
	st := &lab.NodeStatus{}
	if err := json.Unmarshal(raw, st); err != nil {
		return err
	}
	r.dropClones(st)
	if !lab.IsHealthy(r.lab.Spec, st) {
		return fmt.Errorf("not healthy: %s", lab.Summary(st))
	}
	up := map[string]bool{}
	for i := range st.Nodes {
		up[st.Nodes[i].Name] = st.Nodes[i].State == "up"
	}
	for i := range st.Volumes {
		v := &st.Volumes[i]
		switch {
		case !v.Active || !up[v.OwnerName]:
			return fmt.Errorf("%s: owner %q, active %v", v.Address, v.OwnerName, v.Active)
		case v.Layout != r.lab.Spec.Layout || v.SizeBytes != r.lab.Spec.SizeBytes:
			return fmt.Errorf("%s: layout %s, %d bytes", v.Address, v.Layout, v.SizeBytes)
		case uint64(v.Epoch) < r.epochs[v.Slot.Minor()]:
			return fmt.Errorf("%s: epoch %d after epoch %d", v.Address, v.Epoch, r.epochs[v.Slot.Minor()])
		case v.Slot <= loadedSlots && v.Config != "" || strings.ContainsAny(v.Config, "\n"):
			return fmt.Errorf("%s: config string %q, which nobody set", v.Address, v.Config)
		}
		r.epochs[v.Slot.Minor()] = uint64(v.Epoch)
	}
	return nil
}

// scrub has all volumes scrubbed. No disk was made to rot, so each block is to be what was written, and fit the others.
func (r *run) scrub(ctx context.Context) {
	r.say("all volumes are scrubbed")
	for slot := uint8(1); int(slot) <= r.lab.Spec.Slots && ctx.Err() == nil; slot++ {
		found, err := r.lab.Scrub(ctx, slot)
		if err == nil && found.Bad+found.Odd+found.Lost > 0 {
			err = errors.New(found.Found())
		}
		if err != nil && ctx.Err() == nil {
			r.note(fmt.Sprintf("slot %d does not scrub clean", slot), err)
		}
	}
}
