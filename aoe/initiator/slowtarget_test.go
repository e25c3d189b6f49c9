package initiator

import "testing"

// answerAfter lets time pass, and then answers the newest copy of each write, as Clade does. It
// returns the number of writes and of frames.
func (b *bench) answerAfter(delayNs int64) (writes, frames int) {
	sent := b.run(b.now + delayNs).sentATA()
	answered := map[string]bool{}
	for i := len(sent) - 1; i >= 0; i-- {
		if lba := string(sent[i][offATAStatus+1:][:6]); !answered[lba] {
			answered[lba] = true
			b.receive(0, ataAnswer(sent[i], testServ, 0x40, 0, nil))
		}
	}
	return len(answered), len(sent)
}

func TestSlowTargetGetsAFullWindow(t *testing.T) {
	b := newBench(t, Config{Patient: true}).online()
	b.submit(&Op{Kind: OpWrite, Data: make([]byte, 8<<20)})
	if b.answerAfter(2 * second); b.d.rtt.slow.timeoutNs != 0 {
		t.Error("a single stall has lengthened the time-out")
	}
	for range 3 {
		b.answerAfter(2 * second)
	}
	if writes, frames := b.answerAfter(4 * second); writes != 64 || frames != 64 {
		t.Errorf("one round trip carries %d writes in %d frames, want 64", writes, frames)
	}
	if b.answerAfter(millisecond); b.d.rtt.slow.timeoutNs != 0 {
		t.Error("the time-out stays long although the target is fast again")
	}
}
