package report

import "testing"

func TestAHeadlineHasWholeClausesAndNoErrorChain(t *testing.T) {
	const failing, long = "the backup of volume db to repository nas is failing", " and so on, and so on, and so on"
	for what, want := range map[string]string{
		"no quorum: 1 of 3 nodes can be heard":                           "no quorum: 1 of 3 nodes can be heard",
		failing + ": access denied":                                      failing + ": access denied",
		failing + ": put: dial tcp: refused":                             failing,
		failing + "; it is retried" + long:                               failing,
		failing + " (a; b)" + long:                                       failing + " (a; b)" + long,
		"volume v is suspended: open: no such file":                      "volume v is suspended",
		"2 volumes are suspended (disk 3 (sdb): open: gone): e7.1, e7.2": "2 volumes are suspended: e7.1, e7.2",
		"no quorum: 1 of 3 nodes; see: the log":                          "no quorum: 1 of 3 nodes; see: the log",
	} {
		if got := (&Problem{What: what}).Headline(); got != want {
			t.Errorf("%q has the headline %q", what, got)
		}
	}
}
