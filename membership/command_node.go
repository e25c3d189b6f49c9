package membership

import (
	"fmt"
	"slices"
	"strings"

	"clade/aoe"
	"clade/raid"
)

// NodeInfo is what a node reports about itself when it joins, and at each start.
type NodeInfo struct {
	Addr       string `json:"addr"`
	Host       string `json:"host"`
	MaxFeature int    `json:"max_feature"`
	SANPaths   int    `json:"san_paths"`

	Machine Machine `json:"machine,omitzero"` // feature level 9: see At
}

func (i NodeInfo) validate() error {
	switch {
	case i.Addr == "" || len(i.Addr) > MaxAddrBytes || !printable(i.Addr):
		return fmt.Errorf("cluster address %q: %w", i.Addr, ErrInvalid)
	case len(i.Host) > MaxNameBytes || !printable(i.Host):
		return fmt.Errorf("host name %q: %w", i.Host, ErrInvalid)
	case i.SANPaths < 0 || i.SANPaths > MaxSANPaths:
		return fmt.Errorf("%d SAN paths, at most %d: %w", i.SANPaths, MaxSANPaths, ErrInvalid)
	}
	return i.Machine.Valid()
}

// ClusterInit founds the cluster: the proposer becomes node 1 and the only voter.
type ClusterInit struct {
	Cluster     UUID     `json:"cluster"`
	Name        string   `json:"name"`
	Shelf       uint16   `json:"shelf"`
	SectorCount uint8    `json:"sector_count"`
	Feature     int      `json:"feature"`
	NodeName    string   `json:"node_name"`
	NodeKey     UUID     `json:"node_key"`
	Witness     bool     `json:"witness"`
	Node        NodeInfo `json:"node"`

	Public PublicKey `json:"public,omitzero"`
}

// CommandType returns the tag on the wire.
func (*ClusterInit) CommandType() string { return "cluster_init" }

func (c *ClusterInit) apply(s *State, h Header) Result {
	switch {
	case s.Initialised():
		return void("the cluster is initialised already as %q: %w", s.Name, ErrExists)
	case c.Feature > MaxFeatureLevel:
		return Result{Stop: fmt.Errorf("membership: cluster of feature level %d, this binary has %d: %w", c.Feature, MaxFeatureLevel, errUnknown)}
	case c.Feature < MinFeatureLevel || c.Node.MaxFeature < c.Feature:
		return void("feature level %d: %w", c.Feature, ErrInvalid)
	case c.Cluster == UUID{}:
		return void("the cluster id is zero: %w", ErrInvalid)
	case !validName(c.Name):
		return void("cluster name %q: letters, digits, '-', '_' and '.', at most %d: %w", c.Name, MaxNameBytes, ErrInvalid)
	case !validName(c.NodeName):
		return void("node name %q: letters, digits, '-', '_' and '.', at most %d: %w", c.NodeName, MaxNameBytes, ErrInvalid)
	case c.SectorCount == 0:
		return void("sector count 0: %w", ErrInvalid)
	}
	if err := aoe.ValidateAddress(c.Shelf, 0); err != nil {
		return void("%v: %w", err, ErrInvalid)
	}
	if err := c.Node.validate(); err != nil {
		return Result{Err: err}
	}
	s.Cluster, s.Name, s.Shelf, s.SectorCount, s.FeatureLevel = c.Cluster, c.Name, c.Shelf, c.SectorCount, c.Feature
	s.NextDisk, s.NextVolume, s.NextNode = 1, 1, 2
	s.Nodes = []Node{newNode(1, c.NodeName, c.NodeKey, c.Witness, c.Node)}
	s.Nodes[0].Public = c.Public
	s.Nodes[0].runsOn(s, c.Node.Machine)
	// In an upgraded cluster the operator decides, because earlier choices of disks are unknown.
	s.Moving.Rebalance = capMigration.At(c.Feature)
	s.Voters = Voters{Cur: []raid.NodeID{1}, LV: 1}
	return Result{Node: 1}
}

func newNode(id raid.NodeID, name string, key UUID, witness bool, i NodeInfo) Node {
	return Node{ID: id, Name: name, Key: key, Witness: witness,
		Addr: i.Addr, Host: i.Host, MaxFeature: i.MaxFeature, SANPaths: i.SANPaths}
}

