//go:build mutation

package sim

import (
	"flag"
	"fmt"
	"strings"
	"testing"

	"clade/integration/rules"
	"clade/raid/rule"
)

var (
	mutationSeeds = flag.Int("mutation-seeds", 60, "seeds to try for each mutation")
	mutationStart = flag.Uint64("mutation-start", 1, "the first of them")
	mutationOnly  = flag.String("mutation", "", "only this mutation, or all")
)

// mutation is one rule switched off, and the seeds that are good at noticing.
type mutation struct {
	name    string
	first   []uint64 // tried first
	rule    string
	tweak   profile
	always  bool
	clones  bool // it needs the runs of -clone
	groups  bool // it needs the runs of -group
	racks   bool // it needs the runs of -racks
	predict bool // it needs the runs of -predict

	features featureSet // it needs exactly these
}

// mutations are the rules that whole clusters can be tried without. Always tried are those that they notice within a few seeds; each
// of the others has a test in its own package that notices at once (docs/dev/mutations.md), and is tried here only by name: to see what
// chance finds.
var mutations = []mutation{
	{name: "ACK_EARLY", always: true, tweak: stressed,
		rule: "a commit waits for a disk until Raft has marked it stale (A.4.4, C8)"},
	{name: "ADMIT_EARLY", always: true, tweak: stressed,
		rule: "InSync only when the disk has acknowledged everything (A.4.5, C8)"},
	{name: "KEEP_UNREACHED", always: true, tweak: stressed,
		rule: "in-sync after a takeover are the disks that answered (A.4, C1)"},
	{name: "SHRINK_BORROWED", features: featSnap, first: []uint64{firstSeeds[genSalvage] + 8},
		rule: "a pool returns the space that defragmenting has borrowed"},
	{name: "S_ACKED", tweak: stressed, rule: "a disk goes stale as of the commit point (A.4.4, C2)"},
	{name: "S_END", always: true, tweak: stressed, rule: "who is left out of F is stale as of C0 (A.1, C2)"},
	{name: "C32", tweak: stressed, rule: "liars are stale as of 0 (A.1, C32)"},
	{name: "RECON_NOHIST", tweak: stressed, rule: "reports are filtered by the history (A.4, C10)"},
	{name: "STALE_NO_CAS", tweak: stressed, rule: "Stale compares epoch and version (A.1, C7)"},
	{name: "INSYNC_NO_CAS", tweak: stressed, rule: "InSync compares epoch and version (A.1, C7)"},
	{name: "JOIN_INFLIGHT", tweak: stressed,
		rule: "Regions only when the batches formed without the disk have committed (A.4.5, C23)"},
	{name: "MISSED_INFLIGHT", tweak: stressed,
		rule: "a disk that was given up lacks what was on its way to it (A.4.5)"},
	{name: "FILL_UNLOCKED", tweak: stressed, rule: "a Fill is made under the region's lock (A.4.5, C13)"},
	{name: "READ_MIX", tweak: stressed, rule: "a rebuild takes k blocks as of one seq (A.4.6, C14)"},
	{name: "READ_UNCOMMITTED", tweak: stressed, rule: "reads see the committed view (A.4.6, C14)"},
	{name: "REUSE_EARLY", always: true, tweak: stressed,
		rule: "a block's memory is used again when its disk has it (A.4.2)"},
	{name: "C19", tweak: controlled, rule: "a reservation is answered when the pipeline is clean (A.4.8, C19)"},
	{name: "APPLY_EARLY", always: true, tweak: stressed, rule: "nothing is applied before it is committed (A.3, M3)"},
	{name: "SUPERSEDED_EARLY", tweak: stressed, rule: "a block is left out only for a later one that stays (A.3, M3)"},
	{name: "APPLY_PASSED", tweak: stressed, rule: "what changes where records go waits until they are in place (A.3)"},
	{name: "C25", always: true, tweak: stressed,
		rule: "only what the durable commit point covers is applied (A.3, C25)"},
	{name: "NO_FENCE", tweak: stressed, rule: "a disk refuses lower epochs (A.3, C10)"},
	{name: "FENCE_VOLATILE", always: true, tweak: stressed, rule: "the fence is durable before the report (A.3, C10)"},
	{name: "NO_TRUNC", always: true, tweak: stressed, rule: "Start drops what the history declares void (A.3, C10)"},
	{name: "TRUNC_BY_SEQ", tweak: stressed, rule: "records are cut by epoch and seq (A.3, C10)"},
	{name: "FILL_NO_BASE", always: true, tweak: stressed, rule: "the last Fill raises base and commit (A.3, C9)"},
	{name: "REFILL_VOLATILE", tweak: stressed,
		rule: "what was refilled is durable before the last Fill is answered (A.3, C9)"},
	{name: "REPAIR_DROPS", tweak: stressed, rule: "a Fill kills images only of its own blocks (A.3, C21)"},
	{name: "C22", tweak: stressed, rule: "a disk hears one stream (A.3, C22)"},
	{name: "C15c", tweak: stressed, rule: "damage is no torn tail (A.3, C15)"},
	{name: "C26", tweak: stressed, rule: "a disk remembers that it lied (A.3, C26)"},
	{name: "C27", tweak: stressed, rule: "a live shard is never made anew silently (A.3, C27)"},
	{name: "READ_ANY_OWNER", tweak: leased, rule: "no answer without a lease (A.2, C14)"},
	{name: "QUEUE_FLUSH", always: true, first: []uint64{10000000}, tweak: stressed,
		rule: "queued frames leave before a change takes effect (A.2)"},
	{name: "QUEUE_LEASE", always: true, first: []uint64{10000000}, tweak: leased,
		rule: "queued frames end with their lease (A.2)"},
	{name: "QUEUE_PAYLOAD", always: true, first: []uint64{10000002}, tweak: stressed,
		rule: "the blocks of queued frames are not reused (A.2)"},
	{name: "C3", always: true, tweak: leased, rule: "a restart is another incarnation (A.1, C3)"},
	{name: "C31", tweak: stressed, rule: "frames from before the takeover are nobody's (A.4.12, C31)"},
	{name: "C16b", tweak: stressed, rule: "a Fill carries the region's seq (A.3, C16)"},
	{name: "C15a", tweak: stressed, rule: "liars are left out (A.4, C15)"},
	{name: "FORGET_PROMISE", tweak: leased, rule: "a voter is silent for Dmax after its start (A.2, C5)"},
	{name: "FORGET_REVOKE", tweak: leased, rule: "a revocation is durable (A.2, C5)"},
	{name: "NOT_BINDING", tweak: leased, rule: "a Yes to a revocation binds the voter (A.2, C5)"},
	{name: "NOT_JOINT", tweak: leased, rule: "lease voters change through a joint phase (A.1, C6)"},
	{name: "KEEP_OLD_LEASE", tweak: leased, rule: "the lease is computed anew when the voters change (A.2, C6)"},
	{name: "BOOT_NO_PROOF", tweak: leased, rule: "a held term needs proof of death (A.1, C30)"},
	{name: "TAKEOVER_LIVE", tweak: leased, rule: "no takeover from a living owner (A.1)"},
	{name: "RECOVER_LABELS", always: true, tweak: refounded, first: []uint64{12, 1084},
		rule: "disks of a founding that is lost are the next one's"},
	{name: "RECOVER_OLD_LOG", tweak: refounded, rule: "a disk may know more than any log that is left"},
	{name: "RECOVER_ALONE", tweak: refounded, rule: "missing disks may have gone on alone"},
	{name: "REFOUND_GROWTH", tweak: refounded, rule: "disks keep growths that a new cluster does not know"},
	{name: "REFOUND_PLANNED", tweak: refounded, rule: "a growth that was used is not made again"},
	{name: "RECOVER_GROWN", tweak: refounded, rule: "rosters say that a volume has grown"},
	{name: "REFOUND_EPOCH", tweak: refounded, rule: "a new cluster's epochs are above all promises"},
	{name: "UNSURE", tweak: refounded, rule: "a takeover waits for disks that may have gone on alone"},
	{name: "D1", tweak: refounded, rule: "nothing is answered before all have the first roster (in-sync lists)"},
	{name: "D3", tweak: refounded, rule: "nothing commits before all know who has left (in-sync lists)"},
	{name: "UNCOPIED", tweak: refounded,
		rule: "settings are answered when more disks have a copy than may fail (A.4.8)"},
	{name: "FORCE_MIX", tweak: bereft, rule: "what nobody knows has changed"},
	{name: "FORCE_GAP", tweak: bereft, rule: "batches that only lost disks had are passed over"},
	{name: "FORCE_SEQ", tweak: bereft, rule: "seqs are never given anew"},
	{name: "FORCE_EARLY", tweak: bereft, rule: "writes wait for k disks"},
	{name: "FORCE_RETURN", tweak: bereft, rule: "a disk that was given up is empty"},
	{name: "FORCE_ORDER", tweak: bereft, rule: "who has missed the least is filled first"},
	{name: "FORCE_UNC", tweak: bereft, rule: "no error before all disks are there"},
	{name: "FORCE_OLD", tweak: bereft, rule: "old data are no source"},
	{name: "FORCE_WITNESS", tweak: bereft, rule: "who was filled without knowing knows nothing"},
	{name: "FORCE_BARE", tweak: bereft, rule: "a parity beside a hole is lost"},
	{name: "P16", always: true, tweak: crowded, rule: "the shards of an extent lie on different machines"},
	{name: "P17", always: true, tweak: crowded, rule: "no machine has half of the votes"},
	{name: "T1", always: true, tweak: moving, rule: "every batch goes to the twins, too (A.6)"},
	{name: "T2", tweak: moving, rule: "a region counts as copied when its disk has it (A.6)"},
	{name: "T3", tweak: moving, rule: "no exchange before all is copied (A.6)"},
	{name: "T4", tweak: moving, rule: "a twin is refilled with its disk (A.6)"},
	{name: "T5", tweak: moving, rule: "a twin is none of the k (A.6)"},
	{name: "TWIN_APART", tweak: moving, rule: "a twin meets no other shard of its extent (A.6, T13)"},
	{name: "PARITY_IN_SYNC", tweak: moving, rule: "new parity is stale until it is filled (A.6, T15)"},
	{name: "T16", tweak: moving, rule: "every batch goes to the twins of another layout, too (A.6)"},
	{name: "T18", tweak: moving, rule: "what a disk has missed of these is copied again (A.6)"},
	{name: "LATE_DISK", always: true, tweak: failing, rule: "a late recovery takes no number from another disk"},
	{name: "PARENT_PIN", always: true, clones: true, rule: "a clone pins its origin snapshot"},
	{name: "INHERIT_PART", always: true, clones: true, rule: "a partial write fetches its block"},
	{name: "INHERIT_ZEROS", clones: true, rule: "zeros over an inherited block are stored"},
	{name: "FLATTEN_OLDEST", clones: true, rule: "a flatten copies for the oldest tree"},
	{name: "G1", always: true, groups: true, first: []uint64{7},
		rule: "no hold is released before all members have cut"},
	{name: "G2", always: true, groups: true, rule: "writes that wait in the map are held too"},
	{name: "G3", always: true, groups: true, rule: "an expired hold fails the set"},
	{name: "G4", always: true, groups: true, first: []uint64{8}, rule: "a commit names the epochs of the cuts"},
	{name: "G5", always: true, groups: true, first: []uint64{4}, rule: "a volume is cut once for each set"},
	{name: "G6", always: true, groups: true, rule: "only sealed members commit"},
	{name: "G7", always: true, groups: true, rule: "a volume is in one unfinished set"},
	{name: "G8", always: true, groups: true, rule: "holds begin when all members are prepared"},
	{name: "G10", always: true, groups: true, first: []uint64{15}, rule: "a full member is cut like any other"},
	{name: "G12", always: true, groups: true, rule: "all members are checked before a rollback"},
	{name: "G7_ABANDONED", always: true, groups: true, first: []uint64{3},
		rule: "a leader aborts abandoned sets"},
	{name: "HOLD_TIMER", always: true, groups: true, rule: "a hold ends by itself"},
	{name: "G11", always: true, groups: true, first: tightGroupSeeds(), rule: "sets give way as a whole"},
	{name: "RELIEF_GAIN", groups: true, first: tightGroupSeeds(), rule: "a deletion for space helps a write"},
	{name: "G12_LATE", always: true, groups: true, rule: "a late rollback is void"},
	{name: "G12_ONCE", groups: true, rule: "a later leader does not repeat a request"},
	{name: "G13", always: true, groups: true, rule: "members are closed during a rollback"},
	{name: "G14", always: true, groups: true, first: []uint64{11}, rule: "a group is cloned whole or not at all"},
	{name: "G9", always: true, groups: true, tweak: refounded, rule: "forgotten sets keep their snapshots"},
	{name: "G13_UNCOPIED", always: true, groups: true, tweak: refounded, rule: "a rollback waits for metadata backups"},
	{name: "P13", always: true, racks: true, first: []uint64{1}, rule: "no rack has half of the votes"},
	{name: "P15", always: true, racks: true, predict: true, first: []uint64{1},
		rule: "a rack may fail only if shards and votes survive all its nodes"},
	{name: "STOP_SHARDS", always: true, predict: true, first: []uint64{2},
		rule: "a node may stop only if enough shards remain"},
	{name: "STOP_QUORUM", always: true, predict: true, first: []uint64{13},
		rule: "a node may stop only if a quorum remains"},
	{name: "TOLERATES_STALE", always: true, predict: true, first: []uint64{2},
		rule: "only in-sync disks that work count as redundancy"},
	{name: "TOLERATES_QUORUM", always: true, predict: true, first: []uint64{9},
		rule: "node failures are bounded by the quorum"},
	{name: "HEALTHY_STALE", always: true, predict: true, first: []uint64{2},
		rule: "a volume with a stale disk is not healthy"},
	{name: "SPACE_PARITY", always: true, predict: true, first: []uint64{12},
		rule: "available space excludes parity"},
	{name: "BYPASS_WRITE", always: true, features: featNVMe,
		rule: "a write ends the runs that it changes"},
	{name: "ZERO_ONLY_UNUSED", always: true, features: featForce | featSnap, first: []uint64{firstSeeds[genSalvage]},
		rule: "lost blocks that are in use never turn into zeros"},
	{name: "BYPASS_PENDING", always: true, features: featNVMe,
		rule: "no run begins beside an unfinished write"},
	{name: "BYPASS_MEMORY", always: true, features: featNVMe,
		rule: "a run's memory outlives its answers"},
	{name: "BUFFER_KEPT", always: true, features: featNVMe,
		rule: "a long record keeps its received buffer"},
	{name: "N2_GRANT", always: true, features: featNVMe,
		rule: "an NVMe write needs the grant"},
	{name: "N4_EPOCH", always: true, features: featNVMe,
		rule: "a grant ends with the epoch"},
	{name: "N16_GRANT", always: true, features: featReserve, rule: "a reservation command needs the grant"},
	{name: "N18_CONFLICT", always: true, features: featReserve, rule: "a reservation excludes hosts"},
	{name: "N17_ONCE", features: featReserve, rule: "a reservation command applies once"},
	{name: "N18_DRAIN", features: featReserve, rule: "a preemption waits for admitted writes"},
	{name: "N8", always: true, features: featNVMe | featAccess,
		rule: "an ended subsystem never returns"},
	{name: "N9_BARRIER", always: true, features: featNVMe | featAccess,
		rule: "a lagging node refuses no host"},
	{name: "N10_ENDED", always: true, features: featNVMe | featSnap,
		rule: "a rollback fences NVMe hosts"},
	{name: "WON_FOR_EVER", tweak: controlled, rule: "who won is told so only while it is true (A.1, C20)"},
}

