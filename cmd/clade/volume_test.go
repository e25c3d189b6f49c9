package main

import (
	"bufio"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"clade/cmd/clade/internal/cli"
)

// TestRelativeSizesAddUp: several people make a volume larger at the same time, and each gets what was asked for.
func TestRelativeSizesAddUp(t *testing.T) {
	t.Parallel()
	s := newScript(t)
	do := func(line string) string { return s.run(strings.Fields(line + " --dir $WORK/n1")) }
	do("init --node n1 --advertise n1.example:7770 --disk $WORK/a --disk-size 128MiB")
	s.start("n1")
	s.wait("n1", "HEALTHY")
	if out := do("volume create --slot 1 --size 8MiB --layout 1+0"); !strings.Contains(out, "served by n1") {
		t.Fatal(out)
	}
	var wg sync.WaitGroup
	for _, more := range []string{"4MiB", "4MiB", "8MiB", "4MiB"} {
		wg.Go(func() {
			if out := do("volume grow 1 --size +" + more); strings.Contains(out, "[exit") {
				t.Errorf("+%s: %s", more, out)
			}
		})
	}
	wg.Wait()
	if out := do("volume show 1"); !strings.Contains(out, "28 MiB") {
		t.Errorf("want 28 MiB:\n%s", out)
	}
}

// TestScrubSaysWhatItWaitsFor: a pass goes on when all disks are back, which may take days.
func TestScrubSaysWhatItWaitsFor(t *testing.T) {
	t.Parallel()
	s := newScript(t)
	do := func(line string) string { return s.run(strings.Fields(line + " --dir $WORK/n1")) }
	do("init --shelf 7 --node n1 --advertise n1.example:7770 --disk $WORK/a,$WORK/b --disk-size 64MiB")
	s.start("n1")
	s.wait("n1", "HEALTHY")
	do("volume create --slot 1 --size 8MiB --layout 1+1 --domain disk")
	do("disk detach 2 --yes")
	s.wait("n1", "degraded:")
	root := newRootCommand()
	said, errOut := io.Pipe()
	root.SetOut(io.Discard)
	root.SetErr(errOut)
	code := make(chan int, 1)
	go func() {
		code <- cli.Run(root, []string{"volume", "scrub", "e7.1", "--dir", s.work + "/n1"})
		_ = errOut.Close()
	}()
	defer time.AfterFunc(30*time.Second, func() { _ = errOut.Close() }).Stop() // it may say nothing
	line, _ := bufio.NewReader(said).ReadString('\n')
	go io.Copy(io.Discard, said)
	if !strings.Contains(line, "e7.1 (vol1) is degraded, and waits") {
		t.Errorf("scrub said %q", line)
	}
	do("disk attach 2")
	if got := <-code; got != cli.OK {
		t.Errorf("scrub ended with code %d", got)
	}
}
