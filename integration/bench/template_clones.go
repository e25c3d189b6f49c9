package main

import (
	"context"
	"fmt"
)

// Each guest has a volume of its own, and one read in flight.
const (
	rowClones = "24 clones"

	guests       = 24
	popularBytes = 2 * mib

	tableClones     = "24 clones of one template"
	figOfParentless = "as a share of cached volumes without a parent" + withRange
)

var guestReadBytes = []int{16 << 10, 128 << 10}

func cloneRow(blocks string, bytes int) string {
	return fmt.Sprintf("%s blocks, %d KiB", blocks, bytes>>10)
}

func cloneGoals(r *record) (goals []goal) {
	for _, bytes := range guestReadBytes {
		row := cloneRow("popular", bytes)
		goals = append(goals, atLeast(0.9, r.get(tableClones, row, figOfParentless), "x",
			"clones relative to volumes without a parent: "+row))
	}
	return goals
}

func (b *bencher) measureClones(ctx context.Context, sites []*site) error {
	var clones, parentless []*quietHosts // on each site, so that both builds divide their caches alike
	for _, s := range sites {
		h, err := s.startGuests(ctx, "clone", "volume", "clone", templateSnapshot)
		if err != nil {
			return err
		}
		plain, err := s.startGuests(ctx, "plain", "volume", "create", "--thin", "--size", "64MiB")
		if err != nil {
			return err
		}
		plain.volumeBytes = popularBytes
		if err := plain.fill(ctx); err != nil {
			return err
		}
		clones, parentless = append(clones, h), append(parentless, plain)
	}
	for _, bytes := range guestReadBytes {
		for round := range b.rounds {
			if err := b.measureClonesRound(ctx, bytes, round, clones, parentless); err != nil {
				return err
			}
		}
	}
	return nil
}

func (b *bencher) measureClonesRound(ctx context.Context, bytes, round int, clones, parentless []*quietHosts) error {
	popular := func(h *quietHosts) (float64, error) { return b.readRate(ctx, h, bytes, popularBytes) }
	cached, err := measureByTurns(round, clones, popular)
	if err != nil {
		return err
	}
	reference, err := measureByTurns(round, parentless, popular)
	if err != nil {
		return err
	}
	uncached, err := measureByTurns(round, clones, func(h *quietHosts) (float64, error) {
		if err := h.site.syncDisks(true); err != nil {
			return 0, err
		}
		return b.readRate(ctx, h, bytes, b.setup.sizeMiB*mib)
	})
	b.add(tableClones, cloneRow("popular", bytes), figIOPS, cached.current)
	b.add(tableClones, cloneRow("popular", bytes), figOverOld, cached.current/cached.baseline)
	b.add(tableClones, cloneRow("popular", bytes), figOfParentless, cached.current/reference.current)
	b.add(tableClones, cloneRow("other", bytes), figIOPS, known(uncached.current))
	b.add(tableClones, cloneRow("other", bytes), figOverOld, uncached.current/uncached.baseline)
	return err
}

// readRate returns the guests' random reads a second, within the first spanBytes of each volume.
func (b *bencher) readRate(ctx context.Context, h *quietHosts, bytes int, spanBytes uint64) (float64, error) {
	h.volumeBytes = spanBytes
	if spanBytes == popularBytes {
		if _, err := h.run(ctx, quietLoad{Bytes: 128 << 10, ReadPercent: 100, For: b.warmUp}); err != nil {
			return 0, err
		}
	}
	r, err := h.run(ctx, quietLoad{Bytes: bytes, ReadPercent: 100, For: b.each})
	return r.requests / b.each.Seconds(), err
}

// startGuests runs a command that creates a volume for each guest, and connects a host to them.
func (s *site) startGuests(ctx context.Context, name string, create ...string) (*quietHosts, error) {
	host, err := s.lab.AddNVMeHost(ctx, name)
	for i := 0; i < guests && err == nil; i++ {
		err = s.operate(ctx, append(create, fmt.Sprint(name, i), "--attach", name)...)
	}
	if err != nil {
		return nil, err
	}
	h := &quietHosts{site: s}
	return h, h.connectNVMe(ctx, host)
}