// NodeJoin admits a node. It can be repeated: the same key, name and address get the same id.
type NodeJoin struct {
	Name    string   `json:"name"`
	Key     UUID     `json:"key"`
	Witness bool     `json:"witness"`
	Node    NodeInfo `json:"node"`
	Rack    string   `json:"rack,omitempty"` // empty: that of its machine, if any; feature level 11

	// The member that admits the node fills in the rest, once nodes are known by their keys.
	Public PublicKey `json:"public,omitzero"`
	Secret Hash      `json:"secret,omitzero"`  // of the invite that the node uses
	NowMs  int64     `json:"now_ms,omitempty"` // Unix time there
}

// CommandType returns the tag on the wire.
func (*NodeJoin) CommandType() string { return "node_join" }

func (c *NodeJoin) needs() Capability {
	if c.Rack != "" {
		return capRacks
	}
	if c.Public != (PublicKey{}) || c.Secret != (Hash{}) || c.NowMs != 0 {
		return max(CapKeys, c.Node.Machine.needs())
	}
	return c.Node.Machine.needs()
}

func (c *NodeJoin) apply(s *State, h Header) Result {
	if !validName(c.Name) {
		return void("node name %q: letters, digits, '-', '_' and '.', at most %d: %w", c.Name, MaxNameBytes, ErrInvalid)
	}
	if err := c.Node.validate(); err != nil {
		return Result{Err: err}
	}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		switch {
		case c.Repeats(n):
			return Result{Node: n.ID}
		case n.Name == c.Name && s.Has(CapReplace):
			return void("node name %q is %w by node %d at %s; if that is another machine, give this one a name of "+
				"its own: --node NAME; if that node is lost, add --replace", c.Name, ErrExists, n.ID, n.Addr)
		case n.Name == c.Name:
			return void("node name %q is %w by node %d at %s; if that is another machine, give this one a name of its own: --node NAME; %s",
				c.Name, ErrExists, n.ID, n.Addr, ifLost)
		case n.Addr == c.Node.Addr:
			return void("cluster address %s is %w by node %q; %s", c.Node.Addr, ErrExists, n.Name, ifLost)
		}
	}
	if c.Node.MaxFeature < s.FeatureLevel {
		return void("the cluster runs at %w %d, node %q supports only %d: upgrade it first",
			ErrFeature, s.FeatureLevel, c.Name, c.Node.MaxFeature)
	}
	if err := c.checkRack(s); err != nil {
		return Result{Err: err}
	}
	if len(s.Nodes) >= MaxNodes {
		return void("%d nodes already: %w", len(s.Nodes), ErrNoSpace)
	}
	if s.Has(CapKeys) {
		if err := s.admits(c); err != nil {
			return Result{Err: err}
		}
		s.redeem(c.Secret)
	}
	id := s.NextNode
	s.NextNode++
	n := newNode(id, c.Name, c.Key, c.Witness, c.Node)
	n.Public, n.Rack = c.Public, c.Rack
	s.Nodes = append(s.Nodes, n)
	s.Node(id).runsOn(s, c.Node.Machine)
	s.Node(id).askForRack(s)
	return Result{Node: id}
}

// ifLost tells the operator what to do if the new node replaces a lost one.
const ifLost = "if that node is lost, join under another name and address (another port will do), attach or replace its disks here, then remove it"

// NodeLeave announces that a node leaves for good. The leader takes it out of the voters, then proposes NodeRemove.
type NodeLeave struct {
	Node raid.NodeID `json:"node"`
}

// CommandType returns the tag on the wire.
func (*NodeLeave) CommandType() string { return "node_leave" }

func (c *NodeLeave) apply(s *State, h Header) Result {
	n := s.Node(c.Node)
	if n == nil {
		return void("node %d: %w", c.Node, ErrNotFound)
	}
	if err := s.nodeUnused(n); err != nil {
		return Result{Err: err}
	}
	if len(s.Voters.Cur) == 1 && s.Voters.Cur[0] == n.ID {
		return void("node %q is the only voter: %w", n.Name, ErrInUse)
	}
	n.Leaving, n.Draining = true, true
	return Result{Node: n.ID}
}

// nodeUnused returns an error while a node holds disks of volumes.
func (s *State) nodeUnused(n *Node) error {
	for _, v := range s.Volumes {
		for _, id := range s.DisksOf(n.ID) {
			if v.Uses(id) && s.Has(capMigration) {
				return fmt.Errorf("disk %d of node %q holds shards of volume %q: %w; "+
					"to migrate them to other nodes first: clade node retire %s",
					id, n.Name, v.Name, ErrInUse, n.Name)
			} else if v.Uses(id) {
				return fmt.Errorf("disk %d of node %q holds shards of volume %q: %w; replace it on another node first, or attach it there", id, n.Name, v.Name, ErrInUse)
			}
		}
	}
	return nil
}

