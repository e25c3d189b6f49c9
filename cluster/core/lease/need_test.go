package lease

import "testing"

func TestAPromiseIsAsLongAsTheNodeNeeds(t *testing.T) {
	n := need{mostNs: 500 * ms, fromNs: second}
	for _, step := range []struct {
		what             string
		at, waited, want int64
	}{
		{"the term begins", 500 * ms, 200 * ms, 0},
		{"calm", 2 * second, 52 * ms, 250 * ms},
		{"a fault", 3 * second, 2 * second, 250 * ms},
		{"somewhat late", 4 * second, 100 * ms, 350 * ms},
		{"late", 5 * second, 160 * ms, 0},
		{"ten minutes later", 700 * second, 52 * ms, 0},
		{"twenty minutes later", 1400 * second, 52 * ms, 250 * ms},
	} {
		if n.waited(step.at, step.waited); n.ns(step.at) != step.want {
			t.Errorf("%s: it asks for %d ms, want %d", step.what, n.ns(step.at)/ms, step.want/ms)
		}
	}
	if n.mostNs = second; n.ns(1400*second) != 0 {
		t.Error("a lease that the operator has lengthened is shortened")
	}
}