// TestMutations switches one rule off after the other: some seed must fail.
func TestMutations(t *testing.T) {
	fmt.Print("| mutation | rule switched off | first seed | noticed as |\n|---|---|---|---|\n")
	for _, m := range mutations {
		if !(m.name == *mutationOnly || *mutationOnly == "" && m.always || *mutationOnly == "all") {
			continue
		}
		t.Run(m.name, func(t *testing.T) {
			defer rule.SwitchOff("")
			mode := modes{clone: m.clones, group: m.groups, recover: m.groups && m.tweak != nil,
				racks: m.racks, predict: m.predict}
			seeds, o := m.first, mode.apply(options{profile: m.tweak})
			start := *mutationStart
			if len(m.first) > 0 && generation(m.first[0]) > generation(start) {
				start = firstSeeds[generation(m.first[0])] // earlier generations may lack the feature
			}
			if m.features != 0 {
				o, start = options{features: m.features, only: true}, max(start, firstSeeds[genNVMe])
			}
			for s := range *mutationSeeds {
				seeds = append(seeds, start+uint64(s))
			}
			for _, seed := range seeds {
				rule.SwitchOff(m.name)
				r := runSeed(t, seed, o)
				if r.failure == "" {
					continue
				}
				rule.SwitchOff("")
				if with := runSeed(t, seed, o); with.failure != "" { // proves nothing about the rule
					t.Errorf("seed %d fails with all rules in force, too: %s", seed, with.failure)
					continue
				}
				how, _, _ := strings.Cut(r.failure, "\n")
				fmt.Printf("| %s | %s | %d | %s |\n", m.name, m.rule, seed, how[:min(len(how), 140)])
				return
			}
			fmt.Printf("| %s | %s | none of %d | |\n", m.name, m.rule, len(seeds))
			t.Errorf("no seed noticed that %s is off", m.name)
		})
	}
}

// TestMutationsOfScenarios runs a scenario once more with its rule switched off: it must fail.
func TestMutationsOfScenarios(t *testing.T) {
	rules.Noticed(t, map[string]string{
		"LATE_DISK": "TestASpareDiskWorksOnWhenTheFormerOneRecoversLate",
		"T10":       "TestAMigrationWaitsForMetadataBackups",
		"L11":       "TestTheAgeRuleStarvesNobodyWhenCommitsAreSlow_L11",
		"DETACHED":  "TestFenceSeeds",
		"UNCOPIED":  "TestAnAcknowledgedSettingSurvivesTheLossOfAllLogs",
		"N2_GRANT":  "TestNoGhostWriteOnAnOldConnection",
		"N4_EPOCH":  "TestNoGhostWriteAfterOwnershipReturns",
		"N4_JUMP":   "TestNoGhostWriteOfADeadHost",
	}, "-lines", "1")
}
