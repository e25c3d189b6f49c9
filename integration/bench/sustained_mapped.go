package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"clade/aoe/initiator/bench"
)

// mappedCase is a volume with a block map, or the plain one with which these are measured by turns. With the volume of the other rows they are six:
// so each of the three nodes serves two, and all have the same share of a cache.
type mappedCase struct {
	title     string
	thin      bool
	snapshots int     // taken before; all blocks are written once more after the last one
	first     bool    // each measurement follows a snapshot of its own
	goal      float64 // for small writes: the least rate, as a part of the plain volume's
}

var mappedCases = []mappedCase{
	{title: "plain"},
	{title: "after a snapshot", snapshots: 1, goal: 0.9},
	{title: "first writes after a snapshot", first: true, goal: 0.6},
	{title: "30 snapshots", snapshots: 30, goal: 0.9},
	{title: "thin", thin: true, goal: 0.9},
}

const (
	// firstTime is short, so that few writes meet a block that was written since the snapshot: one in twenty at 15,000 a second.
	firstTime = 2 * time.Second
	// betweenTime is for the writes between two of the snapshots that a case begins with.
	betweenTime = 200 * time.Millisecond
)

// mappedVolume is the volume of a case.
type mappedVolume struct {
	mappedCase
	at      *site
	address string
	taken   int
}

// operate runs a command on the first node.
func (v *mappedVolume) operate(ctx context.Context, args ...string) error {
	l := v.at.lab
	s, err := l.AskNode(ctx, l.Nodes[0].Name)
	if err == nil {
		_, err = l.Run(ctx, 0, append(args, "--dir", s.Dir))
	}
	return err
}

func (v *mappedVolume) snapshot(ctx context.Context) error {
	v.taken++
	return v.operate(ctx, "snapshot", "create", v.address, fmt.Sprint("s", v.taken))
}

// writeTo puts a load on a volume.
func (s *sustainer) writeTo(ctx context.Context, v *mappedVolume, l *load, each, warmUp time.Duration, more ...string) (*bench.Result, error) {
	args := append([]string{v.address, "--span", fmt.Sprintf("%dB", volumeBytes), "--warm-up", fmt.Sprint(warmUp.Seconds())}, l.args...)
	return s.bench(ctx, v.at, each, append(args, more...)...)
}

// makeMapped makes the volume of a case, and brings it into its steady state.
func (s *sustainer) makeMapped(ctx context.Context, at *site, c mappedCase, slot int) (*mappedVolume, error) {
	s.tell("%s", c.title)
	v := &mappedVolume{mappedCase: c, at: at, address: fmt.Sprintf("e%d.%d", at.lab.Spec.Shelf, slot)}
	write := func(more ...string) error {
		_, err := s.writeTo(ctx, v, findLoad("w16"), betweenTime, 0, more...)
		return err
	}
	err := v.operate(ctx, "volume", "create", "--slot", strconv.Itoa(slot), "--size", fmt.Sprintf("%dB", volumeBytes), "--layout", at.lab.Spec.Layout,
		"--thin="+strconv.FormatBool(c.thin))
	if err == nil {
		err = write("--fill")
	}
	for i := 0; i < c.snapshots && err == nil; i++ {
		if err = write(); err == nil {
			err = v.snapshot(ctx)
		}
	}
	if err == nil && c.snapshots > 0 {
		err = write("--fill")
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.title, err)
	}
	return v, nil
}

// compareMapped makes the volumes of all cases in the cluster of a site, and writes to them by turns.
func (s *sustainer) compareMapped(ctx context.Context, at *site) error {
	var volumes []*mappedVolume
	for i, c := range mappedCases {
		v, err := s.makeMapped(ctx, at, c, 2+i)
		if v != nil {
			volumes = append(volumes, v)
		}
		if err := s.goOn(ctx, err); err != nil {
			return err
		}
	}
	for _, name := range s.cols {
		for range s.rounds {
			for _, v := range volumes {
				if err := s.goOn(ctx, s.measureMapped(ctx, v, findLoad(name))); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (s *sustainer) measureMapped(ctx context.Context, v *mappedVolume, l *load) error {
	each, warmUp := s.mappedEach, newTime
	if v.first {
		each, warmUp = min(each, firstTime), 0
		if err := v.snapshot(ctx); err != nil {
			return fmt.Errorf("%s: %w", v.title, err)
		}
	}
	r, err := s.writeTo(ctx, v, l, each, warmUp)
	if err != nil {
		return fmt.Errorf("%s: %s: %w", v.title, l.title, err)
	}
	s.tell("%-22s %-24s %10s", v.title, l.title, number(l.rate(r)))
	s.result.Mapped = append(s.result.Mapped, sustainedRow{v.title, l.name, *r})
	return nil
}

// mappedTable compares the volumes with a block map to the plain one.
func (t *sustained) mappedTable(b *strings.Builder) {
	if len(t.Mapped) == 0 {
		return
	}
	b.WriteString("\n| volume | load | rate | of a plain volume | goal | bytes to the disks for each byte | p99.9 ms |\n|---|---|---:|---:|---|---:|---:|\n")
	rows := sustained{Rows: t.Mapped}
	for _, name := range sustainedLoads {
		l := findLoad(name)
		plain, _ := rows.median(mappedCases[0].title, name, l.rate)
		for _, c := range mappedCases {
			rate, ok := rows.median(c.title, name, l.rate)
			if !ok || plain == 0 {
				continue
			}
			goal := ""
			if !l.large && c.goal > 0 {
				v := newVerdict("", "", false, c.goal, rate/plain, true)
				goal = fmt.Sprintf("%.1f: %s", c.goal, v.word())
			}
			per, _ := rows.median(c.title, name, func(r *bench.Result) float64 { return r.DiskWritePerIO / float64(r.SizeBytes) })
			tail, _ := rows.median(c.title, name, func(r *bench.Result) float64 { return r.Latency.P999 / 1000 })
			fmt.Fprintf(b, "| %s | %s | %s | %.2f | %s | %.2f | %.1f |\n", c.title, l.title, number(rate), rate/plain, goal, per, tail)
		}
	}
}
