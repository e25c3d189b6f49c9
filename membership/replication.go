package membership

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"clade/raid"
)

// Limits of replication to other clusters.
const (
	MaxPeers           = 16
	MaxPeerInvitations = 16 // unused ones
	MaxPeerAddresses   = MaxNodes
	MaxLinks           = 4 * MaxVolumes // ended links count until the peer has ended them too
)

// ErrStale says that the replication settings have changed since a ReplicationEdit was prepared.
var ErrStale = errors.New("the replication settings have changed meanwhile")

// Secret is a key that two clusters share. It is stored in the replicated state and its backups,
// and nowhere else: package fmt prints a placeholder for it.
type Secret [32]byte

// Format implements fmt.Formatter.
func (Secret) Format(f fmt.State, _ rune) { _, _ = f.Write([]byte("(secret)")) }

// Replication is what the cluster agrees on about replication to other clusters. Roles and recovery
// points are not here, but in each volume's block map. A command replaces the slices and never
// modifies them. Feature level 10.
type Replication struct {
	Version     uint64           `json:"version"` // see ReplicationEdit
	Invitations []PeerInvitation `json:"invitations,omitempty"`
	Peers       []Peer           `json:"peers,omitempty"`
	Links       []Link           `json:"links,omitempty"`
	Ports       []PeerPort       `json:"ports,omitempty"`
	Ended       []EndedLink      `json:"ended,omitempty"`
}

// PeerInvitation lets one other cluster become a peer.
type PeerInvitation struct {
	ID        UUID   `json:"id"` // becomes the peer's
	Secret    Secret `json:"secret"`
	Name      string `json:"name,omitempty"` // for the peer; empty: that of its cluster
	ExpiresMs int64  `json:"expires_ms"`     // Unix time
}

// Peer is another cluster with which this one replicates volumes.
type Peer struct {
	ID        UUID     `json:"id"` // the same in both clusters
	Name      string   `json:"name"`
	Key       Secret   `json:"key"`
	Addresses []string `json:"addresses,omitempty"`
	// Fixed says that an operator has chosen the addresses, so they do not follow the peer's nodes.
	Fixed bool `json:"fixed,omitempty"`
	// Inviter says that this cluster has issued the invitation.
	Inviter bool `json:"inviter,omitempty"`
	// Invitation is the secret with which this cluster has yet to hand Key to the peer.
	Invitation Secret `json:"invitation,omitzero"`
	Suspended  bool   `json:"suspended,omitempty"` // since a recovery, until an operator resumes the peer

	// What the peer may use in this cluster.
	CapacityBytes  uint64 `json:"capacity_bytes,omitempty"`
	FirstSlot      Slot   `json:"first_slot,omitempty"`
	Slots          uint16 `json:"slots,omitempty"`            // how many, from FirstSlot on
	BytesPerSecond uint64 `json:"bytes_per_second,omitempty"` // 0: unlimited
}

// Pairing reports whether the invitation has yet to be redeemed.
func (p *Peer) Pairing() bool { return p.Invitation != Secret{} }

// Link joins a volume to one in a peer cluster. The row outlives the volume and the link, until the
// peer has ended the link too. Otherwise a deleted replica would be created again.
type Link struct {
	ID   UUID          `json:"id"` // the same in both clusters
	Peer UUID          `json:"peer"`
	Vol  raid.VolumeID `json:"vol,omitempty"` // 0: the link has ended
	// PeerVolume is the address of the other side, for people.
	PeerVolume string `json:"peer_volume,omitempty"`

	// A replica follows its primary's name and labels. These need capFollowPrimary.
	PeerName   string `json:"peer_name,omitempty"`   // the primary's name
	GivenName  string `json:"given_name,omitempty"`  // the replica's, unless an operator has renamed it
	PeerLabels string `json:"peer_labels,omitempty"` // the keys of the primary's labels, separated by spaces
	// ReplicaName is the operator's name for the replica, as the original volume last saw it.
	ReplicaName string `json:"replica_name,omitempty"`

	Group LinkGroup `json:"group,omitzero"`

	// ReplicaClass is the class that the primary's operator has named for the replica. capClasses.
	ReplicaClass DiskClass `json:"replica_class,omitempty"`

	IntervalSeconds int64 `json:"interval_seconds"`
	AlertSeconds    int64 `json:"alert_seconds,omitempty"` // 0: the default

	// Replica and Retention are what the volume's block map gets when the link starts. From then
	// on, the block map decides.
	Replica   bool      `json:"replica,omitempty"`
	Retention Retention `json:"retention,omitzero"`
	Started   bool      `json:"started,omitempty"` // the block map has been told
	Stopped   bool      `json:"stopped,omitempty"` // the block map has yet to be told
}

