package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"clade/integration/lab"
)

// scaleCommand is the first argument that asks for the second report: `make bench-scale`.
const scaleCommand = "scale"

// scaler is one run of it.
type scaler struct {
	bencher
	cases  []string // to measure
	parts  []string
	result scale
}

// The parts of a run, besides the cases.
const (
	partTakeover = "takeover"
	partResync   = "resync"
)

var allParts = []string{partTakeover, partResync}

func runScale(ctx context.Context, stderr io.Writer, args []string) error {
	runtime.LockOSThread() // children are tied to the thread that started them
	defer runtime.UnlockOSThread()
	f := flag.NewFlagSet("bench scale", flag.ContinueOnError)
	f.SetOutput(stderr)
	root := f.String("dir", "/var/tmp", "directory on the disk to measure; not a file system in memory")
	binary := f.String("clade", "bin/clade", "the program to measure")
	out := f.String("out", "bin", "where bench-scale.md and bench-scale.json go")
	docs := f.Bool("docs", false, "also write docs/dev/performance-scale.md")
	asJSON := f.Bool("json", false, "print the result as JSON")
	each := f.Duration("each", 2*time.Second, "time of one measurement")
	rounds := f.Int("rounds", 2, "rounds of each case, by turns with the base case")
	takeovers := f.Int("takeovers", 3, "takeovers of each kind")
	names := f.String("cases", "", "measure only these: names or parts of names, with commas between them (16 volumes, nodes, 1 TiB)")
	parts := f.String("parts", "", "besides the cases' costs measure only these, of "+strings.Join(allParts, ",")+", or none")
	if err := f.Parse(args); err != nil {
		return err
	}
	s := &scaler{bencher: bencher{each: *each, rounds: *rounds, began: time.Now(), log: stderr}, cases: pick(caseNames(), *names), parts: pick(allParts, *parts)}
	s.result.Takeovers = *takeovers
	if s.each <= 0 || s.rounds < 1 || *takeovers < 1 || len(s.cases) == 0 || f.NArg() > 0 {
		return errors.New("nothing to measure: see --help")
	}
	var err error
	if s.result.Machine, err = s.session(ctx, *root, *binary, s.measureScale); err != nil {
		return err
	}
	s.result.Failed = s.failed
	return s.writeScale(*out, *docs, *asJSON)
}

// writeScale prints the report and leaves it behind.
func (s *scaler) writeScale(out string, docs, asJSON bool) error {
	s.result.Goals = judgeScale(&s.result)
	raw, err := json.MarshalIndent(&s.result, "", " ")
	if err != nil {
		return err
	}
	report := scaleMarkdown(&s.result)
	if asJSON {
		fmt.Println(string(raw))
	} else {
		fmt.Print(report)
	}
	files := map[string][]byte{filepath.Join(out, "bench-scale.md"): []byte(report), filepath.Join(out, "bench-scale.json"): raw}
	if docs {
		files["docs/dev/performance-scale.md"] = []byte(report)
	}
	return writeFiles(files)
}

// measureScale is the whole run. The base case's cluster stays up, since each case is measured by turns with it.
func (s *scaler) measureScale(ctx context.Context) error {
	base, err := s.startCluster(ctx, &scaleCases[0])
	if err != nil {
		return s.goOn(ctx, err)
	}
	err = s.withBase(ctx, base)
	s.remove(&base.site)
	if err == nil && slices.Contains(s.parts, partResync) {
		err = s.goOn(ctx, s.measureResync(ctx))
	}
	return err
}

func (s *scaler) withBase(ctx context.Context, base *scaleLab) error {
	if err := s.goOn(ctx, s.look(ctx, base)); err != nil {
		return err
	}
	for i := range scaleCases[1:] {
		c := &scaleCases[1+i]
		if !slices.Contains(s.cases, c.name) {
			continue
		}
		if err := s.goOn(ctx, s.oneCase(ctx, base, c)); err != nil {
			return err
		}
	}
	if !slices.Contains(s.cases, caseBase) {
		return nil
	}
	if len(s.result.ofBase("r16")) == 0 { // nobody was measured by turns with it
		for turn := range s.rounds {
			if err := s.goOn(ctx, s.round(ctx, base, base, turn)); err != nil {
				return err
			}
		}
	}
	if err := s.goOn(ctx, s.remember(ctx, base)); err != nil {
		return err
	}
	return s.goOn(ctx, s.takeoversOf(ctx, base, takeEmpty, takeFull))
}

