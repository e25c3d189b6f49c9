package lab

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"clade/aoe/initiator"
	"clade/aoe/initiator/load"
	"clade/integration/need"
)

// long turns the repetitions up: for soak runs, not for every change.
var long = flag.Bool("lab.long", false, "many rounds of each lab test")

// rounds returns how often a test repeats what is left to chance.
func rounds(few, many int) int {
	if *long {
		return many
	}
	return few
}

func TestMain(m *testing.M) {
	flag.Parse()
	if os.Geteuid() == 0 {
		_, _ = Sweep() // what a killed test run has left; a real trouble shows in the tests
	}
	os.Exit(m.Run())
}

// newLab makes a lab that the test's end takes away, and checks that nothing of it stays.
func newLab(t testing.TB, spec Spec) *Lab {
	t.Helper()
	need.Root(t, "for network namespaces")
	spec.Binary, spec.Held = cmp.Or(spec.Binary, need.Clade(t)), true
	dir := need.ShortDir(t, "cl-")
	spec.Name = filepath.Base(dir)
	if !nameForm.MatchString(spec.Name) {
		t.Fatalf("%q is no name for a lab", spec.Name)
	}
	spec.Dir = filepath.Join(dir, "lab")
	if spec.SizeBytes == 0 {
		spec.SizeBytes = 64 * mib
	}
	// Measurements and long runs keep the default disks.
	if _, isTest := t.(*testing.T); isTest && !*long && *snapshotsFor == 0 {
		spec = spec.WithSmallDisks()
	}
	spec.NotStrict = true // the same test on physical and virtual machines
	l, err := Up(context.Background(), spec, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(l.withLogs(fmt.Errorf("test failed")))
		}
		if err := l.Down(); err != nil {
			t.Error(err)
		}
		if left := l.leftOvers(); len(left) > 0 {
			t.Errorf("the lab is down, but there are still %v", left)
		}
	})
	return l
}

func openHost(t testing.TB, l *Lab) *Host {
	t.Helper()
	h, err := l.OpenHost()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := h.Close(); err != nil {
			t.Error(err)
		}
	})
	return h
}

// ample is time for anything that a cluster does at once on a quiet machine, also on a slow one that does much else.
const ample = 5 * time.Minute

// within is the context of one wait.
func within(t testing.TB, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func healthyAgain(t testing.TB, l *Lab) {
	t.Helper()
	must(t, AwaitHealthy(within(t, ample), l))
}

func owner(t testing.TB, l *Lab, slot uint8) string {
	t.Helper()
	name, err := OwnerOf(within(t, ample), l, slot)
	must(t, err)
	return name
}

// verifyingLoad runs until stop, which checks all that it has seen.
type verifyingLoad struct {
	t      testing.TB
	rec    *load.Recorder
	cancel context.CancelFunc
	done   chan struct{}
	sum    *load.Summary
	err    error
}

// startLoad lets several initiators, each with a MAC of its own, read and write the same small range of a slot, so that they
// meet all the time.
func startLoad(t testing.TB, h *Host, l *Lab, slot uint8, edit func(*load.RunConfig)) *verifyingLoad {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	v := &verifyingLoad{t: t, rec: load.NewRecorder(false), cancel: cancel, done: make(chan struct{})}
	cfg := load.RunConfig{Host: h.Host, Shelf: l.Spec.Shelf, Slot: slot, Clients: 4, Depth: 2, Seed: need.Seed(t),
		Recorder: v.rec, OpTimeout: ample,
		Workload: load.WorkloadConfig{Sectors: 16384, MaxSectors: 48, HotSectors: 512, HotPercent: 20}}
	if edit != nil {
		edit(&cfg)
	}
	go func() {
		defer close(v.done)
		v.sum, v.err = load.Run(ctx, cfg)
	}()
	t.Cleanup(func() { cancel(); <-v.done })
	return v
}

// progress waits until n more operations have been answered: the cluster serves.
func (v *verifyingLoad) progress(n int) {
	v.t.Helper()
	until := v.rec.Answered() + n
	ctx := within(v.t, ample)
	for v.rec.Answered() < until {
		select {
		case <-time.After(5 * time.Millisecond):
		case <-v.done:
			v.t.Fatalf("the load ended: %v", v.err)
		case <-ctx.Done():
			v.t.Fatalf("the load stands still: %d more operations of %d", v.rec.Answered()-until+n, n)
		}
	}
}

// stop ends the load and checks its history.
func (v *verifyingLoad) stop() *load.Summary {
	v.t.Helper()
	v.cancel()
	<-v.done
	must(v.t, v.err)
	v.t.Logf("load: %d reads, %d writes, %d open, %d retransmissions, longest stall %d ms", v.sum.Reads, v.sum.Writes, v.sum.Open, v.sum.Resent, v.sum.LongestNs/1e6)
	if v.sum.Failed > 0 {
		v.t.Errorf("%d operations failed; the first: %v", v.sum.Failed, v.sum.FirstError)
	}
	if v.sum.DamagedRead > 0 {
		v.t.Errorf("%d sectors were read that nobody wrote", v.sum.DamagedRead)
	}
	if v.sum.Unread > 0 {
		v.t.Errorf("%d sectors could not be read at the end", v.sum.Unread)
	}
	began := time.Now()
	if err := load.Check(v.rec.Records(), load.Options{}).Err(); err != nil {
		v.t.Error(err)
	}
	v.t.Logf("history checked in %s", time.Since(began).Round(time.Millisecond))
	return v.sum
}

// clientOf starts one initiator.
func clientOf(t testing.TB, h *Host, l *Lab, slot uint8) *initiator.Client {
	t.Helper()
	c, err := h.NewClient(initiator.Config{MAC: initiator.NewMAC(), Shelf: l.Spec.Shelf, Slot: slot})
	must(t, err)
	t.Cleanup(func() { _ = c.Close() }) // closed twice: fine
	return c
}