// Replicated identifies what is replicated as a whole: either a volume or a group.
type Replicated struct {
	Vol   raid.VolumeID
	Group GroupID
}

// Retention says how many recovery points a replica keeps.
type Retention struct {
	Hourly uint16 `json:"hourly"`
	Daily  uint16 `json:"daily"`
	Weekly uint16 `json:"weekly"`
}

// PeerPort is the address at which a node accepts connections from peers.
type PeerPort struct {
	Node raid.NodeID `json:"node"`
	Addr string      `json:"addr"`
}

func rowWhere[T any](rows []T, is func(*T) bool) *T {
	for i := range rows {
		if is(&rows[i]) {
			return &rows[i]
		}
	}
	return nil
}

// Invitation returns the invitation with the given id, or nil.
func (r *Replication) Invitation(id UUID) *PeerInvitation {
	return rowWhere(r.Invitations, func(i *PeerInvitation) bool { return i.ID == id })
}

// Peer returns the peer with the given id, or nil.
func (r *Replication) Peer(id UUID) *Peer {
	return rowWhere(r.Peers, func(p *Peer) bool { return p.ID == id })
}

// PeerNamed returns the peer with the given name, or nil.
func (r *Replication) PeerNamed(name string) *Peer {
	return rowWhere(r.Peers, func(p *Peer) bool { return p.Name == name })
}

// Link returns the link of a volume, or nil.
func (r *Replication) Link(vol raid.VolumeID) *Link {
	return rowWhere(r.Links, func(l *Link) bool { return l.Vol == vol && vol != 0 })
}

// LinkWithID returns the link with the given id, or nil.
func (r *Replication) LinkWithID(id UUID) *Link {
	return rowWhere(r.Links, func(l *Link) bool { return l.ID == id })
}

// Port returns the address at which a node accepts peers, or "" if it has not published one.
func (r *Replication) Port(node raid.NodeID) string {
	if p := rowWhere(r.Ports, func(p *PeerPort) bool { return p.Node == node }); p != nil {
		return p.Addr
	}
	return ""
}

// recovered returns the settings of a recovered cluster. The backup may be older than the
// revocation of a peer, and a recovery may be a drill beside the running cluster.
func (r Replication) recovered() Replication {
	r.Invitations, r.Ports, r.Peers = nil, nil, slices.Clone(r.Peers)
	for i := range r.Peers {
		r.Peers[i].Suspended = true
	}
	return r
}

// check returns an error unless the tables are within their limits, and consistent.
func (r *Replication) check(featureLevel int) error {
	maxLinks, maxSlot := 4*SlotsPerShelf, MaxMinor
	if capShelves.At(featureLevel) {
		maxLinks, maxSlot = MaxLinks, MaxSlot
	}
	switch {
	case len(r.Peers) > MaxPeers:
		return fmt.Errorf("a cluster has at most %d peers: %w", MaxPeers, ErrNoSpace)
	case len(r.Invitations) > MaxPeerInvitations:
		return fmt.Errorf("%d invitations are unused, and each is valid for a day: %w", MaxPeerInvitations, ErrNoSpace)
	case len(r.Links) > maxLinks || len(r.Ports) > MaxNodes:
		return fmt.Errorf("a cluster has at most %d replication links: %w", maxLinks, ErrNoSpace)
	}
	for _, i := range r.Invitations {
		if i.Name != "" && !validName(i.Name) {
			return badPeerName(i.Name)
		}
	}
	for i := range r.Peers {
		switch p := &r.Peers[i]; {
		case !validName(p.Name):
			return badPeerName(p.Name)
		case r.PeerNamed(p.Name) != p:
			return fmt.Errorf("peer name %q is %w", p.Name, ErrExists)
		case p.Key == Secret{} || len(p.Addresses) > MaxPeerAddresses || int(p.FirstSlot)+int(p.Slots) > maxSlot+1:
			return fmt.Errorf("key, addresses or slots of peer %s: %w", p.Name, ErrInvalid)
		}
	}
	linked := map[raid.VolumeID]bool{}
	for _, l := range r.Links {
		if l.Vol != 0 && linked[l.Vol] {
			return fmt.Errorf("volume %d is %w by a replication link", l.Vol, ErrExists)
		}
		linked[l.Vol] = true
	}
	return nil
}

