package link

import (
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// Sleepers that could hold every processor hold none: what they wait for may be a goroutine of this process.
func TestHoldersLeaveAProcessor(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(3))
	var open []*Poller
	for i, want := range []bool{true, true, false, false} {
		p := holdingPoller(t)
		open = append(open, p)
		for _, p := range open {
			if p.mayHold() != want {
				t.Errorf("with %d pollers on 3 processors: holding is %v", i+1, !want)
			}
		}
	}
	open[0].Close()
	open[3].Close()
	if !open[1].mayHold() {
		t.Error("two pollers on 3 processors do not hold")
	}
	plain, err := NewPoller()
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	if plain.mayHold() {
		t.Error("a Poller holds that was not asked to")
	}
}

// A container may be left with one processor while it runs. Sleepers that went on holding it would leave nothing for anybody else.
func TestHoldersFollowTheNumberOfProcessors(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	p := holdingPoller(t)
	for _, want := range []int{2, 1, 2} {
		runtime.GOMAXPROCS(want)
		for range freeForSleeps + 1 {
			if _, err := p.Wait(1); err != nil {
				t.Fatal(err)
			}
		}
		if p.mayHold() != (want > 1) {
			t.Errorf("with %d processors: holding is %v", want, !(want > 1))
		}
	}
}

// Who mostly finds something soon after it went to sleep looks for a while before it does, until that is in vain.
func TestASleeperLooksWhereThatHelps(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	p := holdingPoller(t)
	var pipe [2]int
	if err := unix.Pipe(pipe[:]); err != nil {
		t.Fatal(err)
	}
	defer unix.Close(pipe[0])
	defer unix.Close(pipe[1])
	p.fds = pipe[:1]
	sleeps := func(want bool) {
		t.Helper()
		for range 1000 { // on a busy machine even what is ready may take long
			for range 16 {
				if got, err := p.sleep(10*spinNs, nil); got != want || err != nil {
					t.Fatalf("a sleep: %v, %v", got, err)
				}
			}
			if p.habit.spins() == want {
				return
			}
		}
		t.Errorf("it looks: %v", !want)
	}
	sleeps(false)
	if _, err := unix.Write(pipe[1], []byte{1}); err != nil {
		t.Fatal(err)
	}
	sleeps(true)
	if _, err := unix.Read(pipe[0], make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	sleeps(false)
}

// The ring of a Wake can come after another cause has ended the Wait that it was for. It may cost one turn, not all that follow.
func TestALateRingIsHeardOnce(t *testing.T) {
	p := holdingPoller(t)
	p.ring() // the state says nothing of it any more
	if _, err := p.Wait(-1); err != nil {
		t.Fatal(err)
	}
	if _, err := p.Wait(0); err != nil || p.rings() {
		t.Fatalf("the bell is not silent after a Wait that it has ended (%v)", err)
	}
}

// holdingPoller returns a poller that is closed when the test ends.
func holdingPoller(t *testing.T) *Poller {
	t.Helper()
	p, err := NewHoldingPoller()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.Close() })
	return p
}