// NodeRemove deletes a node and its unused disks from the state. The node must not be a voter, and must not own a volume: an owner without a row
// counts as one whose term is over.
type NodeRemove struct {
	Node raid.NodeID `json:"node"`
}

// CommandType returns the tag on the wire.
func (*NodeRemove) CommandType() string { return "node_remove" }

func (c *NodeRemove) apply(s *State, h Header) Result {
	n := s.Node(c.Node)
	if n == nil {
		return void("node %d: %w", c.Node, ErrNotFound)
	}
	if err := s.removable(n); err != nil {
		return Result{Err: err}
	}
	s.Disks = slices.DeleteFunc(s.Disks, func(d Disk) bool { return d.Node == c.Node })
	Classes(s.Disks).changed(s)
	s.Nodes = slices.DeleteFunc(s.Nodes, func(n Node) bool { return n.ID == c.Node })
	s.followNodes()
	return Result{Node: c.Node}
}

// removable returns why a node cannot be taken out of the state yet, or nil.
func (s *State) removable(n *Node) error {
	if err := s.nodeUnused(n); err != nil {
		return err
	}
	if slices.Contains(s.Voters.Cur, n.ID) || slices.Contains(s.Voters.Prev, n.ID) {
		return fmt.Errorf("node %q is a lease voter: %w", n.Name, ErrInUse)
	}
	for _, v := range s.Volumes {
		if v.Data.Owner == n.ID && s.OwnerLives(v.Data) {
			return fmt.Errorf("node %q owns volume %q: %w", n.Name, v.Name, ErrInUse)
		}
	}
	return nil
}

// NodeBoot begins a lease term (A.1). Proof: the proposer has proof of death for the process that holds Term (A.2).
type NodeBoot struct {
	Node  raid.NodeID `json:"node"`
	Term  raid.Term   `json:"term"`
	Proof bool        `json:"proof"`
	Info  NodeInfo    `json:"info"`

	Physical bool `json:"physical,omitempty"` // no hypervisor can pause the node; feature level 17
}

// CommandType returns the tag on the wire.
func (*NodeBoot) CommandType() string { return "node_boot" }

func (c *NodeBoot) apply(s *State, h Header) Result {
	n := s.Node(c.Node)
	switch {
	case n == nil:
		return void("node %d: %w", c.Node, ErrNotFound)
	case n.Successor != 0:
		return void("node %d was replaced by node %d: %w", n.ID, n.Successor, ErrNotFound)
	case n.Term != c.Term:
		return Result{Node: n.ID, Term: n.Term, Err: fmt.Errorf("node %q is at term %d, not %d: %w", n.Name, n.Term, c.Term, ErrTerm)}
	case n.Held && !c.Proof:
		return Result{Node: n.ID, Term: n.Term, Err: fmt.Errorf("node %q, term %d: %w and there is no proof that its holder died", n.Name, n.Term, ErrHeld)}
	case c.Info.MaxFeature < s.FeatureLevel:
		return void("the cluster runs at %w %d, the binary of node %q supports only %d",
			ErrFeature, s.FeatureLevel, n.Name, c.Info.MaxFeature)
	}
	if err := c.Info.validate(); err != nil {
		return Result{Err: err}
	}
	if o := c.addressHolder(s, n); o != nil {
		return void("cluster address %s is %w by node %q", o.Addr, ErrExists, o.Name)
	}
	if n.Term == 0 && s.Defaults.AwaitedNodes > 0 {
		s.Defaults.AwaitedNodes--
	}
	n.Term++
	n.Held = true
	n.Addr, n.Host, n.MaxFeature, n.SANPaths = c.Info.Addr, c.Info.Host, c.Info.MaxFeature, c.Info.SANPaths
	n.ClockMark = 0 // its host may have rebooted, which restarts the clock
	n.runsOn(s, c.Info.Machine)
	n.Virtual = s.Has(CapAutoStrict) && !c.Physical
	s.followNodes()
	s.undoOrphanedCutovers()
	return Result{Node: n.ID, Term: n.Term}
}