// oneCase measures a case by turns with the base case, and its takeovers.
func (s *scaler) oneCase(ctx context.Context, base *scaleLab, c *scaleCase) error {
	at := *base
	at.scaleCase = c
	if c.own {
		up, err := s.startCluster(ctx, c)
		if err != nil {
			return err
		}
		at = *up
		defer s.remove(&up.site)
		if err := s.look(ctx, &at); err != nil {
			return err
		}
	}
	if err := s.allRounds(ctx, base, &at); err != nil {
		return err
	}
	if err := errors.Join(s.remember(ctx, &at), s.remember(ctx, base)); err != nil {
		return err
	}
	for i := range scaleCases {
		if scaleCases[i].with == c.name {
			next := at
			next.scaleCase = &scaleCases[i]
			if err := s.allRounds(ctx, base, &next); err != nil {
				return err
			}
		}
	}
	if c.take == "" {
		return nil
	}
	return s.takeoversOf(ctx, &at, c.take)
}

func (s *scaler) allRounds(ctx context.Context, base, at *scaleLab) error {
	if at.ofOne() {
		base = at.firstAlone()
	}
	for turn := range s.rounds {
		if err := s.round(ctx, base, at, turn); err != nil {
			return err
		}
	}
	return nil
}

// scaleLab is a lab of one case.
type scaleLab struct {
	site
	*scaleCase
}

// startCluster makes a case's lab, whose volumes are healthy and written as far as they will be used.
func (s *scaler) startCluster(ctx context.Context, c *scaleCase) (*scaleLab, error) {
	s.tell("%s: %d nodes, %d x %s", c.name, c.nodes, c.volumes, bytesText(c.sizeBytes))
	name := fmt.Sprintf("s%d-%s", os.Getpid(), c.key)
	l, err := lab.Up(ctx, lab.Spec{Name: name, Dir: filepath.Join(s.dir, c.key), Nodes: c.nodes, PerMachine: c.perMachine, Slots: c.volumes,
		SizeBytes: c.sizeBytes, Binary: s.binary, Held: true}, nil)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.name, err)
	}
	at := &scaleLab{site: site{row: c.name, netns: l.InitiatorNamespace(), takeOff: l.Down, lab: l}, scaleCase: c}
	if err := s.fill(ctx, at); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", c.name, err), l.Down())
	}
	return at, nil
}

// fill writes all of the volumes that will be used. The disk files are on the disk before and after: a large volume's new tables, still
// in memory, would take minutes of the disk from what is measured.
func (s *scaler) fill(ctx context.Context, at *scaleLab) error {
	if err := at.look(ctx); err != nil {
		return err
	}
	for i := range at.perMachine {
		if err := at.place(ctx, uint8(i+1), at.lab.Nodes[i].Name); err != nil {
			return err
		}
	}
	if err := at.syncDisks(false); err != nil {
		return err
	}
	if _, err := s.bench(ctx, &at.site, fillTime, at.args("write", true, at.usedBytes())...); err != nil {
		return err
	}
	healthy, cancel := context.WithTimeout(ctx, takeoverMax)
	defer cancel()
	return errors.Join(at.syncDisks(false), lab.AwaitHealthy(healthy, at.lab))
}

// place has a node serve a volume. The leader leaves it there.
func (at *scaleLab) place(ctx context.Context, slot uint8, node string) error {
	ctx, cancel := context.WithTimeout(ctx, takeoverMax)
	defer cancel()
	for {
		err := at.lab.Handoff(ctx, slot, node) // refused while the volume is on the move
		if err == nil || pause(ctx, 100*time.Millisecond) != nil {
			return err
		}
	}
}
