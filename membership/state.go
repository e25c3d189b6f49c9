package membership

import (
	"cmp"
	"errors"
	"slices"

	"clade/aoe"
	"clade/raid"
)

// Limits of the replicated state. They bound memory and the length of a snapshot, whatever is proposed.
const (
	MaxNodes        = 64
	MaxDisks        = 4096
	MaxExtents      = 1 << 18
	MaxNameBytes    = 64
	MaxAddrBytes    = 256
	MaxSANPaths     = 16
	MaxCommandBytes = 64 << 10
)

// Reasons why a command has no effect. Result.Err wraps one of them, or one of package raid's.
var (
	ErrNotInit    = errors.New("the cluster is not initialised")
	ErrInvalid    = errors.New("invalid")
	ErrNotFound   = errors.New("not found")
	ErrExists     = errors.New("already used")
	ErrTerm       = errors.New("the node's lease term has moved on")
	ErrHeld       = errors.New("the node's lease term is held")
	ErrOwned      = errors.New("the owner may still be serving")
	ErrNotOwner   = errors.New("the proposer does not own the volume")
	ErrVotes      = errors.New("not enough votes")
	ErrInUse      = errors.New("in use")
	ErrNoSpace    = errors.New("not enough space")
	ErrFeature    = errors.New("feature level")
	ErrNotRelease = errors.New("not in this release")
)

// UUID is 16 random bytes.
type UUID [16]byte

// Node is a member of the cluster.
type Node struct {
	ID         raid.NodeID `json:"id"`
	Name       string      `json:"name"`
	Addr       string      `json:"addr"` // cluster address, host:port
	Host       string      `json:"host"` // host name of its machine; for people
	Key        UUID        `json:"key"`  // chosen by the joining process: makes NodeJoin repeatable
	Term       raid.Term   `json:"term"` // lease term (A.1)
	Held       bool        `json:"held"` // a process has Term by its own NodeBoot
	Witness    bool        `json:"witness"`
	Draining   bool        `json:"draining"`
	Leaving    bool        `json:"leaving"`     // leaving for good: the leader takes it out of the voters, then removes it
	MaxFeature int         `json:"max_feature"` // highest feature level of its binary
	SANPaths   int         `json:"san_paths"`
	ClockMark  int64       `json:"clock_mark"` // its clock in ms at its first command in this generation of log time; 0: none

	Public PublicKey `json:"public,omitzero"` // key by which other nodes know it

	Retires bool `json:"retires,omitempty"` // its data move to other nodes, then it leaves; feature level 9

	Machine Machine     `json:"machine,omitzero"` // feature level 9
	Clone   raid.NodeID `json:"clone,omitempty"`  // differs between machines with equal firmware: see cloneOf; feature level 9

	Rack string `json:"rack,omitempty"` // the same for all nodes of a machine; feature level 11
	// NeedsRack says that the node has joined a cluster with racks without naming its own. Its
	// disks get no shards until it has one. Feature level 12.
	NeedsRack bool `json:"needs_rack,omitempty"`

	NVMe Listeners `json:"nvme,omitempty"` // feature level 12

	Drains DrainScopes `json:"drains,omitempty"` // why it is Draining, if known; feature level 13

	Stop      StopRequest `json:"stop,omitzero"`       // this and the following: feature level 14
	Blocked   bool        `json:"blocked,omitempty"`   // an operator has revoked its key
	Successor raid.NodeID `json:"successor,omitempty"` // the node that has replaced it; 0: none

	Duties     Duties `json:"duties,omitempty"`      // this and the following: feature level 15
	LostDuties Duties `json:"lost_duties,omitempty"` // those of the node that it replaced, until it has them too

	Virtual bool `json:"virtual,omitempty"` // it has run, and maybe not on a physical machine; feature level 17
}

// DiskState says whether a disk can be used.
type DiskState string

