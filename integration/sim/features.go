package sim

import (
	"fmt"
	"slices"
	"strings"
)

// featureSet is a set of rows of the feature table.
type featureSet uint32

const (
	featMachines featureSet = 1 << iota
	featRacks
	featClone
	featGroup
	featSnap
	featFull
	featGrow
	featRecreate
	featShelves
	featControl
	featAccess
	featMembers
	featSAN
	featStand
	featSpare
	featDamage
	featRecover
	featForce
	featMove
	featPredict
	featHardDisks
	featNVMe
	featNoSAN
	featThrottle
	featReserve
	featRestore
	featCaches
	featImages
)

// has reports whether the set contains any of some features.
func (f featureSet) has(some featureSet) bool { return f&some != 0 }

// A feature is a load, an operator or a kind of fault that a seed of genCombined may draw.
type feature struct {
	id     featureSet
	name   string               // also its flag
	chance float64              // 0: only on request
	add    func(*shape, random) // never removes another feature's work; nil: playCombined does it all
	events []string             // a run has exercised the feature if it has counted one of these
}

// features is applied in order: the topology, then the volumes, then the faults.
var features = []feature{
	{featMachines, "machines", 0.15, addMachines, []string{"machine may fail"}},
	{featRacks, "racks", 0.2, addRacks, []string{"rack lost", "rack may fail"}},
	{featClone, "clone", 0.4, addClones, []string{"clone with 1 ancestors"}},
	{featGroup, "group", 0.4, addGroup, []string{"consistent state read"}},
	{featSnap, "snap", 0.5, addSnapshots, []string{"snapshot read"}},
	{featFull, "full", 0.25, addFullDisks, []string{"disks full"}},
	{featGrow, "grow", 0.3, nil, []string{"volume grown"}},
	{featRecreate, "recreate", 0.2, addFaults(0.5, faultRecreate), namesOf(faultRecreate)},
	{featShelves, "shelves", 0.15, func(s *shape, _ random) { s.spreadOverShelves() }, []string{"shelf added"}},
	{featControl, "control", 0.25, addControl, []string{"mask edit"}},
	{featAccess, "access", 0.25, nil, []string{"detach"}},
	{featMembers, "members", 0.2, addMembers, namesOf(faultJoin)},
	{featSAN, "san", 0.25, addSANFaults, namesOf(faultPort, faultPath, faultStorm, faultSmallOnly, faultMACLost)},
	{featStand, "stand", 0.15, addStoppedClocks, namesOf(faultClockStands)},
	{featSpare, "spare", 0.3, addSpares, []string{"spare disk used"}},
	{featDamage, "damage", 0.25, addDamage, namesOf(faultRot, faultDiskGone, faultReads)},
	{featRecover, "recover", 0.35, func(s *shape, _ random) { s.recovers = true }, []string{"cluster recovered"}},
	{featForce, "force", 0.3, func(s *shape, _ random) { s.loses = true }, []string{"volume forced"}},
	{featMove, "move", 0.45, func(s *shape, _ random) { withMoves(s) }, []string{"shards moved"}},
	{featPredict, "predict", 0.15, nil, []string{"may stop", "is healthy", "tolerates disks", "tolerates nodes"}},
	{featHardDisks, "hdd", 0.3, nil, []string{"hard disk opened"}},
	{featNVMe, "nvme", 0.3, addNVMe, []string{"NVMe write"}},
	{featNoSAN, "nosan", 0.15, removeSAN, []string{"NVMe write"}},
	{featThrottle, "throttle", 0.25, addFaults(1, faultThrottle), namesOf(faultThrottle)},
	{featReserve, "reserve", 0.3, addReservations, []string{"NVMe reservation conflict"}},
	{featRestore, "restore", 0, addRestores, []string{imageRestored}},
	{featCaches, "caches", 0, addCuts, []string{cacheLost}},
	{featImages, "images", 0, addCuts, []string{imageInRun}},
}

