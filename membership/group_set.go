package membership

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"clade/raid"
)

// A set is one snapshot of each of several volumes, taken with write-order consistency. Its members
// are temporary snapshots that the set's row pins. So removing the row aborts or deletes the whole
// set, and each owner then frees its member.

// MaxSets is the most sets that a cluster has, ready or not.
const MaxSets = 32768

// SetID is the first 12 bytes of the id of each member: the set's number, and a Nonce.
type SetID [12]byte

// Nonce is the random part of a SetID. It keeps ids unique among clusters.
type Nonce [6]byte

// SetOf returns the set that a snapshot belongs to, if it is a member of one.
func SetOf(snapshot [16]byte) SetID { return SetID(snapshot[:]) }

// ParseSetID is the reverse of String.
func ParseSetID(text string) (id SetID, err error) {
	raw, err := hex.DecodeString(text)
	if err != nil || len(raw) != len(id) {
		return id, fmt.Errorf("id %.40q of a group snapshot: %w", text, ErrInvalid)
	}
	return SetID(raw), nil
}

func (id SetID) String() string { return hex.EncodeToString(id[:]) }

// MarshalText implements encoding.TextMarshaler.
func (id SetID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (id *SetID) UnmarshalText(text []byte) (err error) {
	*id, err = ParseSetID(string(text))
	return err
}

// Nonce returns the random part of the id.
func (id SetID) Nonce() Nonce { return Nonce(id[len(id)-len(Nonce{}):]) }

// SnapshotID returns the id of a volume's member. The members' ids differ, because a receiver takes
// two snapshots with one id for the same.
func (id SetID) SnapshotID(vol raid.VolumeID) (snapshot [16]byte) {
	binary.BigEndian.PutUint32(snapshot[copy(snapshot[:], id[:]):], uint32(vol))
	return snapshot
}

func (id SetID) number() uint64 { return binary.BigEndian.Uint64(id[:]) >> 16 }

// nextSetID uses up the next number, in a cluster that was recovered so many times.
func (t *Groups) nextSetID(nonce Nonce, recoveries int) (id SetID) {
	if t.LastSet < uint64(recoveries)*setsPerRecovery { // the backup was from before feature level 11
		*t = t.recovered(recoveries)
	}
	t.LastSet++
	binary.BigEndian.PutUint64(id[:], t.LastSet<<16)
	copy(id[len(id)-len(nonce):], nonce[:])
	return id
}

// SetKind says why a set was taken.
type SetKind string

// The kinds of sets.
const (
	SetManual    SetKind = "manual"
	SetScheduled SetKind = "scheduled" // it expires, and gives way on full disks
	SetUndo      SetKind = "undo"      // the contents before a rollback
	SetPoint     SetKind = "point"     // a recovery point, until the members' replication links pin it
	SetBackup    SetKind = "backup"    // it lives as long as the row of a series names it
)

// Internal reports whether such sets serve replication or backups. Operators do not manage them.
func (k SetKind) Internal() bool { return k == SetPoint || k == SetBackup }

// Set is the row of a set. It is immutable once State holds it.
type Set struct {
	ID      SetID       `json:"id"`
	Group   GroupID     `json:"group,omitempty"` // 0: it was taken of a plain list of volumes
	Name    string      `json:"name"`            // also of each member
	Kind    SetKind     `json:"kind"`
	TimeMs  int64       `json:"time_ms"`            // Unix time
	PauseUs int64       `json:"pause_us,omitempty"` // the longest time for which a member held writes
	Request uint64      `json:"request,omitempty"`  // lets a repeated request find the set that it has made
	Members []SetMember `json:"members"`
}

// SetMember is the snapshot of one volume in a set.
type SetMember struct {
	Vol       raid.VolumeID `json:"vol"`
	SizeBytes uint64        `json:"size_bytes,omitempty"` // known once the set is ready
	Lost      bool          `json:"lost,omitempty"`       // the snapshot or its volume no longer exists
}

// Member returns the member that belongs to a volume, or nil.
func (x *Set) Member(vol raid.VolumeID) *SetMember {
	return rowWhere(x.Members, func(m *SetMember) bool { return m.Vol == vol })
}

// Complete reports whether all members still exist.
func (x *Set) Complete() bool {
	return !slices.ContainsFunc(x.Members, func(m SetMember) bool { return m.Lost })
}

// SnapshotID returns the id of a volume's member.
func (x *Set) SnapshotID(vol raid.VolumeID) [16]byte { return x.ID.SnapshotID(vol) }

// SetName returns what operators call a set.
func (t *Groups) SetName(x *Set) string {
	if x.Group == 0 {
		return x.Name
	}
	return t.Name(x.Group) + "@" + x.Name
}

func compareSet(x *Set, id SetID) int { return bytes.Compare(x.ID[:], id[:]) }

func findSet(list []*Set, id SetID) *Set {
	i, ok := slices.BinarySearchFunc(list, id, compareSet)
	if !ok {
		return nil
	}
	return list[i]
}

// Set returns the ready set with an id, or nil.
func (t *Groups) Set(id SetID) *Set { return findSet(t.Sets, id) }

// Begun returns the set with an id if it is being taken, or else nil.
func (t *Groups) Begun(id SetID) *Set { return findSet(t.Taking, id) }

// SetWith returns the ready set that contains a volume's snapshot, or nil. A copy of a member has
// its id too, but is in another volume.
func (t *Groups) SetWith(vol raid.VolumeID, snapshot [16]byte) *Set {
	x := t.Set(SetOf(snapshot))
	if x == nil || snapshot != x.SnapshotID(vol) || x.Member(vol) == nil || x.Member(vol).Lost {
		return nil
	}
	return x
}

// SetsOf returns the ready sets of a group, oldest first. Group 0 has those without a group.
func (t *Groups) SetsOf(group GroupID) (out []*Set) {
	for _, x := range t.Sets {
		if x.Group == group {
			out = append(out, x)
		}
	}
	return out
}

// SetNamed returns the ready set of a group that has a name, or nil.
func (t *Groups) SetNamed(group GroupID, name string) *Set {
	i := slices.IndexFunc(t.Sets, func(x *Set) bool { return x.Group == group && x.Name == name })
	if i < 0 {
		return nil
	}
	return t.Sets[i]
}

// putSet adds a ready set, or replaces the one with its id.
func (t *Groups) putSet(x *Set) {
	i, found := slices.BinarySearchFunc(t.Sets, x.ID, compareSet)
	rest := i
	if found {
		rest++
	}
	t.Sets = slices.Concat(t.Sets[:i], []*Set{x}, t.Sets[rest:])
}

// Keeps reports whether a row pins a volume's snapshot: that of a set that is ready or being taken,
// or the undo set of a rollback in progress.
func (t *Groups) Keeps(vol raid.VolumeID, snapshot [16]byte) bool {
	if x := t.Begun(SetOf(snapshot)); x != nil {
		return x.Member(vol) != nil
	}
	if t.SetWith(vol, snapshot) != nil {
		return true
	}
	g := t.Of(vol)
	return g != nil && g.Rollback != nil && g.Rollback.Undo.ID == SetOf(snapshot)
}

// SetNumbers is a range of the numbers of sets, with both ends.
type SetNumbers struct {
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
}

// Forgotten reports whether a set may have been ready although the state has never known that. The
// members of such a set become manual snapshots (G9). Any other set without a row was deleted.
func (t *Groups) Forgotten(id SetID) bool {
	n := id.number()
	skipped := slices.ContainsFunc(t.Skipped, func(r SetNumbers) bool { return r.First <= n && n <= r.Last })
	return n > t.LastSet || skipped
}

// DetachedMember is a volume that was removed from its group while it was pending in a rollback.
type DetachedMember struct {
	Undo SetID         `json:"undo"`
	Vol  raid.VolumeID `json:"vol"`
}

// Orphaned reports whether a volume's member of a set has lost its row without being deleted. The
// owner turns it into a manual snapshot.
func (t *Groups) Orphaned(vol raid.VolumeID, id SetID) bool {
	return t.Forgotten(id) || slices.Contains(t.Detached, DetachedMember{id, vol})
}

// setsPerRecovery is how many numbers sets can use between two recoveries.
const setsPerRecovery = 1 << 36

// recovered returns the tables after the cluster's nth recovery. The metadata backup may be older
// than some sets, so their numbers are skipped. Sets that it knows as begun may have become ready.
func (t Groups) recovered(nth int) Groups {
	t.Skipped = slices.Clone(t.Skipped)
	for _, x := range t.Taking {
		t.Skipped = append(t.Skipped, SetNumbers{x.ID.number(), x.ID.number()})
	}
	last := max(t.LastSet/setsPerRecovery+1, uint64(nth)) * setsPerRecovery
	t.Skipped = append(t.Skipped, SetNumbers{t.LastSet + 1, last})
	t.Taking, t.LastSet = nil, last
	return t
}

// Inherited returns the ready sets that are older than the last recovery.
func (t *Groups) Inherited() []*Set {
	if len(t.Skipped) == 0 {
		return nil
	}
	last := t.Skipped[len(t.Skipped)-1].Last
	return without(t.Sets, func(x *Set) bool { return x.ID.number() > last })
}

// SetPins has, for each set with an exported or cloned member, one volume that exports such a
// member, or depends on it. Only look up values: the order of a map must not have an effect.
type SetPins map[SetID]*Volume

// Pins finds the pinned sets in one pass over all volumes.
func (t *Groups) Pins(volumes []*Volume) SetPins {
	pins := SetPins{}
	for _, v := range volumes {
		for i := range v.Exports {
			if x := t.SetWith(v.ID(), v.Exports[i].Snapshot); x != nil {
				pins[x.ID] = v
			}
		}
		if !v.Origin.Pins() {
			continue
		}
		if x := t.SetWith(v.Origin.Parent, v.Origin.Snapshot); x != nil {
			pins[x.ID] = v
		}
	}
	return pins
}

// Expendable reports whether a set may be deleted without an operator (G11).
func (t *Groups) Expendable(x *Set, pins SetPins) bool {
	g := t.Group(x.Group)
	return g != nil && x.Kind == SetScheduled && pins[x.ID] == nil && !g.RollsBackTo(x)
}

// Refusal returns why a set cannot be deleted, or nil. A recovery point is not an operator's to
// keep: whatever pins one of its members keeps only that member.
func (p SetPins) Refusal(s *State, x *Set) error {
	v := p[x.ID]
	switch {
	case v == nil || x.Kind.Internal():
		return nil
	case v.ExportOf(x.SnapshotID(v.ID())) != nil:
		return fmt.Errorf("group snapshot %q is %w: its snapshot of volume %s is exported; unexport that first",
			s.Groups.SetName(x), ErrInUse, v.Name)
	}
	var clones Clones
	for _, m := range x.Members {
		clones = append(clones, ClonesOf(s.Volumes, m.Vol).Of(x.SnapshotID(m.Vol))...)
	}
	return clones.Refusal(fmt.Sprintf("group snapshot %q", s.Groups.SetName(x)))
}

// SetBegin adds the row of a set that is about to be taken. The leader proposes it.
type SetBegin struct {
	Nonce   Nonce           `json:"nonce"`
	Request uint64          `json:"request"`
	Group   GroupID         `json:"group,omitempty"`
	Volumes []raid.VolumeID `json:"volumes,omitempty"` // instead of a group
	Name    string          `json:"name"`
	Kind    SetKind         `json:"kind"`
	TimeMs  int64           `json:"time_ms"`
}

// ErrTaking says that a volume is in another set that is being taken. That ends within seconds.
var ErrTaking = fmt.Errorf("%w by another group snapshot that is being taken; try again", ErrInUse)

// CommandType returns the tag on the wire.
func (*SetBegin) CommandType() string { return "set_begin" }

func (*SetBegin) needs() Capability { return capGroups }

// Check returns the volumes of the set, or why it cannot begin now.
func (c *SetBegin) Check(s *State) ([]raid.VolumeID, error) {
	t, volumes := &s.Groups, c.Volumes
	switch g, err := t.Group(c.Group), FitsLevel(c, s.FeatureLevel); {
	case err != nil:
		return nil, err
	case g != nil:
		volumes = g.Volumes
	case c.Group != 0:
		return nil, fmt.Errorf("group %d: %w", c.Group, ErrNotFound)
	}
	switch {
	case len(volumes) == 0:
		return nil, fmt.Errorf("a group snapshot needs at least one volume: %w", ErrInvalid)
	case c.Kind == SetBackup && c.Group == 0 && t.Backups.awaitsSet(c.Name):
	case c.Kind != SetManual && c.Kind != SetPoint && (c.Kind != SetScheduled || c.Group == 0):
		return nil, fmt.Errorf("group snapshot of the kind %.20q: %w", c.Kind, ErrInvalid)
	}
	if err := volumeList(volumes).check(s); err != nil {
		return nil, err
	}
	if err := t.checkNewSet(c.Group, c.Name); err != nil {
		return nil, err
	}
	for _, vol := range volumes {
		if err := t.Of(vol).Busy(); err != nil {
			return nil, err
		}
		if t.taking(vol) {
			return nil, fmt.Errorf("volume %q is %w", s.Volume(vol).Name, ErrTaking)
		}
	}
	return volumes, nil
}

func (t *Groups) taking(vol raid.VolumeID) bool {
	return slices.ContainsFunc(t.Taking, func(x *Set) bool { return x.Member(vol) != nil })
}

// checkNewSet returns why a group cannot have another set of that name.
func (t *Groups) checkNewSet(group GroupID, name string) error {
	switch {
	case name == "" || len(name) > MaxNameBytes:
		return fmt.Errorf("the name of a group snapshot has 1 to %d bytes: %w", MaxNameBytes, ErrInvalid)
	case t.SetNamed(group, name) != nil:
		return fmt.Errorf("the name %q is %w by another group snapshot", name, ErrExists)
	case slices.ContainsFunc(t.Taking, func(x *Set) bool { return x.Group == group && x.Name == name }):
		return fmt.Errorf("the name %q is %w", name, ErrTaking)
	case len(t.Sets)+len(t.Taking) >= MaxSets:
		return fmt.Errorf("a cluster has at most %d group snapshots: %w; delete some first", MaxSets, ErrNoSpace)
	}
	return nil
}

func (c *SetBegin) apply(s *State, _ Header) Result {
	volumes, err := c.Check(s)
	if err != nil {
		return Result{Err: err}
	}
	t := &s.Groups
	x := &Set{ID: t.nextSetID(c.Nonce, len(s.Recoveries.Ancestors)), Group: c.Group, Name: c.Name, Kind: c.Kind,
		TimeMs: c.TimeMs, Request: c.Request}
	for _, vol := range volumes {
		x.Members = append(x.Members, SetMember{Vol: vol})
	}
	t.Taking = append(slices.Clone(t.Taking), x)
	return Result{}
}

// SetCommit makes a set ready. The leader proposes it when all members are sealed.
type SetCommit struct {
	Set     SetID          `json:"set"`
	Members []SealedMember `json:"members"` // in the order of the row
	PauseUs int64          `json:"pause_us"`
}

// SealedMember describes a member whose snapshot is durable, and no longer changes.
type SealedMember struct {
	Epoch     raid.Epoch `json:"epoch"` // in which it was prepared, cut and sealed
	SizeBytes uint64     `json:"size_bytes"`
}

// CommandType returns the tag on the wire.
func (*SetCommit) CommandType() string { return "set_commit" }

func (*SetCommit) needs() Capability { return capGroups }

func (c *SetCommit) apply(s *State, _ Header) Result {
	t := &s.Groups
	begun := t.Begun(c.Set)
	if begun == nil || len(begun.Members) != len(c.Members) {
		return void("group snapshot %v: %w", c.Set, ErrNotFound)
	}
	x := *begun
	x.Members, x.PauseUs = slices.Clone(x.Members), c.PauseUs
	for i, sealed := range c.Members {
		// A later owner knows nothing of the hold, and may have acknowledged writes during it.
		v := s.Volume(x.Members[i].Vol)
		if v == nil || v.Data.Epoch != sealed.Epoch {
			return void("volume %s has changed its owner: %w", s.VolumeName(x.Members[i].Vol), errStale)
		}
		x.Members[i].SizeBytes = sealed.SizeBytes
	}
	t.Taking = without(t.Taking, func(other *Set) bool { return other == begun })
	t.putSet(&x)
	if g := t.Group(x.Group); x.Kind == SetScheduled {
		scheduled := *g
		scheduled.TakenMs = x.TimeMs
		t.put(&scheduled)
	}
	return Result{}
}

// SetAbort removes the row of a set that is being taken. It never deletes a ready set.
type SetAbort struct {
	Set SetID `json:"set"`
}

// CommandType returns the tag on the wire.
func (*SetAbort) CommandType() string { return "set_abort" }

func (*SetAbort) needs() Capability { return capGroups }

func (c *SetAbort) apply(s *State, _ Header) Result {
	if s.Groups.Begun(c.Set) == nil {
		return void("group snapshot %v: %w", c.Set, ErrNotFound)
	}
	s.Groups.Taking = without(s.Groups.Taking, func(x *Set) bool { return x.ID == c.Set })
	return Result{}
}

// SetDelete deletes a ready set with all of its members.
type SetDelete struct {
	Set SetID `json:"set"`
}

// CommandType returns the tag on the wire.
func (*SetDelete) CommandType() string { return "set_delete" }

func (*SetDelete) needs() Capability { return capGroups }

// Text is the command line.
func (c *SetDelete) Text(s *State) string {
	if x := s.Groups.Set(c.Set); x != nil {
		return "group delete-snapshot " + s.Groups.SetName(x)
	}
	return "group delete-snapshot " + c.Set.String()
}

func (c *SetDelete) apply(s *State, _ Header) Result {
	x, err := s.Groups.ready(c.Set)
	if err != nil {
		return Result{Err: err}
	}
	if g := s.Groups.Group(x.Group); g.RollsBackTo(x) {
		return Result{Err: g.Busy()}
	}
	if err := s.Groups.Pins(s.Volumes).Refusal(s, x); err != nil {
		return Result{Err: err}
	}
	s.Groups.Sets = without(s.Groups.Sets, func(other *Set) bool { return other == x })
	s.Groups.noteEviction(x)
	return Result{}
}

// ready returns the set that a command names.
func (t *Groups) ready(id SetID) (*Set, error) {
	x := t.Set(id)
	if x == nil {
		return nil, fmt.Errorf("group snapshot %v: %w", id, ErrNotFound)
	}
	return x, nil
}

// SetLose records that a volume lacks its member of a ready set, so the set is incomplete. The
// owner proposes it after a recovery from metadata that is older than the set's deletion.
type SetLose struct {
	Set SetID         `json:"set"`
	Vol raid.VolumeID `json:"vol"`
}

// CommandType returns the tag on the wire.
func (*SetLose) CommandType() string { return "set_lose" }

func (*SetLose) needs() Capability { return capGroups }

func (c *SetLose) apply(s *State, _ Header) Result {
	if _, err := s.Groups.ready(c.Set); err != nil {
		return Result{Err: err}
	}
	s.Groups.lose(c.Vol, func(x *Set) bool { return x.ID == c.Set })
	return Result{}
}

// lose marks a volume's member as lost in the chosen sets, and drops the sets that have none left.
func (t *Groups) lose(vol raid.VolumeID, chosen func(*Set) bool) {
	var sets []*Set
	for _, x := range t.Sets {
		if chosen(x) && x.Member(vol) != nil {
			x = new(*x)
			x.Members = slices.Clone(x.Members)
			x.Member(vol).Lost = true
		}
		if slices.ContainsFunc(x.Members, func(m SetMember) bool { return !m.Lost }) {
			sets = append(sets, x)
		}
	}
	t.Sets = sets
}

// CheckGroups returns an error if deleting a volume would break a set that an operator has taken.
func (c *Delete) CheckGroups(s *State) error {
	g := s.Groups.Of(c.Vol)
	if err := cmp.Or(g.Busy(), s.Replication.checkNotReplicated(g)); err != nil {
		return err
	}
	for _, x := range s.Groups.Sets {
		if m := x.Member(c.Vol); m != nil && !m.Lost && (x.Kind == SetManual || x.Kind == SetUndo) {
			name := s.Groups.SetName(x)
			word := name
			if !validName(x.Name) {
				word = "'" + strings.ReplaceAll(name, "'", `'\''`) + "'"
			}
			return fmt.Errorf("volume %s is %w by the group snapshot %q; delete that first: "+
				"clade group delete-snapshot %s", s.VolumeName(c.Vol), ErrInUse, name, word)
		}
	}
	return nil
}

// dropVolume forgets a deleted volume.
func (t *Groups) dropVolume(vol raid.VolumeID) {
	t.dropSubject(Subject{Vol: vol})
	if g := t.Of(vol); g != nil {
		t.leave(new(*g), []raid.VolumeID{vol})
	}
	t.lose(vol, func(*Set) bool { return true })
	t.Detached = without(t.Detached, func(m DetachedMember) bool { return m.Vol == vol })
}