// addressHolder returns the node that prevents n from starting at its address, or nil (A.10). A
// node without a term may have moved too, and can say so only when it starts.
func (c *NodeBoot) addressHolder(s *State, n *Node) *Node {
	swaps := s.Has(capAddressSwap)
	if swaps && n.Addr == c.Info.Addr {
		return nil
	}
	for i := range s.Nodes {
		o := &s.Nodes[i]
		if o.ID != n.ID && o.Addr == c.Info.Addr && (o.Held || !swaps) {
			return o
		}
	}
	return nil
}

// NodeDead ends a term on proof of death by the kernel of the node's host (A.2). The node's guardian proposes it.
type NodeDead struct {
	Node raid.NodeID `json:"node"`
	Term raid.Term   `json:"term"`
}

// CommandType returns the tag on the wire.
func (*NodeDead) CommandType() string { return "node_dead" }

func (c *NodeDead) apply(s *State, h Header) Result { return s.endTerm(c.Node, c.Term) }

// NodeRevoke ends a term after the lease voters in Yes have durably revoked it. Apply judges whether they are a majority, by the voters of that
// moment and the joint rule (B: C6).
type NodeRevoke struct {
	Node raid.NodeID   `json:"node"`
	Term raid.Term     `json:"term"`
	Yes  []raid.NodeID `json:"yes"`
}

// CommandType returns the tag on the wire.
func (*NodeRevoke) CommandType() string { return "node_revoke" }

func (c *NodeRevoke) apply(s *State, h Header) Result {
	if !s.Voters.Majority(func(id raid.NodeID) bool { return slices.Contains(c.Yes, id) }) {
		return void("term %d of node %d: %v have revoked it: %w", c.Term, c.Node, c.Yes, ErrVotes)
	}
	return s.endTerm(c.Node, c.Term)
}

func (s *State) endTerm(id raid.NodeID, t raid.Term) Result {
	n := s.Node(id)
	switch {
	case n == nil:
		return void("node %d: %w", id, ErrNotFound)
	case n.Term != t:
		return Result{Node: id, Term: n.Term, Err: fmt.Errorf("node %q is at term %d, not %d: %w", n.Name, n.Term, t, ErrTerm)}
	case n.Term == 0:
		return void("node %q has never booted: %w", n.Name, ErrInvalid)
	}
	n.Term++
	n.Held = false
	s.undoOrphanedCutovers()
	return Result{Node: id, Term: n.Term}
}

// SetDraining marks a node that should own no volume and get no new shard.
type SetDraining struct {
	Node raid.NodeID `json:"node"`
	On   bool        `json:"on"`

	Machine bool `json:"machine,omitempty"` // all nodes on its machine; feature level 9
	Rack    bool `json:"rack,omitempty"`    // all nodes in its rack; feature level 11

	Stopping bool `json:"stopping,omitempty"` // the node drains itself until its next start; feature level 14
}

// CommandType returns the tag on the wire.
func (*SetDraining) CommandType() string { return "set_draining" }

func (c *SetDraining) apply(s *State, h Header) Result {
	n := s.Node(c.Node)
	if n == nil {
		return void("node %d: %w", c.Node, ErrNotFound)
	}
	if c.Machine || c.Rack {
		return c.applyToAll(s)
	}
	if n.Leaving && !c.On {
		return void("node %q is leaving, which cannot be undone: %w", n.Name, ErrInUse)
	}
	if n.Retires && !c.On {
		return void("node %q is being retired: %w; to keep it: clade node retire %s --undo", n.Name, ErrInUse, n.Name)
	}
	c.mark(s, n)
	return Result{Node: n.ID}
}

// SetFeatureLevel raises the feature level; every member must know it (B: L8).
type SetFeatureLevel struct {
	Level int `json:"level"`

	Keys []KeyOf `json:"keys,omitempty"` // of all nodes, for the level from which on nodes are known by their keys

	// Only the step to feature level 17 reads these.
	Physical []raid.NodeID `json:"physical,omitempty"` // the nodes without a hypervisor
	Chosen   Choices       `json:"chosen,omitzero"`
}

// Choices are settings that an operator has made explicitly, and that an upgrade must keep. The
// state cannot tell them from the previous defaults, so the proposer finds them in the event log.
type Choices struct {
	Open             bool            `json:"open,omitempty"`       // volume default-access open
	NotStrict        bool            `json:"not_strict,omitempty"` // volume default-strict off
	NotStrictVolumes []raid.VolumeID `json:"not_strict_volumes,omitempty"`
}