func badPeerName(name string) error {
	return fmt.Errorf("peer name %.80q: use up to %d letters, digits, '-', '_' and '.': %w",
		name, MaxNameBytes, ErrInvalid)
}

// ReplicationEdit changes rows of State.Replication, all or none. It takes effect only at the
// version from which it was prepared, so the proposer can decide by the state that it has read, and
// a late duplicate cannot restore a peer that has been removed since.
type ReplicationEdit struct {
	Version uint64 `json:"version"`

	// These add a row, or replace the one with the same id.
	Invitation *PeerInvitation `json:"invitation,omitempty"`
	Peer       *Peer           `json:"peer,omitempty"`
	Link       *Link           `json:"link,omitempty"`
	Port       *PeerPort       `json:"port,omitempty"`

	// Replica creates the volume of Link.
	Replica *Create `json:"replica,omitempty"`
	// Follow changes the volume of Link.
	Follow *Follow `json:"follow,omitempty"`

	// These need capGroups. Links is Link for several members of a group, if the group
	// has GroupVersion, unless that is 0. Join names the group to which Replica, or the volumes of
	// Links, are added.
	Links        []Link `json:"links,omitempty"`
	GroupVersion uint64 `json:"group_version,omitempty"`
	Join         string `json:"join,omitempty"`
	// Members replaces the volumes of the group Join, which is created at CreatedMs (Unix time) if
	// it does not exist. Links has the rows that change with that. These need capRegroup.
	Members   []raid.VolumeID `json:"members,omitempty"`
	CreatedMs int64           `json:"created_ms,omitempty"`

	DropInvitations []UUID `json:"drop_invitations,omitempty"`
	DropPeer        UUID   `json:"drop_peer,omitzero"` // this stops its links
	DropLink        UUID   `json:"drop_link,omitzero"`
}

// Follow is the name and all labels of a replica.
type Follow struct {
	Name   string `json:"name"`
	Labels Labels `json:"labels,omitempty"`

	// The proposer has seen these, so the edit cannot undo an operator's change since then.
	WasName   string `json:"was_name"`
	WasLabels Labels `json:"was_labels,omitempty"`
}

func (f *Follow) apply(s *State, h Header, vol raid.VolumeID) Result {
	if v := s.Volume(vol); v != nil && (v.Name != f.WasName || !maps.Equal(v.Labels, f.WasLabels)) {
		return Result{Err: ErrStale}
	}
	if err := f.Labels.Valid(); err != nil {
		return Result{Err: err}
	}
	if result := (&VolumeRename{Vol: vol, Name: f.Name}).apply(s, h); !result.OK() {
		return result
	}
	w := *s.Volume(vol)
	w.Labels = nil
	if len(f.Labels) > 0 {
		w.Labels = f.Labels
	}
	s.putVolume(&w)
	return Result{Volume: vol}
}

// CommandType returns the tag on the wire.
func (*ReplicationEdit) CommandType() string { return "replication" }