// The states of a disk.
const (
	DiskOK       DiskState = "ok"
	DiskFailed   DiskState = "failed"   // takes no new shard
	DiskDetached DiskState = "detached" // takes no new shard; may be attached to another node
)

// Disk is a disk that the cluster knows.
type Disk struct {
	ID          raid.DiskID `json:"id"`
	UUID        UUID        `json:"uuid"`
	Node        raid.NodeID `json:"node"`
	AttachGen   uint64      `json:"attach_gen"` // grows with each attachment to a node (B: M7)
	CapacityMiB uint64      `json:"capacity_mib"`
	State       DiskState   `json:"state"`
	Label       string      `json:"label"`            // for people: the path it was added under
	Former      raid.DiskID `json:"former,omitempty"` // its number as a spare, which the disk itself may still have; 0: none

	// OrphanedMiB is the space taken by orphaned data: see State.Orphaned. Feature level 7.
	OrphanedMiB uint64 `json:"keeps_mib,omitempty"`
	Forgets     uint64 `json:"forgets,omitempty"` // attach generation in which it is to delete that; feature level 7

	Repairs  Repairs  `json:"repairs,omitzero"`  // feature level 8
	Hardware Hardware `json:"hardware,omitzero"` // feature level 11

	Class DiskClass `json:"class,omitempty"` // this and the following: feature level 11
	// Unlike is the class that a replacement had before it took that of the disk it replaced, until
	// an operator confirms or corrects Class.
	Unlike DiskClass `json:"unlike,omitempty"`

	// Evacuating says that its data migrates to other disks. This and the following fields need
	// feature level 9.
	Evacuating  bool        `json:"leaves,omitempty"`
	Replacement raid.DiskID `json:"heir,omitempty"`    // with it: the disk that is to take them, if it can
	Removes     bool        `json:"removes,omitempty"` // with it: the cluster forgets the disk when it is empty

	// Rebuilding says that the disk is lost, and that its rebuild on other disks has begun.
	Rebuilding bool `json:"heals,omitempty"`
	// EvacuationMiB is what the disk held when its shards began to leave, for any reason.
	EvacuationMiB uint64 `json:"leaves_mib,omitempty"`
}

// Identity is how a volume identifies itself to initiators. It never changes (docs/dev/architecture.md, what must always hold, 7).
type Identity struct {
	Serial       string `json:"serial"`   // ASCII, at most 20
	Model        string `json:"model"`    // ASCII, at most 40
	Firmware     string `json:"firmware"` // ASCII, at most 8
	FirmwareWord uint16 `json:"firmware_word"`
	BufCount     uint16 `json:"buf_count"`
	MACs         uint8  `json:"macs,omitempty"` // see MACsPerPath; 0: one, as older binaries write it

	// Physical4K tells NVMe hosts that physical blocks have 4 KiB, not 512 bytes. Apply sets it.
	Physical4K bool `json:"physical_4k,omitempty"`
}

// MACsPerPath is how many MACs serve the volume on each SAN path.
func (i *Identity) MACsPerPath() int { return max(1, int(i.MACs)) }

// FailureDomain says what the shards of an extent must not have in common.
type FailureDomain string

// The failure domains.
const (
	DomainRack    FailureDomain = "rack"    // feature level 11
	DomainMachine FailureDomain = "machine" // feature level 9
	DomainNode    FailureDomain = "node"
	DomainDisk    FailureDomain = "disk"
)

