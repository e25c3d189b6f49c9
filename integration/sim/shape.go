package sim

import (
	"fmt"
	"strings"

	"clade/aoe/initiator"
	"clade/membership"
)

// volumeShape is one volume of a run.
type volumeShape struct {
	slot      membership.Slot
	k, m      int
	unitBytes int
	sizeMiB   int
	extentMiB uint32
	perDisk   bool // failure domain disk instead of node
	strict    bool
	thin      bool
	snapshots bool // an operator takes some
	tight     bool // the disks have little more room than it needs
	grouped   bool // it is a member of the group
	clone     bool // the slot starts empty, and gets clones

	shelved       bool // the run has several shelves
	overcommitted bool // the disks have much less space than its size
}

// initiatorShape is one initiator and its habits.
type initiatorShape struct {
	mode       initiator.Mode
	mtu        int
	depth      int     // operations outstanding per volume
	reads      float64 // fraction
	sectorsMax int     // per operation
	hot        int     // it works on so many places of the volume
	thinkNs    int64
	control    float64 // fraction of operations that are config or reservation requests
	streams    bool    // most of its writes are long ones, from one end of the volume to the other
	unaligned  bool    // now and then it writes a stream that ends within a stripe
	scans      bool    // it reads sequentially, and writes just ahead of that
	scatters   bool    // all requests have sectorsMax sectors; at random offsets, unless it streams
	nvme       bool    // it uses NVMe/TCP instead of AoE
	readsBack  bool    // it only reads, after a power cut
}

// faultKind names a fault that the simulator injects by itself, at random times.
type faultKind int

const (
	faultCrash        faultKind = iota // kill -9, the guardian proves the death
	faultCrashNoProof                  // kill -9 of guardian and child
	faultPower                         // one host loses power: unsynced sectors kept, dropped or torn
	faultPowerAll                      // all hosts lose power
	faultPause                         // SIGSTOP
	faultFreeze                        // the whole machine stops, as a guest that is moved; its clock counts on
	faultClockStands                   // the same, and its clock does not count it: within the margin, or all volumes strict
	faultClockSet                      // the wall clock is set, which looks as if the machine had been frozen
	faultPartition                     // one node cut from all others, both ways
	faultCutOneWay                     // one direction of one pair
	faultReset                         // connections reset
	faultPort                          // a SAN port without carrier
	faultPath                          // a whole SAN path down
	faultStorm                         // a SAN path with much loss, duplication and delay
	faultSlowDisk                      // a disk a hundred times slower
	faultRot                           // sectors of a victim's data area go bad
	faultDiskGone                      // a victim's disk stops answering for a while
	faultLie                           // power loss of a victim whose disk has lied about its last syncs
	faultWitness                       // the witness dies for long
	faultHandoff                       // an operator moves a volume
	faultDrain                         // an operator drains a node for a while
	faultJoin                          // a spare node joins, and becomes a voter
	faultLeave                         // a former spare leaves
	faultRecreate                      // an operator deletes a volume and makes a new one in its slot
	faultReads                         // a victim's disk is written, but not read, for a while
	faultSmallOnly                     // a SAN port carries small frames only
	faultMACLost                       // a SAN port drops what is sent to one of the serving MACs
	faultDiskFails                     // a disk fails, and comes back as it was
	faultSlowRecovery                  // a disk takes longer to open
	faultEmpty                         // an operator has data move, or changes his mind
	faultThrottle                      // disks, data directories and links get a finite rate
	faultKinds
)

var faultNames = [faultKinds]string{"crash", "crash without proof", "power loss of one host", "power loss of all hosts", "pause",
	"machine frozen", "machine frozen, clock stands", "wall clock set",
	"partition of one node", "one-way cut", "connection reset", "SAN port down", "SAN path down", "SAN storm", "slow disk",
	"bad sectors", "disk gone", "disk that lied", "witness lost", "handoff", "drain", "node joins", "node leaves", "volume made anew",
	"reads fail", "small frames only", "frames to one MAC lost", "disk fails and comes back", "slow recovery",
	"command about moves", "throttled"}

