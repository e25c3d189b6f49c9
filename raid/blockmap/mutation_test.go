//go:build mutation

package blockmap

import (
	"flag"
	"slices"
	"strings"
	"testing"

	"clade/raid/rule"
)

var (
	most  = flag.Int64("most", 100, "histories that may pass before a rule's absence is noticed")
	rules = flag.String("rules", "V1 V2 V3 V4 V4b V5 V6 V7 V8 V9 V10 V11 V12 V12b V13 V15 V16 V17 V18 REPEAT_PASSED "+
		"V7_FIND HOLD COPY_WRITE COPY_NOTE COPY_END COPY_AGAIN COPY_READ COPY_BASE COPY_TORN CLONE_END CLONE_OPEN "+
		"LINK_PIN REPLICA_CLOSED DEMOTE_DRAIN POINT_ARRIVAL "+
		allocationRules+
		"RETAINED G2 G10 STOPPED_CHECKS "+salvageRules+
		moveRules+" "+cloneRules,
		"which rules are switched off, one after the other")
	long = flag.Bool("long", false, "have random histories alone notice all rules: V4b takes a thousand")
)

// salvageRules keep drives that lose their caches from costing more than the lost writes.
const salvageRules = "MEND_SEAL MEND_TABLE MEND_TREE MEND_UNKNOWN MEND_FORGOTTEN MEND_LEAF MEND_BITMAP MEND_HOME " +
	"MEND_TWICE MEND_FLATTEN MEND_RECOUNT MEND_FREEZE MEND_THAW MEND_FEATURE MEND_FIRST MEND_CHECKSUM " +
	"MEND_COPIES MEND_AGAIN MEND_SETTLED " +
	"MEND_TORN_TABLE MEND_ROWS MEND_TAKEN MEND_BASE SPARE_CURRENT SPARE_SALVAGED SPARE_REPLACED " +
	"DURABLE_MARK DURABLE_COPY DURABLE_MIRROR DURABLE_SOURCE DURABLE_TAKEOVER DURABLE_HELD DURABLE_OLDEST " +
	"DURABLE_LISTED DURABLE_CHAIN DURABLE_UNLISTED DURABLE_VACATED SPARE_TABLE SPARE_TABLE_REPLACED "

// cloneRules are noticed by the histories of clones, or by their stories.
const cloneRules = "INHERIT_ZEROS INHERIT_PART INHERIT_REWALK INHERIT_STRICT INHERIT_LOST INHERIT_EXPIRE " +
	"INHERIT_DROP INHERIT_FIND INHERIT_SEND INHERIT_EMPTY FLATTEN_OLDEST FLATTEN_FREED FLATTEN_LOST FLATTEN_COMMIT " +
	"INHERIT_JOIN FLATTEN_VOID FLATTEN_RESTART BASE_IN_PLACE BASE_UNLINK BASE_VACATE INHERIT_BUSY INHERIT_SLOW"

// allocationRules concern the search for free blocks, their placement, and streams.
const allocationRules = "HINTS HINTS_KEPT HINT_RANGE COUNT_AHEAD SEARCH_PAUSE SKIP_RESTED SKIP_RETRY " +
	"LEAVES_AHEAD LEAVES_WRITTEN ALIGN_STREAM BESIDE STREAM_OPEN BITMAPS_LOST RELOCATE_RETRY ZEROS_HINT ZEROS_LOST " +
	"RELOCATE_BETWEEN RELOCATE_FRAGMENTED RELOCATE_OPTIONAL RELOCATE_SPARE RELOCATE_OWNED RELOCATE_BITMAP " +
	"COMBINE COMBINE_QUOTA COMBINE_OVERLAP COMBINE_ORDER COMBINE_FORGET COMBINE_DROP COMBINE_BLAME COMBINE_MOVE "

// Disabling any rule must break its scripted history or, if it has none, a random history.
func TestMutations(t *testing.T) {
	defer rule.SwitchOff("")
	for _, name := range strings.Split(*rules, " ") {
		rule.SwitchOff(name)
		if tell := stories[name]; tell != nil && !*long {
			if why := tell(t); why == "" {
				t.Errorf("%s is not noticed", name)
			}
			continue
		}
		first := int64(0)
		if slices.Contains(strings.Fields(cloneRules), name) {
			first = firstClone
		}
		seed, found := int64(0), any(nil)
		for ; found == nil; seed++ {
			if seed == *most {
				t.Errorf("%s is not noticed in %d histories", name, seed)
				break
			}
			_, found = history(first + seed)
		}
		t.Logf("%s: history %d: %v", name, first+seed-1, found)
	}
}

const moveRules = "MOVE_REDIRECT MOVE_DURABLE MOVE_HIDDEN MOVE_FREED MOVE_PIN MOVE_LOST_MAP MOVE_LOST_DATA " +
	"MOVE_OVERWRITTEN MOVE_BITMAPS MOVE_RELEASED MOVE_LEVEL MOVE_ROOTS MOVE_GENERATION MOVE_UNCHANGED MOVE_KEEP_OLD " +
	"MOVE_UNWRITABLE MOVE_RELINK_ALL MOVE_ONE MOVE_FORGET MOVE_QUOTA " +
	"SWEEP_CURSOR VACATE_RECOUNT DEFRAG_SPARE DEFRAG_CREDIT DEFRAG_HOLES"