// Volume is a volume's replicated state. It is immutable once State holds it: a command replaces it.
type Volume struct {
	Data     *raid.Volume  `json:"data"` // the part for the data path
	Slot     Slot          `json:"slot"`
	Name     string        `json:"name"`
	Identity Identity      `json:"identity"`
	Domain   FailureDomain `json:"domain"`
	// Separating says that Domain is new, and that shards which share a domain must still migrate
	// apart. Feature level 9.
	Separating bool `json:"parting,omitempty"`
	Strictness
	Handoff raid.NodeID `json:"handoff"` // the owner should release the volume to this node; 0: none
	ownerChoice
	CreatedMs int64       `json:"created_ms"` // Unix time by the proposer's clock; for people
	Control   aoe.Control `json:"control"`
	// GivenUp lists disks that were replaced while the volume needed them: their data are lost.
	GivenUp raid.DiskSet `json:"given_up,omitempty"`
	growthState

	// Planned is the migration that has not started yet; one in progress is in Data.Dests. This and
	// the following fields need feature level 9.
	Planned  *Migration `json:"round,omitempty"`
	MovesFor MoveReason `json:"moves_for,omitempty"` // why the moves under way were planned
	moveSetbacks
	Choice Choice `json:"choice,omitzero"` // the disks that an operator has chosen for it

	Pool *Pool `json:"pool,omitempty"` // nil: it is not thin, and never had a snapshot; feature level 9

	Access Access `json:"access,omitzero"` // this and the following: feature level 9
	Limit  Limit  `json:"limit,omitzero"`

	// Exports lists the snapshots that have a slot. A command replaces the slice. Feature level 9.
	Exports []Export `json:"shown,omitempty"`

	Labels Labels  `json:"labels,omitempty"` // feature level 10
	Origin *Origin `json:"origin,omitempty"` // nil: it is not a clone; feature level 10

	Deletion

	known *extentTotals // of Data.Extents
}

// ownerChoice exempts a volume from the balancing of owners.
type ownerChoice struct {
	Placed raid.NodeID `json:"placed,omitempty"` // an operator's choice of owner, kept while it serves; 0: any
	// Home is the owner before a temporary handoff to Placed, or 0. Feature level 17.
	Home raid.NodeID `json:"home,omitempty"`
}

// BalancedAs returns the node for which the volume counts when owners are balanced. A temporary
// handoff changes no count, so that it displaces no volume that hosts are using.
func (v *Volume) BalancedAs() raid.NodeID {
	if v.Home != 0 && v.Placed == v.Data.Owner {
		return v.Home
	}
	return v.Data.Owner
}

// moveSetbacks records what has gone wrong with a volume's migration.
type moveSetbacks struct {
	Dropped bool  `json:"dropped,omitempty"` // the moves under way end with the next epoch, without effect
	Retries uint8 `json:"retries,omitempty"` // cutovers that failed because a destination disk was missing
}

// ID returns the volume's id.
func (v *Volume) ID() raid.VolumeID { return v.Data.ID }

// Whole returns the complete disks: those in sync that were not given up.
func (v *Volume) Whole() raid.DiskSet { return v.Data.InSync().Minus(v.GivenUp) }

// Lost reports whether the volume's data are lost: some extent has too few shards on whole disks.
func (v *Volume) Lost() bool { return len(v.GivenUp) > 0 && !v.Data.Suffices(v.Whole()) }

// Voters are the lease voters (A.1). A majority of Cur, and of Prev if that is set, grants and revokes leases (B: C6).
type Voters struct {
	Cur  []raid.NodeID `json:"cur"`  // sorted
	Prev []raid.NodeID `json:"prev"` // sorted; empty: no change under way
	LV   uint64        `json:"lv"`
}

// Joint reports whether a change of voters is under way.
func (v Voters) Joint() bool { return len(v.Prev) > 0 }

// Majority reports whether yes holds for a majority of Cur and, during a change, of Prev as well.
func (v Voters) Majority(yes func(raid.NodeID) bool) bool {
	if !majority(v.Cur, yes) {
		return false
	}
	if !v.Joint() {
		return true
	}
	return majority(v.Prev, yes)
}

// Clone returns a deep copy.
func (v Voters) Clone() Voters {
	return Voters{Cur: slices.Clone(v.Cur), Prev: slices.Clone(v.Prev), LV: v.LV}
}

