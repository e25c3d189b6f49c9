package register

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func w(start, end int64, v uint64) Op {
	return Op{Start: start, End: end, Write: true, Value: v, Label: "w"}
}
func r(start, end int64, v uint64) Op { return Op{Start: start, End: end, Value: v, Label: "r"} }
func opt(o Op) Op                     { o.Optional = true; return o }

func TestKnownHistories(t *testing.T) {
	for _, c := range []struct {
		name string
		ops  []Op
		bad  bool
	}{
		{"nothing", nil, false},
		{"zeros before any write", []Op{r(0, 1, 0)}, false},
		{"read your write", []Op{w(0, 1, 1), r(2, 3, 1)}, false},
		{"acknowledged write lost", []Op{w(0, 1, 1), r(2, 3, 0)}, true},
		{"concurrent read sees either", []Op{w(0, 9, 1), r(1, 2, 0), r(3, 4, 1)}, false},
		{"concurrent read goes back", []Op{w(0, 9, 1), r(1, 2, 1), r(3, 4, 0)}, true},
		{"an unanswered write may appear late", []Op{opt(w(0, Forever, 1)), r(5, 6, 0), r(7, 8, 1)}, false},
		{"but not disappear again", []Op{opt(w(0, Forever, 1)), r(5, 6, 1), r(7, 8, 0)}, true},
		{"late copy undoes a newer write while it may", []Op{w(0, 1, 1), opt(w(0, 10, 1)), w(2, 3, 2), r(4, 5, 2), r(6, 7, 1)}, false},
		{"late copy after its end", []Op{w(0, 1, 1), opt(w(0, 3, 1)), w(4, 5, 2), r(6, 7, 1)}, true},
		{"one copy, one execution", []Op{opt(w(0, 20, 1)), w(2, 3, 2), r(4, 5, 1), w(6, 7, 2), r(8, 9, 1)}, true},
		{"a write that must have happened between", []Op{w(0, 9, 1), w(1, 8, 2), r(10, 11, 1), r(12, 13, 2)}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			if v := Check(0, c.ops); (v != nil) != c.bad || (v != nil && v.Undecided) {
				t.Errorf("got %+v, bad wanted: %v", v, c.bad)
			}
		})
	}
}

func TestUndecidedIsNoPass(t *testing.T) {
	var ops []Op
	for i := range openMax + 1 {
		ops = append(ops, opt(w(0, Forever, uint64(i+1))), r(10, 20, uint64(i+1)))
	}
	if v := Check(0, ops); v == nil || !v.Undecided {
		t.Fatalf("got %+v", v)
	}
}

// A host repeats a write for a minute. Each read needs a copy of its own, or has none.
func TestAWriteThatIsRepeatedVeryOften(t *testing.T) {
	var ops []Op
	for i := range int64(2 * openMax) {
		ops = append(ops, opt(w(i, 5000, 1)))
	}
	for _, at := range []int64{2, 20, 3000, 4995} {
		ops = append(ops, w(at, at+1, 2), r(at+8, at+9, 1))
	}
	if v := Check(0, ops); v != nil {
		t.Errorf("got %+v", v.Op)
	}
	if v := Check(0, append(ops, w(6000, 6001, 2), r(6002, 6003, 1))); v == nil || v.Undecided {
		t.Error("a copy has taken effect after its end")
	}
}

// Most of the writes are never read, and their duplicates may arrive late.
func TestTheCheckerHandlesManyConcurrentWrites(t *testing.T) {
	for _, bad := range []bool{false, true} {
		var ops []Op
		at := int64(0)
		for round := range 50 {
			for i := range 40 {
				v := uint64(round*100 + i + 1)
				ops = append(ops, w(at+int64(i), at+100, v), opt(w(at+int64(i), Forever, v)))
			}
			seen := uint64(round*100 + 8)
			ops = append(ops, r(at+100, at+101, seen), r(at+102, at+103, seen))
			at += 200
		}
		if bad {
			ops = append(ops, w(at, at+1, 1_000_000), r(at+2, at+3, 999_999))
		}
		if v := Check(0, ops); (v != nil) != bad || (v != nil && v.Undecided) {
			t.Fatalf("bad %v: %+v", bad, v)
		}
	}
}

// TestAgainstBruteForce compares with trying all orders of small histories.
func TestAgainstBruteForce(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	bad := 0
	for n := range 60000 {
		var ops []Op
		for i := range 1 + rnd.IntN(6+n%2) {
			start := int64(rnd.IntN(12))
			o := Op{Start: start, End: start + int64(rnd.IntN(8)), Write: rnd.IntN(2) == 0, Value: uint64(rnd.IntN(3)), Label: "x"}
			o.Optional = o.Write && rnd.IntN(3) == 0
			if o.Write {
				o.Value = uint64(i%(3+n%3) + 1)
			} else if n%3 == 2 {
				o.Value = uint64(rnd.IntN(5))
			}
			ops = append(ops, o)
		}
		want := bruteForce(ops, 0, 0, 0)
		if got := Check(0, ops) == nil; got != want {
			t.Fatalf("Check says %v, all orders say %v: %v", got, want, raw(ops))
		}
		if fewer := withoutSpareCopies(slices.Clone(ops)); (Check(0, fewer) == nil) != want {
			t.Fatalf("the answer changes without spare copies: %v", raw(ops))
		}
		if !want {
			bad++
		}
	}
	if bad < 6000 || bad > 54000 {
		t.Errorf("only one answer exercised: %d bad of 60000", bad)
	}
}

// bruteForce: is there an order of the operations not in done, from value, that respects real time?
func bruteForce(ops []Op, done uint, value uint64, depth int) bool {
	if depth == len(ops) {
		return true
	}
	for i, o := range ops {
		if done>>i&1 == 1 {
			continue
		}
		first := true
		for j, p := range ops {
			if done>>j&1 == 0 && j != i && p.End < o.Start {
				first = false
			}
		}
		if !first {
			continue
		}
		n := done | 1<<i
		if o.Optional && bruteForce(ops, n, value, depth+1) {
			return true
		}
		if o.Write && bruteForce(ops, n, o.Value, depth+1) {
			return true
		}
		if !o.Write && o.Value == value && bruteForce(ops, n, value, depth+1) {
			return true
		}
	}
	return false
}

// raw shows operations with their times as they are.
func raw(ops []Op) string {
	var b strings.Builder
	for _, o := range ops {
		fmt.Fprintf(&b, "{%d %d write %v %d optional %v} ", o.Start, o.End, o.Write, o.Value, o.Optional)
	}
	return b.String()
}