// CommandType returns the tag on the wire.
func (*SetFeatureLevel) CommandType() string { return "feature_level" }

func (c *SetFeatureLevel) apply(s *State, h Header) Result {
	switch {
	case c.Level == s.FeatureLevel:
		return Result{} // two operators may ask for it at once
	case c.Level < s.FeatureLevel:
		return void("the cluster is at %w %d already, and cannot be downgraded", ErrFeature, s.FeatureLevel)
	}
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.MaxFeature < c.Level {
			return void("%w %d: the binary of node %q supports only %d", ErrFeature, c.Level, n.Name, n.MaxFeature)
		}
	}
	if c.Level > MaxFeatureLevel {
		return Result{Stop: fmt.Errorf("membership: feature level %d, this binary has %d: %w", c.Level, MaxFeatureLevel, errUnknown)}
	}
	if CapKeys.At(c.Level) && !s.Has(CapKeys) {
		if err := s.takeKeys(c.Keys); err != nil {
			return Result{Err: err}
		}
	}
	if capMachines.At(c.Level) && !s.Has(capMachines) {
		c.raiseDomains(s)
	}
	was := s.FeatureLevel
	s.FeatureLevel = c.Level
	if s.Has(CapShared) && !CapShared.At(was) {
		s.upgradeAccess(c.Chosen)
	}
	if s.Has(CapAutoStrict) && !CapAutoStrict.At(was) {
		s.upgradeStrictness(c.Physical, c.Chosen)
	}
	Racks(s.Nodes).recordTolerance(s)
	return Result{}
}

// VotersBegin starts a change of the lease voters (B: C6).
type VotersBegin struct {
	New []raid.NodeID `json:"new"`
	LV  uint64        `json:"lv"` // the lv for which it was planned: a delayed duplicate has no effect
}

// CommandType returns the tag on the wire.
func (*VotersBegin) CommandType() string { return "voters_begin" }

func (c *VotersBegin) apply(s *State, h Header) Result {
	switch {
	case s.Voters.Joint():
		return void("a change of voters is in progress: %w", ErrInUse)
	case c.LV != s.Voters.LV:
		return void("voters are at lv %d, not %d: %w", s.Voters.LV, c.LV, ErrTerm)
	case len(c.New) == 0 || len(c.New) > len(s.Nodes):
		return void("%d voters: %w", len(c.New), ErrInvalid)
	}
	next := slices.Compact(slices.Sorted(slices.Values(c.New)))
	for _, id := range next {
		if s.Node(id) == nil {
			return void("voter %d: %w", id, ErrNotFound)
		}
	}
	if slices.Equal(next, s.Voters.Cur) {
		return void("these are the voters already: %w", ErrExists)
	}
	s.Voters = Voters{Prev: s.Voters.Cur, Cur: next, LV: s.Voters.LV + 1}
	return Result{}
}

// NodeTerm names one incarnation of a node.
type NodeTerm struct {
	Node raid.NodeID `json:"node"`
	Term raid.Term   `json:"term"`
}

// VotersEnd ends the joint phase. Reported lists the processes whose heartbeats say that they have applied LV. Every node with a living term must be
// among them (A.1).
type VotersEnd struct {
	LV       uint64     `json:"lv"`
	Reported []NodeTerm `json:"reported"`
}

// CommandType returns the tag on the wire.
func (*VotersEnd) CommandType() string { return "voters_end" }

func (c *VotersEnd) apply(s *State, h Header) Result {
	if !s.Voters.Joint() || c.LV != s.Voters.LV {
		return void("voters are at lv %d: %w", s.Voters.LV, ErrTerm)
	}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.Held && !slices.Contains(c.Reported, NodeTerm{n.ID, n.Term}) {
			return void("node %q, term %d, has not reported lv %d: %w", n.Name, n.Term, c.LV, ErrVotes)
		}
	}
	s.Voters.Prev = nil
	return Result{}
}

// validName accepts names that are safe in a path, a metric label and a shell.
func validName(name string) bool {
	if name == "" || len(name) > MaxNameBytes {
		return false
	}
	for i := range len(name) {
		c := name[i]
		switch {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9':
		case i > 0 && (c == '-' || c == '_' || c == '.'):
		default:
			return false
		}
	}
	return true
}

// printable accepts visible ASCII without quotes or spaces.
func printable(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r > '~' || r == '"' || r == '\\' })
}