// majority is false for an empty set, so that no voters never agree to anything.
func majority(set []raid.NodeID, yes func(raid.NodeID) bool) bool {
	n := 0
	for _, id := range set {
		if yes(id) {
			n++
		}
	}
	return n > len(set)/2
}

// State is the replicated state machine. The zero value is the state before ClusterInit.
type State struct {
	Applied      uint64 // Raft index of the last command
	Cluster      UUID   // id from its first founding; serving MACs are derived from it
	Name         string
	Shelf        uint16
	FeatureLevel int
	SectorCount  uint8 // of the largest request that volumes advertise: see SetJumboFrames
	TimeMs       int64 // log time: see advanceClock
	NextNode     raid.NodeID
	NextDisk     raid.DiskID
	NextVolume   raid.VolumeID
	Voters       Voters
	Nodes        []Node    // sorted by id
	Disks        []Disk    // sorted by id
	Volumes      []*Volume // sorted by id
	Dedupe       []Dedupe  // in order of execution
	Hosts        Hosts     // a command replaces the list; feature level 9
	Moving       Moving    // feature level 9
	Recoveries   Recoveries
	Credentials  Credentials
	Defaults     VolumeDefaults
	Rooms        Rooms // feature level 12

	Replication Replication // feature level 10
	Shelves     Shelves     // feature level 11
	Groups      Groups      // feature level 11
}

// Credentials admit machines and programs. A command replaces the slices.
type Credentials struct {
	Invites []Invite `json:"invites,omitempty"` // for machines that may join
	Tokens  []Token  `json:"tokens,omitempty"`  // of the admin API

	// The past and present values. Feature level 14.
	JoinSecrets   Fingerprints `json:"join_secrets,omitempty"`
	MountedTokens Fingerprints `json:"mounted_tokens,omitempty"`

	Ledger KeyLedger `json:"key_ledger,omitempty"` // feature level 15

	Alerts AlertTargets `json:"alerts,omitzero"` // they hold the cluster's credentials for others; feature level 16
}

// Recoveries is what a cluster knows about the times that `clade recover` has recreated it.
type Recoveries struct {
	// Ancestors has a new id for each recovery. Nodes and disks use the last: see ID.
	Ancestors []UUID
	// Unknown has the ids of volumes that may have existed before. A recovery replaces the slice.
	Unknown []Unknown
	// Floors reveal disks that went back in time. A recovery discards them. Feature level 15.
	Floors Floors
	// LastApplied is the index of the last command that the latest recovery knew of. It is
	// recorded from feature level 8 on.
	LastApplied uint64
	// History reveals that a recovery is needed. Feature level 15.
	History History
	// Discards has the data of abandoned histories. A recovery replaces the slice.
	Discards []Discard
}

// Clone returns a copy that is independent of later commands: these replace volumes, and change rows in place. It is quick, and another goroutine may
// use it.
func (s *State) Clone() *State {
	c := *s
	c.Voters, c.Nodes, c.Disks = s.Voters.Clone(), slices.Clone(s.Nodes), slices.Clone(s.Disks)
	c.Volumes, c.Dedupe = slices.Clone(s.Volumes), slices.Clone(s.Dedupe)
	return &c
}

// Initialised reports whether ClusterInit has been applied.
func (s *State) Initialised() bool { return s.FeatureLevel != 0 }

// Node returns node id, or nil. The result points into s.
func (s *State) Node(id raid.NodeID) *Node {
	i, ok := slices.BinarySearchFunc(s.Nodes, id, func(n Node, id raid.NodeID) int { return cmp.Compare(n.ID, id) })
	if !ok {
		return nil
	}
	return &s.Nodes[i]
}

// Former reports whether node id was a member and has left. Ids are never reused.
func (s *State) Former(id raid.NodeID) bool { return id != 0 && id < s.NextNode && s.Node(id) == nil }

// NodeNamed returns the node of that name, or nil.
func (s *State) NodeNamed(name string) *Node {
	for i := range s.Nodes {
		if s.Nodes[i].Name == name {
			return &s.Nodes[i]
		}
	}
	return nil
}