// shape is what a seed chooses before anything runs.
type shape struct {
	seed         uint64
	nodes        int
	witness      bool // the last node has no disks
	spares       int  // hosts that may join and leave, without disks; every other one as a witness
	disksPerNode int
	topology     topology
	paths        int
	volumes      []volumeShape
	initiators   []initiatorShape
	drift        []float64 // clock rate per node
	guardian     bool
	safetyNs     int64
	livenessNs   int64
	afterNs      int64 // load after the last fault
	faultEachNs  int64 // mean time between faults
	rates        [faultKinds]float64
	damage       bool // data of the victims may be damaged; then only their nodes fail
	ether        etherFaults
	peerDelayNs  int64
	disk         struct{ opNs, syncNs, sizeMiB int64 } // how long disks take, and how large they are
	cacheBytes   int                                   // of each owner: small, so that reads and old bytes come from disks
	lateBytes    int                                   // that each disk leaves in its journal: few, so that records are written in place while others come
	recovers     bool                                  // it is founded anew, at least once
	loses        bool                                  // its volumes lose more disks for good than they bear
	features     featureSet                            // from genCombined on
	spareNs      int64                                 // a disk that is lost for so long gets a spare one in its place; 0: none does
}

// options change what a seed would choose, for scenario tests and small runs.
type options struct {
	shelves  bool // the volumes are on several shelves
	quiet    bool // no faults at all
	level    int  // the cluster's feature level; 0: the newest
	nodes    int
	safetyNs int64
	tweak    func(*shape)
	profile  profile      // nil: the seed's own
	script   func(*world) // scripted faults instead of random ones
	flags    string       // that a replay needs, if the shape does not show them
	echo     func(string) // every line of the timeline as it happens

	features featureSet // that a seed of genCombined must have
	only     bool       // the seed draws no others
	without  cutKinds   // what its power cuts must not do
}

// combines reports whether the feature table shapes a run, instead of a profile or a test.
func (o options) combines(seed uint64) bool {
	return generation(seed) >= genCombined && o.profile == nil && o.tweak == nil && o.script == nil
}

func newShape(seed uint64, o options) shape {
	r := newRandom(seed, "shape")
	s := shape{seed: seed, livenessNs: 10 * second, safetyNs: r.between(4, 12) * second}
	s.disk.sizeMiB = 64
	s.nodes = pick(r, 1, 1, 2, 3, 3, 3, 4, 5, 5, 6, 7)
	if o.nodes > 0 {
		s.nodes = o.nodes
	}
	s.witness = s.nodes >= 3 && r.chance(0.3)
	s.spares = pick(r, 0, 0, 1, 2)
	s.disksPerNode = pick(r, 1, 1, 1, 2, 3)
	if s.nodes == 1 {
		s.disksPerNode = pick(r, 1, 2, 3, 4)
	}
	s.paths = pick(r, 1, 1, 2)
	s.chooseVolumes(r)
	s.chooseInitiators(r)
	for range s.nodes {
		rate := 1.0
		if r.chance(0.7) {
			rate += (r.Float64()*2 - 1) * 0.0099
		}
		s.drift = append(s.drift, rate)
	}
	s.guardian = r.chance(0.7)
	s.ether = etherFaults{delayNs: r.between(5, 60) * us, lateNs: r.between(1, 40) * ms}
	if r.chance(0.6) {
		s.ether.loss, s.ether.dup, s.ether.late = r.Float64()*0.01, r.Float64()*0.01, r.Float64()*0.01
	}
	s.peerDelayNs = pick(r, 30*us, 100*us, 300*us, 2*ms)
	s.disk.opNs = pick(r, 5*us, 20*us, 100*us)
	s.disk.syncNs = pick(r, 50*us, 300*us, 2*ms, 8*ms)
	s.cacheBytes = pick(r, 64<<10, 512<<10, 8<<20)
	s.lateBytes = pick(newRandom(s.seed, "late"), 1, 256<<10, 32<<20)
	if newRandom(s.seed, "stream").chance(0.15) {
		s.initiators[0].streams, s.lateBytes = true, 32<<20
	}
	s.faultEachNs = r.between(60, 1200) * ms
	s.damage = r.chance(0.3)
	for i := range s.rates[:faultReads] {
		if r.chance(0.5) {
			s.rates[i] = r.Float64()
		}
	}
	s.rates[faultPowerAll] *= 0.3
	s.rates[faultRecreate] *= 0.3
	switch {
	case !o.combines(seed):
		s.applyProfile(r, o)
	case o.only:
		s.combine(o.features)
	default:
		s.combine(drawFeatures(seed, o.features))
	}
	return s
}

