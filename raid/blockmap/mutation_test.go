//go:build mutation

package blockmap

import (
	"flag"
	"strings"
	"testing"
)

var (
	most  = flag.Int64("most", 100, "histories that may pass before a rule's absence is noticed")
	rules = flag.String("rules", "V1 V2 V3 V4 V4b V5 V6 V7 V8 V9 V10 V11 V12 V12b V13 V15 V16 V17 V18 REPEAT_PASSED "+
		"V7_FIND HOLD COPY_WRITE COPY_NOTE COPY_END COPY_AGAIN COPY_READ COPY_BASE COPY_TORN CLONE_END CLONE_OPEN "+
		"RETAINED", "which rules are switched off, one after the other")
	long = flag.Bool("long", false, "have random histories alone notice all rules: V4b takes a thousand")
)

// TestMutations: without any of the rules its story goes wrong, or else some random history.
func TestMutations(t *testing.T) {
	defer Mutate("")
	for _, rule := range strings.Split(*rules, " ") {
		Mutate(rule)
		if tell := stories[rule]; tell != nil && !*long {
			if why := tell(t); why == "" {
				t.Errorf("%s is not noticed", rule)
			}
			continue
		}
		seed, found := int64(0), any(nil)
		for ; found == nil; seed++ {
			if seed == *most {
				t.Errorf("%s is not noticed in %d histories", rule, seed)
				break
			}
			_, found = history(seed)
		}
		t.Logf("%s: history %d: %v", rule, seed-1, found)
	}
}
