package main

import (
	"context"
	"fmt"
	"time"

	"clade/cluster/poll"
	"clade/integration/lab"
)

const (
	tableTakeover = "Takeover after kill -9 of all processes of the owner"
	figStall      = "longest stall of any volume, ms" + withRange
)

// The takeovers: what is taken over.
const (
	takeEmpty = "an idle volume of 1 GiB, empty journal"
	takeFull  = "1 GiB, journal as full as it gets"
	takeMany  = "16 volumes"
	takeSmall = "64 MiB"
	takeLarge = "1 TiB"
)

const (
	takeoverMax = 5 * time.Minute // with a thousand writes before it, on a slow disk
	busyDepth   = "64"
	busyBefore  = 5 * time.Second // of writes before the kill: several journals
	busyAfter   = 5 * time.Second
)

// measureTakeovers kills the owner of all volumes, while a prober writes to each.
func (b *bencher) measureTakeovers(ctx context.Context, at *scaleLab, kinds ...string) error {
	if !b.wants(rowTakeover) {
		return nil
	}
	h, err := at.lab.OpenHost()
	if err != nil {
		return err
	}
	defer h.Close() //nolint:errcheck // the lab goes
	var probers lab.Probers
	for slot := 1; slot <= at.volumes; slot++ {
		p, err := lab.StartLinuxProber(ctx, h, at.lab.Shape().Shelf, uint8(slot), 0)
		if err != nil {
			return err
		}
		defer p.Close() //nolint:errcheck // its errors were reported
		probers = append(probers, p)
	}
	for _, kind := range kinds {
		for range b.rounds {
			ms, err := b.takeover(ctx, at, probers, kind == takeFull)
			if err != nil {
				return fmt.Errorf("takeover of %s: %w", kind, err)
			}
			b.tell("takeover of %s: longest stall %.0f ms", kind, ms)
			b.add(tableTakeover, kind, figStall, ms)
		}
	}
	return nil
}

// takeover kills the owner of all volumes and returns the longest gap that any of them had, in milliseconds. The node is back, and all
// is healthy, when it returns.
func (b *bencher) takeover(ctx context.Context, at *scaleLab, probers lab.Probers, full bool) (float64, error) {
	ctx, cancel := context.WithTimeout(ctx, takeoverMax+busyBefore+busyAfter)
	defer cancel()
	owner, err := at.gather(ctx)
	if err != nil {
		return 0, err
	}
	if err := probers.Await(ctx, lab.WarmUpWrites); err != nil { // here: a handover is a late answer, too
		return 0, err
	}
	busy := make(chan error, 1)
	if full {
		go func() {
			args := append(at.args("write", false, at.usedBytes()), "--total-depth", busyDepth)
			_, err := b.bench(ctx, &site{netns: at.netns, nic: at.nic}, busyBefore+busyAfter, args...)
			busy <- err
		}()
		if err := poll.Pause(ctx, busyBefore); err != nil {
			return 0, err
		}
	} else {
		busy <- nil
	}
	probers.Reset()
	if err := at.lab.Do(lab.FaultKillAll, owner); err != nil {
		return 0, err
	}
	if err := probers.Await(ctx, 20); err != nil {
		return 0, err
	}
	longest := probers.Longest()
	if err := <-busy; err != nil {
		return 0, err
	}
	if err := at.lab.Do(lab.FaultRestart, owner); err != nil {
		return 0, err
	}
	if err := lab.AwaitHealthy(ctx, at.lab); err != nil {
		return 0, err
	}
	return float64(longest) / 1e6, nil
}

// gather makes one node own all volumes, one that does not lead, and returns it: a dead leader is another matter. The leader spreads
// volumes evenly, but leaves those where they are that were handed over by hand: each is, until all stay.
func (at *scaleLab) gather(ctx context.Context) (string, error) {
	target := ""
	for {
		var st *lab.NodeStatus
		err := lab.Await(ctx, at.lab, "an answer", func(x *lab.NodeStatus) bool { st = x; return true })
		if err != nil {
			return "", err
		}
		for i := range st.Nodes {
			if n := &st.Nodes[i]; target == "" && n.ID != st.Leader && n.State == "up" {
				target = n.Name
			}
		}
		if target == "" {
			return "", fmt.Errorf("%s: leader %q: no other node that could own everything", at.name, st.LeaderName)
		}
		moved := false
		for j := range st.Volumes {
			if v := &st.Volumes[j]; v.OwnerName != target {
				moved = true
				_ = at.lab.Handoff(ctx, v.Slot.Minor(), target) // it may be on the move; looked at again
			}
		}
		if !moved && lab.IsHealthy(at.lab.Shape(), st) {
			return target, nil
		}
		if err := poll.Pause(ctx, 100*time.Millisecond); err != nil {
			return "", fmt.Errorf("%s: volumes do not stay on %s: %w", at.name, target, err)
		}
	}
}