// applyProfile finishes the shape of a run that does not use the feature table.
func (s *shape) applyProfile(r random, o options) {
	bend := o.profile
	if bend == nil {
		bend = profileOf(s.seed)
	}
	if o.nodes == 0 {
		bend(s)
	}
	s.chooseNewer()
	s.afterNs = pick(r, second, second, second, 2*second, 5*second)
	if s.recovers {
		s.afterNs = 300 * ms
	}
	if o.safetyNs > 0 {
		s.safetyNs = o.safetyNs
	}
	if o.quiet {
		s.rates = [faultKinds]float64{}
		s.ether.loss, s.ether.dup, s.ether.late = 0, 0, 0
	}
	if o.tweak != nil {
		o.tweak(s)
	}
	s.maySnapshot(&o)
	s.dropImpossible()
	if o.shelves {
		s.spreadOverShelves()
	}
}

// dropImpossible takes the faults out that the rest of the shape rules out.
func (s *shape) dropImpossible() {
	if !s.damage {
		s.rates[faultRot], s.rates[faultDiskGone], s.rates[faultLie], s.rates[faultReads] = 0, 0, 0, 0
	}
	if s.rates[faultLie] > 0 { // what would move a volume away from who can find the liar out
		for _, f := range []faultKind{faultPort, faultPath, faultStorm, faultHandoff, faultDrain, faultSmallOnly, faultMACLost} {
			s.rates[f] = 0
		}
	}
	if !s.witness {
		s.rates[faultWitness] = 0
	}
	if s.spares == 0 {
		s.rates[faultJoin], s.rates[faultLeave] = 0, 0
	}
}

// chooseNewer chooses what earlier seeds do not know.
func (s *shape) chooseNewer() {
	if s.spareNs == 0 && !s.damage && generation(s.seed) >= genSpares {
		s.spareNs = pick(newRandom(s.seed, "spare disks"), 0, 0, 300*ms, second)
	}
	if s.damage && generation(s.seed) >= genSpares {
		s.rates[faultReads] = newRandom(s.seed, "reads fail").Float64()
	}
	if generation(s.seed) >= genFrameLoss {
		r := newRandom(s.seed, "frames lost")
		s.rates[faultSmallOnly], s.rates[faultMACLost] = r.Float64(), r.Float64()
	}
	if generation(s.seed) >= genFailingDisk {
		r := newRandom(s.seed, "disks fail")
		s.rates[faultDiskFails], s.rates[faultSlowRecovery] = max(s.rates[faultDiskFails], r.Float64()), r.Float64()/2
	}
}

// driftOf returns the rate of a host's clock.
func (s *shape) driftOf(host int) float64 {
	if host < len(s.drift) {
		return s.drift[host]
	}
	return 1
}

// allStrict says that every volume asks its disks before it believes its lease.
func (s *shape) allStrict() bool {
	for _, v := range s.volumes {
		if !v.strict {
			return false
		}
	}
	return true
}