// Disk returns disk id, or nil. The result points into s.
func (s *State) Disk(id raid.DiskID) *Disk {
	i, ok := slices.BinarySearchFunc(s.Disks, id, func(d Disk, id raid.DiskID) int { return cmp.Compare(d.ID, id) })
	if !ok {
		return nil
	}
	return &s.Disks[i]
}

// DiskUUID returns the disk with that UUID, or nil.
func (s *State) DiskUUID(u UUID) *Disk {
	for i := range s.Disks {
		if s.Disks[i].UUID == u {
			return &s.Disks[i]
		}
	}
	return nil
}

// LetGo reports whether the cluster has removed a disk, or replaced it. Numbers are never reused and generations only grow, so a node that lags
// behind does not mistake a disk that it has yet to learn of for a removed one.
func (s *State) LetGo(id raid.DiskID, u UUID, gen uint64) bool {
	if row := s.DiskUUID(u); row != nil && row.Former == id && id != 0 {
		return false // it has another number
	}
	row := s.Disk(id)
	if row == nil {
		return id != 0 && id < s.NextDisk
	}
	return row.UUID != u && row.AttachGen > gen
}

// Volume returns volume id, or nil.
func (s *State) Volume(id raid.VolumeID) *Volume {
	i, ok := s.volumeIndex(id)
	if !ok {
		return nil
	}
	return s.Volumes[i]
}

func (s *State) volumeIndex(id raid.VolumeID) (int, bool) {
	return slices.BinarySearchFunc(s.Volumes, id, func(v *Volume, id raid.VolumeID) int { return cmp.Compare(v.Data.ID, id) })
}

// Slot returns the volume in a slot, or nil.
func (s *State) Slot(slot Slot) *Volume {
	for _, v := range s.Volumes {
		if v.Slot == slot {
			return v
		}
	}
	return nil
}

// DisksOf returns the disks attached to a node.
func (s *State) DisksOf(n raid.NodeID) raid.DiskSet {
	var out raid.DiskSet
	for i := range s.Disks {
		if s.Disks[i].Node == n {
			out = append(out, s.Disks[i].ID)
		}
	}
	return out
}

// OwnerLives reports whether the volume's owner may still be serving: it has one, did not release the epoch, and the
// owner's lease term has not been bumped. It is the negation of Takeover's guard (A.1).
func (s *State) OwnerLives(v *raid.Volume) bool {
	if v.Owner == 0 || v.Released == v.Epoch {
		return false
	}
	n := s.Node(v.Owner)
	return n != nil && v.OwnerTerm >= n.Term
}

// UsedMiB returns how much of a disk is used by shards.
func (s *State) UsedMiB(d raid.DiskID) uint64 {
	used := uint64(0)
	for _, v := range s.Volumes {
		for _, t := range v.totals() {
			used += t.used[d]
		}
		used += v.DestinationMiB(d)
	}
	return used
}

// UsedByDisk returns UsedMiB of all disks. Only look up values: the order of a map must not have an effect.
func (s *State) UsedByDisk() map[raid.DiskID]uint64 {
	used := make(map[raid.DiskID]uint64, len(s.Disks))
	for _, v := range s.Volumes {
		for _, t := range v.totals() {
			for _, share := range t.shares {
				used[share.disk] += share.mib
			}
		}
		for _, t := range v.Destinations() {
			used[t.Disk] += uint64(t.MiB(v.Data))
		}
	}
	return used
}

// putVolume replaces the volume with the same id.
func (s *State) putVolume(v *Volume) {
	i, ok := s.volumeIndex(v.Data.ID)
	if !ok {
		panic("membership: putVolume of a volume that is not there")
	}
	v.sumUp()
	v.Choice.followRackTolerance(s, s.Volumes[i], v)
	s.Volumes[i] = v
}