// exclusions lists the pairs that cannot run: one with any of others. These are limits of the
// checkers, not of Clade.
var exclusions = []struct {
	one, others featureSet
	reason      string
}{
	{featGroup, featSnap | featClone | featRecreate,
		"the application's history has no step for rolling back or deleting a single member"},
	{featGroup, featControl | featAccess, "the application does not expect a request to be refused"},
	{featClone, featGrow | featRecreate | featAccess,
		"the cloner deletes and creates the volumes that the other operator works on"},
	{featForce, featControl | featAccess | featRecreate, "a forced volume must accept a complete rewrite"},
	{featForce, featDamage, "the checker cannot tell which rows are lost if the remaining disks are damaged"},
	{featRecover, featRecreate | featAccess,
		"a recovery without some machines may forget a deletion or a detach, which the checker takes as final"},
	{featRecover, featMembers, "joining hosts have fixed node ids, and a recovery assigns new ones"},
	{featAccess, featRecreate, "attachments are tracked for one volume"},
	{featFull, featGrow | featPredict, "the growth or the write that is demanded may rightly lack space"},
	{featNoSAN, featControl | featSAN, "these need AoE hosts"},
	{featReserve, featControl | featSAN, "these need AoE hosts"},
	{featReserve, featGroup | featForce, "the application and the rewrite do not expect a conflict"},
	{featReserve, featRecover, "a recovery may forget a decision that no host has seen, but the checker has"},
	{featRestore,
		^(featRestore | featMachines | featRacks | featSpare | featMove | featHardDisks | featNVMe | featNoSAN),
		"their checkers assume a single history"},
	{featCuts, featSpare | featDamage | featForce | featRecover, "together they may exceed the redundancy"},
	{featCuts, featControl | featAccess | featReserve | featFull, "reads and writes after a cut must not be refused"},
	{featCuts, featMembers | featRecreate | featPredict, "a cut expects the same nodes and volumes throughout"},
}

// conflict returns why a set cannot run, or nil.
func (f featureSet) conflict() error {
	for _, x := range exclusions {
		if f.has(x.one) && f.has(x.others) {
			return fmt.Errorf("%s cannot be combined with %s: %s", x.one, f&x.others, x.reason)
		}
	}
	return nil
}

// conflictFor is conflict for the generation of a seed.
func (f featureSet) conflictFor(seed uint64) error {
	if f.has(featForce) && f.has(featMapped) && generation(seed) < genSalvage {
		return fmt.Errorf("%s needs a seed of at least %d", f&(featForce|featMapped), firstSeeds[genSalvage])
	}
	return f.conflict()
}

// String returns the flags that select the set.
func (f featureSet) String() string {
	var flags []string
	for _, x := range features {
		if f.has(x.id) {
			flags = append(flags, "-"+x.name)
		}
	}
	return strings.Join(flags, " ")
}

// drawFeatures adds a seed's own choice to the required features. The order is random, so that
// neither side of an exclusion always wins.
func drawFeatures(seed uint64, required featureSet) featureSet {
	r := newRandom(seed, "features")
	set := required
	known := slices.IndexFunc(features, func(x feature) bool { return x.chance == 0 })
	if generation(seed) < genReserve {
		known = slices.IndexFunc(features, func(x feature) bool { return x.id == featReserve })
	}
	if generation(seed) < genThrottle {
		known = slices.IndexFunc(features, func(x feature) bool { return x.id == featThrottle })
	}
	if generation(seed) < genNVMe {
		known = slices.IndexFunc(features, func(x feature) bool { return x.id == featNVMe })
	}
	for _, i := range r.Perm(known) {
		if with := set | features[i].id; r.chance(features[i].chance) && with.conflictFor(seed) == nil {
			set = with
		}
	}
	return set
}

// exercised returns the features of the set that took effect in a run.
func (f featureSet) exercised(count *faultCount) (set featureSet) {
	for _, x := range features {
		if f.has(x.id) && slices.ContainsFunc(x.events, func(e string) bool { return count.counts[e] > 0 }) {
			set |= x.id
		}
	}
	return set
}

func namesOf(kinds ...faultKind) (names []string) {
	for _, kind := range kinds {
		names = append(names, faultNames[kind])
	}
	return names
}
