package disks

import "testing"

func TestOnlyOneReplayExceedsTheBudget(t *testing.T) {
	var m replayMemory
	first, second, third := m.begin(), m.begin(), m.begin()
	expect := func(when string, r *replay, bytes int64, want bool) {
		t.Helper()
		if got, err := m.reserve(r, bytes, 100); got != want || err != nil {
			t.Fatalf("%s: granted %t, %v", when, got, err)
		}
	}
	expect("within the budget", second, 60, true)
	expect("up to the budget", third, 40, true)
	expect("above the budget", second, 1, false)
	expect("the oldest replay", first, 500, true)

	first.activeAt = first.activeAt.Add(-replayStall)
	expect("behind a waiting replay", third, 1, false)
	expect("behind a stalled replay", second, 1, true)
	m.progressed(first)
	expect("after the stall", second, 1, false)

	m.end(second)
	expect("while the oldest replay runs", third, 1, false)
	m.end(first)
	expect("after memory was freed", m.begin(), 60, true)

	m.stop()
	if _, err := m.reserve(third, 1, 100); err == nil {
		t.Error("a replay continues after the node has stopped")
	}
}