func (c *ReplicationEdit) needs() Capability {
	if len(c.Members) > 0 || c.CreatedMs != 0 {
		return capRegroup
	}
	if c.Link != nil && c.Link.ReplicaClass != "" {
		return capClasses
	}
	groupLink := c.Link != nil && c.Link.Group != (LinkGroup{})
	if len(c.Links) > 0 || c.GroupVersion != 0 || c.Join != "" || groupLink {
		return capGroups
	}
	if l := c.Link; c.Follow != nil || (l != nil && l.PeerName+l.GivenName+l.PeerLabels+l.ReplicaName != "") {
		return capFollowPrimary
	}
	if p := c.Peer; p != nil && max(int(p.FirstSlot), int(p.Slots)) > SlotsPerShelf { // a byte in earlier releases
		return capShelves
	}
	if c.Replica != nil {
		return max(capReplication, c.Replica.needs())
	}
	return capReplication
}

// FitFreeRuns is Create.FitFreeRuns for the replica.
func (c *ReplicationEdit) FitFreeRuns(s *State, p FreeRuns) error {
	if c.Replica == nil {
		return nil
	}
	return c.Replica.FitFreeRuns(s, p)
}

func (c *ReplicationEdit) apply(s *State, h Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	if c.Version != s.Replication.Version {
		return Result{Err: ErrStale}
	}
	if c.Replica != nil && (c.Link == nil || c.Link.ID == UUID{}) {
		return void("a replica without a link: %w", ErrInvalid)
	}
	if c.Follow != nil && (c.Link == nil || c.Replica != nil) {
		return void("a name without a link: %w", ErrInvalid)
	}
	r := c.edited(s)
	if err := cmp.Or(c.checkGroup(s), r.check(s.FeatureLevel), r.checkNoLinkInTrash(s)); err != nil {
		return Result{Err: err}
	}
	var result Result
	switch {
	case c.Replica != nil && c.Join != "":
		result = c.createMember(s, h)
	case c.Replica != nil:
		result = c.Replica.apply(s, h)
	case c.Follow != nil:
		result = c.Follow.apply(s, h, c.Link.Vol)
	case len(c.Members) > 0:
		result.Err = c.regroup(s, h)
	case c.Join != "" && len(c.Links) > 0:
		result.Err = c.addMembers(s)
	}
	if result.OK() {
		s.Replication = r
	}
	return result
}

// edited returns the tables as they are after the command.
func (c *ReplicationEdit) edited(s *State) Replication {
	r := s.Replication
	r.Version++
	r.Invitations = editRows(r.Invitations, c.Invitation, func(i *PeerInvitation) UUID { return i.ID },
		c.DropInvitations...)
	r.Peers = editRows(r.Peers, c.Peer, func(p *Peer) UUID { return p.ID }, c.DropPeer)
	r.Links = editRows(r.Links, c.Link, func(l *Link) UUID { return l.ID }, c.DropLink)
	for i := range c.Links {
		r.Links = editRows(r.Links, &c.Links[i], func(l *Link) UUID { return l.ID })
	}
	r.Ports = editRows(r.Ports, c.Port, func(p *PeerPort) raid.NodeID { return p.Node })
	r.Ports = normalise(slices.DeleteFunc(r.Ports, func(p PeerPort) bool { return s.Node(p.Node) == nil }))
	slices.SortFunc(r.Ports, func(a, b PeerPort) int { return cmp.Compare(a.Node, b.Node) })
	for i := range r.Peers {
		r.Peers[i].Addresses = normalise(r.Peers[i].Addresses)
	}
	for i := range r.Links {
		l := &r.Links[i]
		if c.Replica != nil && l.ID == c.Link.ID {
			l.Vol = s.NextVolume
		}
		l.Stopped = l.Stopped || r.Peer(l.Peer) == nil
	}
	r.Ended = s.endedLinks(&r)
	return r
}

// editRows returns a copy of a table with one row added or replaced, and some removed.
func editRows[T any, K comparable](rows []T, put *T, id func(*T) K, drop ...K) []T {
	rows = slices.Clone(rows)
	if put != nil {
		if old := rowWhere(rows, func(row *T) bool { return id(row) == id(put) }); old != nil {
			*old = *put
		} else {
			rows = append(rows, *put)
		}
	}
	return normalise(slices.DeleteFunc(rows, func(row T) bool { return slices.Contains(drop, id(&row)) }))
}