func (s *shape) storageNodes() int {
	if s.witness {
		return s.nodes - 1
	}
	return s.nodes
}

func (s *shape) chooseVolumes(r random) {
	layouts := [][2]int{{1, 0}, {1, 1}, {1, 2}, {2, 1}, {3, 2}, {4, 2}}
	for slot := range 1 + r.IntN(3) {
		var fit []volumeShape
		for _, l := range layouts {
			width := l[0] + l[1]
			switch {
			case width <= s.storageNodes():
				weight := 1 + 2*l[1]
				for range weight {
					fit = append(fit, volumeShape{k: l[0], m: l[1]})
				}
			case width <= s.storageNodes()*s.disksPerNode:
				fit = append(fit, volumeShape{k: l[0], m: l[1], perDisk: true})
			}
		}
		v := fit[r.IntN(len(fit))]
		v.slot = membership.Slot(slot)
		v.unitBytes = pick(r, 4096, 8192, 65536, 1<<20)
		v.extentMiB = uint32(v.k * int(r.between(1, 3)))
		v.sizeMiB = int(v.extentMiB) * int(r.between(1, 2))
		v.strict = r.chance(0.1)
		s.volumes = append(s.volumes, v)
	}
}

func (s *shape) chooseInitiators(r random) {
	for range 1 + r.IntN(3) {
		i := initiatorShape{
			mode:       pick(r, initiator.ModeLibrary, initiator.ModeLibrary, initiator.ModeLinux, initiator.ModeIPXE),
			mtu:        pick(r, 1500, 4200, 9000),
			depth:      pick(r, 1, 2, 4),
			reads:      pick(r, 0.1, 0.5, 0.8),
			sectorsMax: pick(r, 1, 8, 8, 16, 40),
			hot:        pick(r, 1, 3, 10, 50),
			thinkNs:    pick(r, 3*ms, 10*ms, 30*ms),
		}
		if r.chance(0.4) {
			i.control = 0.02 + r.Float64()*0.1
		}
		s.initiators = append(s.initiators, i)
	}
}

// String describes the shape in a few lines.
func (s *shape) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d: %d nodes", s.seed, s.nodes)
	if s.topology.machines != "" {
		b.WriteString(" on the machines " + s.topology.machines)
	}
	if s.topology.racks != "" {
		fmt.Fprintf(&b, " in the racks %s, classes %t", s.topology.racks, s.topology.classes)
	}
	if s.witness {
		b.WriteString(" (one a witness)")
	}
	if s.spares > 0 {
		fmt.Fprintf(&b, " and %d spares", s.spares)
	}
	fmt.Fprintf(&b, ", %d disks each, %d SAN paths, guardian %v, safety %.1f s;", s.disksPerNode, s.paths, s.guardian, float64(s.safetyNs)/1e9)
	for _, v := range s.volumes {
		domain := "node"
		if v.perDisk {
			domain = "disk"
		}
		fmt.Fprintf(&b, " slot %d %d+%d unit %d KiB %d MiB per %s;", v.slot, v.k, v.m, v.unitBytes>>10, v.sizeMiB, domain)
		if v.snapshots {
			fmt.Fprintf(&b, " snapshots, thin %t, tight %t;", v.thin, v.tight)
		}
	}
	for i, n := range s.initiators {
		if n.nvme {
			fmt.Fprintf(&b, " i%d NVMe depth %d;", i+1, n.depth)
			continue
		}
		fmt.Fprintf(&b, " i%d mode %d mtu %d depth %d;", i+1, n.mode, n.mtu, n.depth)
	}
	b.WriteString(" faults:")
	for i, f := range s.rates {
		if f > 0 {
			fmt.Fprintf(&b, " %s %.2f,", faultNames[i], f)
		}
	}
	fmt.Fprintf(&b, " each %.2f s, damage %v", float64(s.faultEachNs)/1e9, s.damage)
	return b.String()
}
