package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"clade/integration/lab"
)

// One volume is strict and plain by turns, so both modes have the same cluster and the same data.
var strictBenchmark = benchmark{title: "Strict and plain reads over NVMe/TCP", each: time.Second, rounds: 4,
	sizeMiB: 512, rows: []string{rowFewDisks, rowManyDisks}, loads: []string{"r16", "d1", "d16", "z4", "sd"},
	measure: (*bencher).compareStrict, goals: strictGoals, baseline: baselineOptional}

const (
	rowFewDisks  = "3 disks"
	rowManyDisks = "24 disks"

	figPlain       = "plain"
	figStrict      = "strict"
	figStrictShare = "strict, as a share of plain" + withRange
	figStrictRatio = "strict, new relative to old" + withRange
)

func strictRow(l *load) string { return l.title + " (" + l.rate() + ")" }

func strictGoals(r *record) (goals []goal) {
	for _, row := range []string{rowFewDisks, rowManyDisks} {
		for _, name := range []string{"d1", "d16", "z4", "sd"} {
			l := findLoad(name)
			goals = append(goals, atLeast(0.85, r.get(row, strictRow(l), figStrictShare), "x",
				fmt.Sprintf("%s: %s, strict relative to plain", row, l.title)))
		}
	}
	return goals
}

func (b *bencher) compareStrict(ctx context.Context) {
	b.setup.noRestart = true
	for _, row := range b.rows {
		b.ok(b.compareStrictRow(ctx, row))
		b.moveToFront(row)
	}
}

func (b *bencher) compareStrictRow(ctx context.Context, row string) error {
	spec := b.shape(row21)
	spec.NVMe, spec.CacheBytes, spec.DiskBytes = true, filledCacheBytes, 8<<30
	if row == rowManyDisks {
		spec.Disks, spec.ExtentBytes = 8, spanBytes/16 // the loads span all disks
	}
	var sites []*site
	for _, spec.Binary = range b.builds() {
		s, err := b.startLab(ctx, row, spec)
		if err != nil {
			return err
		}
		defer b.remove(s)
		if err := errors.Join(s.useNVMe(ctx), b.fillFor(ctx, s, findLoad("sd"))); err != nil {
			return err
		}
		sites = append(sites, s)
	}
	for _, l := range b.loads {
		for round := range b.rounds {
			if err := b.measureStrictRound(ctx, row, l, round, sites); err != nil {
				return err
			}
		}
	}
	return nil
}

// measureStrictRound measures the first site in both modes, and the baseline's as strict.
func (b *bencher) measureStrictRound(ctx context.Context, row string, l *load, round int, sites []*site) error {
	type subject struct {
		site   *site
		strict bool
		name   string
	}
	const old = "strict, old"
	subjects := byTurns(round, subject{sites[0], false, figPlain}, subject{sites[0], true, figStrict})
	if len(sites) > 1 {
		subjects = append(subjects, subject{sites[1], true, old})
	}
	rates := map[string]float64{}
	for _, x := range subjects {
		x.site.row, x.site.contents.cached = row+", "+x.name, !l.cold
		if err := x.site.setStrict(ctx, x.strict); err != nil {
			return err
		}
		m, err := b.measure(ctx, x.site, l)
		if err != nil {
			return err
		}
		rates[x.name] = m.sustainedRate(l)
	}
	b.add(row, strictRow(l), figPlain, rates[figPlain])
	b.add(row, strictRow(l), figStrict, rates[figStrict])
	b.add(row, strictRow(l), figStrictShare, rates[figStrict]/rates[figPlain])
	b.add(row, strictRow(l), figStrictRatio, rates[figStrict]/known(rates[old]))
	return nil
}

// setStrict sets the mode of the site's volumes, and of those that are created later.
func (s *site) setStrict(ctx context.Context, strict bool) error {
	mode := "off"
	if strict {
		mode = "on"
	}
	err := s.operate(ctx, "volume", "default-strict", mode)
	for _, address := range s.addresses {
		err = errors.Join(err, s.operate(ctx, "volume", "strict", address, mode))
	}
	return errors.Join(err, lab.AwaitHealthy(ctx, s.lab))
}
