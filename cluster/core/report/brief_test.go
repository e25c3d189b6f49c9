package report

import "testing"

func TestAHeadlineHasWholeClausesAndNoErrorChain(t *testing.T) {
	const failing, long = "the backup of volume db to repository nas is failing", " and so on, and so on, and so on"
	for what, want := range map[string]string{
		"no quorum: 1 of 3 nodes can be heard":     "no quorum: 1 of 3 nodes can be heard",
		failing + ": access denied":                failing + ": access denied",
		failing + ": put: dial tcp: refused":       failing,
		failing + "; it is retried" + long:         failing,
		failing + " (see: this; that)" + long:      failing + " (see: this; that)" + long,
		"disk /x of this node: open: no such file": "disk /x of this node: open: no such file",
	} {
		if got := (&Problem{What: what}).Headline(); got != want {
			t.Errorf("%q has the headline %q", what, got)
		}
	}
}
