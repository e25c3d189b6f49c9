package membership

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"

	"clade/aoe"
	"clade/raid"
)

// A snapshot consists of magic (4 bytes), feature level BE32, CRC-32C of the rest BE32, then JSON.
// A volume may have hundreds of thousands of extents, so these are packed as varints inside the
// JSON. Equal states give equal bytes: structs encode in the order of their fields, maps in the
// order of their keys, and an empty slice is always nil (normalise).
var snapshotMagic = [4]byte{'C', 'L', 'D', 'S'}

const snapshotHeaderBytes = 12

// MaxSnapshotBytes is the longest snapshot that Restore accepts. A node whose own snapshot is longer could never start again. So from maxExtentBytes
// on, nothing that adds extents is proposed; the difference leaves room for one more volume and for everything else.
const (
	MaxSnapshotBytes = 1 << 30
	maxExtentBytes   = MaxSnapshotBytes - 256<<20
)

// CheckSnapshotSize returns an error if snapshots have no room for the extents that a command would
// add.
func (s *State) CheckSnapshotSize(b Body) error {
	switch c := b.(type) {
	case *Create, *Clone, *GroupClone, *GrowPool:
	case *Grow:
		if v := s.Volume(c.Vol); v == nil || c.SizeBytes <= v.SizeBytes() {
			return nil
		}
	case *ReplicationEdit:
		if c.Replica == nil {
			return nil
		}
	default:
		return nil
	}
	n := 0
	for _, v := range s.Volumes {
		for _, t := range v.totals() {
			n += len(t.packed)
		}
	}
	if n < maxExtentBytes {
		return nil
	}
	return fmt.Errorf("membership: the placement of all volumes already takes %d MiB of metadata: %w; "+
		"delete a volume first", n>>20, ErrNoSpace)
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ErrSnapshot says that a snapshot is damaged or that no binary could have written it.
var ErrSnapshot = errors.New("membership: bad snapshot")

// ErrSnapshotLevel says that a newer binary wrote the snapshot: this one must not run in the cluster (B: L8).
var ErrSnapshotLevel = errors.New("membership: the snapshot's feature level is unknown to this binary")

type snapshotJSON struct {
	Applied      uint64           `json:"applied"`
	Cluster      UUID             `json:"cluster"`
	Name         string           `json:"name"`
	Shelf        uint16           `json:"shelf"`
	FeatureLevel int              `json:"feature_level"`
	SectorCount  uint8            `json:"sector_count"`
	TimeMs       int64            `json:"time_ms"`
	NextNode     raid.NodeID      `json:"next_node"`
	NextDisk     raid.DiskID      `json:"next_disk"`
	NextVolume   raid.VolumeID    `json:"next_volume"`
	Voters       Voters           `json:"voters"`
	Nodes        []Node           `json:"nodes"`
	Disks        []Disk           `json:"disks"`
	Volumes      []snapshotVolume `json:"volumes"`
	Dedupe       []Dedupe         `json:"dedupe"`
	Credentials  `json:",inline"`
	Ancestors    []UUID    `json:"ancestors,omitempty"` // feature level 7
	Unknown      []Unknown `json:"unknown,omitempty"`   // feature level 7
	Founded      uint64    `json:"founded,omitempty"`   // feature level 8
	Hosts        Hosts     `json:"hosts,omitempty"`     // feature level 9
	Moving       Moving    `json:"moving,omitzero"`     // feature level 9
	Rooms        Rooms     `json:"rooms,omitzero"`      // feature level 12

	Replication   Replication `json:"replication,omitzero"`     // feature level 10
	DefaultClosed bool        `json:"default_closed,omitempty"` // feature level 11
	Shelves       Shelves     `json:"shelves,omitzero"`         // feature level 11
	Groups        Groups      `json:"groups,omitzero"`          // feature level 11

	Floors Floors `json:"floors,omitempty"` // feature level 15

	DefaultClass DiskClass `json:"default_class,omitempty"` // feature level 12

	ManualDefragment bool `json:"manual_defragment,omitempty"` // feature level 13
	DefaultStrict    bool `json:"default_strict,omitempty"`    // feature level 13
	AwaitedNodes     int  `json:"awaited_nodes,omitempty"`     // feature level 14

	TrashSeconds int64 `json:"trash_seconds,omitempty"` // feature level 16

	DefaultStrictChosen bool `json:"default_strict_chosen,omitempty"` // feature level 17

	History  History   `json:"history,omitzero"`   // feature level 15
	Discards []Discard `json:"discards,omitempty"` // feature level 15
}

type snapshotVolume struct {
	Volume  Volume `json:"volume"`  // without Data.Extents and Growth.Extents
	Extents []byte `json:"extents"` // packed
	Growth  []byte `json:"growth,omitempty"`
}

// Snapshot returns s as bytes; equal states give equal bytes. The result is the caller's.
func (s *State) Snapshot() []byte {
	j := snapshotJSON{
		Applied: s.Applied, Cluster: s.Cluster, Name: s.Name, Shelf: s.Shelf, FeatureLevel: s.FeatureLevel,
		SectorCount: s.SectorCount, TimeMs: s.TimeMs, NextNode: s.NextNode, NextDisk: s.NextDisk, NextVolume: s.NextVolume,
		Voters: Voters{Cur: normalise(s.Voters.Cur), Prev: normalise(s.Voters.Prev), LV: s.Voters.LV},
		Nodes:  normalise(s.Nodes), Disks: normalise(s.Disks), Dedupe: normalise(s.Dedupe),
		Rooms: s.Rooms, Credentials: s.Credentials, Floors: s.Recoveries.Floors,
		Ancestors: s.Recoveries.Ancestors, Unknown: s.Recoveries.Unknown, Founded: s.Recoveries.LastApplied,
		Moving: s.Moving, Hosts: s.Hosts, Replication: s.Replication,
		DefaultClosed: s.Defaults.Closed, DefaultClass: s.Defaults.Class, Shelves: s.Shelves, Groups: s.Groups,
		ManualDefragment: s.Defaults.ManualDefragment,
		DefaultStrict:    s.Defaults.Strict,
		AwaitedNodes:     s.Defaults.AwaitedNodes,
		TrashSeconds:     s.Defaults.TrashSeconds,
	}
	j.History = s.Recoveries.History
	j.Discards = s.Recoveries.Discards
	j.DefaultStrictChosen = s.Defaults.StrictChosen
	for _, v := range s.Volumes {
		d := *v.Data
		d.Extents = nil
		d.Members, d.Hist = normalise(d.Members), normalise(d.Hist)
		w := *v
		w.Data = &d
		w.Control = normaliseControl(w.Control)
		row := snapshotVolume{Extents: hole}
		if v.Growth != nil {
			g := *v.Growth
			row.Growth = hole
			g.Extents, g.Disks, g.Made = nil, normalise(g.Disks), normalise(g.Made)
			w.Growth = &g
		}
		row.Volume = w
		j.Volumes = append(j.Volumes, row)
	}
	body, err := json.Marshal(j)
	if err != nil {
		panic(fmt.Sprintf("membership: state does not encode: %v", err))
	}
	return sealSnapshot(max(s.FeatureLevel, MinFeatureLevel), s.fill(body)...)
}

// hole is the placeholder for packed extents while the rest is encoded.
var hole = []byte{0}

const holeText = "AA=="

// fill returns the body, in pieces, with the packed extents in place of the holes. They are nearly all of it and are cached as text, so encoding does
// not delay the node.
func (s *State) fill(body []byte) (out [][]byte) {
	for _, v := range s.Volumes {
		for i, t := range v.totals() {
			key := []string{`"extents":"`, `"growth":"`}[i] // occurs nowhere else: the lists themselves are null, and quotes in strings are escaped
			at := bytes.Index(body, []byte(key)) + len(key)
			out = append(out, body[:at], t.packed)
			body = body[at+len(holeText):]
		}
	}
	return append(out, body)
}

// sealSnapshot puts the header before the body, which may come in pieces.
func sealSnapshot(level int, body ...[]byte) []byte {
	out := slices.Concat(append([][]byte{make([]byte, snapshotHeaderBytes)}, body...)...)
	copy(out, snapshotMagic[:])
	binary.BigEndian.PutUint32(out[4:], uint32(level))
	binary.BigEndian.PutUint32(out[8:], crc32.Checksum(out[snapshotHeaderBytes:], castagnoli))
	return out
}

func normalise[T any](s []T) []T {
	if len(s) == 0 {
		return nil
	}
	return s
}

// Restore decodes a snapshot; data may be anything. The result keeps no reference to data.
func Restore(data []byte) (*State, error) {
	if len(data) < snapshotHeaderBytes || len(data) > MaxSnapshotBytes || [4]byte(data[:4]) != snapshotMagic {
		return nil, fmt.Errorf("%w: %d bytes without its header", ErrSnapshot, len(data))
	}
	if l := binary.BigEndian.Uint32(data[4:]); l < MinFeatureLevel || l > MaxFeatureLevel {
		return nil, fmt.Errorf("%w: level %d, this binary knows %d..%d", ErrSnapshotLevel, l, MinFeatureLevel, MaxFeatureLevel)
	}
	body := data[snapshotHeaderBytes:]
	if crc32.Checksum(body, castagnoli) != binary.BigEndian.Uint32(data[8:]) {
		return nil, fmt.Errorf("%w: checksum", ErrSnapshot)
	}
	var j snapshotJSON
	if err := json.Unmarshal(body, &j); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	if j.FeatureLevel > MaxFeatureLevel {
		return nil, fmt.Errorf("%w: level %d", ErrSnapshotLevel, j.FeatureLevel)
	}
	s := &State{
		Applied: j.Applied, Cluster: j.Cluster, Name: j.Name, Shelf: j.Shelf, FeatureLevel: j.FeatureLevel,
		SectorCount: j.SectorCount, TimeMs: j.TimeMs, NextNode: j.NextNode, NextDisk: j.NextDisk, NextVolume: j.NextVolume,
		Voters: j.Voters, Nodes: j.Nodes, Disks: j.Disks, Dedupe: j.Dedupe,
		Credentials: j.Credentials,
		Recoveries:  Recoveries{Ancestors: j.Ancestors, Unknown: j.Unknown, LastApplied: j.Founded, Floors: j.Floors},
		Moving:      j.Moving, Hosts: j.Hosts, Replication: j.Replication,
		Defaults: VolumeDefaults{Closed: j.DefaultClosed, Class: j.DefaultClass,
			Strictness:       Strictness{j.DefaultStrict, j.DefaultStrictChosen},
			AwaitedNodes:     j.AwaitedNodes,
			TrashSeconds:     j.TrashSeconds,
			ManualDefragment: j.ManualDefragment},
		Shelves: j.Shelves, Groups: j.Groups,
		Rooms: j.Rooms,
	}
	s.Recoveries.History = j.History
	s.Recoveries.Discards = j.Discards
	for i := range j.Volumes {
		v := &j.Volumes[i].Volume
		if v.Data == nil {
			return nil, fmt.Errorf("%w: volume without data", ErrSnapshot)
		}
		var err error
		if v.Data.Extents, err = unpackExtents(j.Volumes[i].Extents); err != nil {
			return nil, err
		}
		if v.Growth != nil {
			if v.Growth.Extents, err = unpackExtents(j.Volumes[i].Growth); err != nil {
				return nil, err
			}
		}
		s.Volumes = append(s.Volumes, v)
	}
	if err := s.check(); err != nil {
		return nil, err
	}
	for _, v := range s.Volumes {
		v.sumUp()
	}
	s.Groups.indexVolumes()
	return s, nil
}

// check returns an error unless s is a possible state, as far as the code relies on that.
func (s *State) check() error {
	bad := func(what string) error { return fmt.Errorf("%w: %s", ErrSnapshot, what) }
	if len(s.Nodes) > MaxNodes || len(s.Disks) > MaxDisks || len(s.Volumes) > MaxVolumes || len(s.Dedupe) > maxDedupeNow ||
		len(s.Credentials.Tokens) > MaxTokens || len(s.Credentials.Invites) > MaxInvites || !s.Hosts.valid(MaxHosts) ||
		s.Replication.check(s.FeatureLevel) != nil || !s.Addresses().valid() {
		return bad("too many rows")
	}
	if s.FeatureLevel < 0 || s.TimeMs < 0 || s.TimeMs > maxClockMs {
		return bad("feature level or time out of range")
	}
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.ID == 0 || n.ID >= s.NextNode || (i > 0 && s.Nodes[i-1].ID >= n.ID) || !n.NVMe.valid() {
			return bad("nodes")
		}
	}
	for i := range s.Disks {
		if d := &s.Disks[i]; d.ID == 0 || d.ID >= s.NextDisk || i > 0 && s.Disks[i-1].ID >= d.ID || d.CapacityMiB > MaxDiskMiB {
			return bad("disks")
		}
	}
	for i, v := range s.Volumes {
		if v.Data.ID == 0 || v.Data.ID >= s.NextVolume || i > 0 && s.Volumes[i-1].Data.ID >= v.Data.ID {
			return bad("volume ids")
		}
		if err := s.checkVolume(v); err != nil {
			return err
		}
	}
	if !s.Groups.valid(s) {
		return bad("groups")
	}
	return nil
}

func (s *State) checkVolume(v *Volume) error {
	d := v.Data
	bad := func(what string) error { return fmt.Errorf("%w: volume %d: %s", ErrSnapshot, d.ID, what) }
	if d.Layout.K < 1 || d.Layout.M < 0 || d.Layout.K > 32 || d.Layout.Width() > 32 || d.Unrotated < 0 || d.Unrotated > d.Layout.M || len(d.Extents) > MaxExtents {
		return bad("layout")
	}
	if len(v.Control.Config) > aoe.StringBytesMax || len(v.Control.Mask) > aoe.MaskMax || len(v.Control.Reserved) > aoe.ReserveMax ||
		!v.Access.Hosts.valid(MaxAttached) || !v.Access.validNVMe(s.Hosts) || v.Limit.Valid() != nil {
		return bad("control")
	}
	if !v.Access.Reservation.valid() {
		return bad("reservation")
	}
	if v.Slot.ShelfIndex() > len(s.Shelves.Further) {
		return bad("shelf")
	}
	if !v.exportsValid(s) {
		return bad("shown snapshots")
	}
	if o := v.Origin; o != nil && (!v.Thin() || o.Parent == 0 || o.Parent >= d.ID) {
		return bad("origin")
	}
	for i := range d.Members {
		if d.Members[i].Disk == 0 || i > 0 && d.Members[i-1].Disk >= d.Members[i].Disk {
			return bad("members")
		}
	}
	extents := v.allExtents()
	for i := range extents {
		x := &extents[i]
		if len(x.Shards) != d.Layout.Width() || x.Regions == 0 || int(x.Unused) >= d.Layout.K {
			return bad("extents")
		}
		for _, p := range x.Shards {
			if i < len(d.Extents) && d.Member(p.Disk) == nil {
				return bad("placement on a disk that is no member")
			}
		}
	}
	if v.Pool != nil && !v.Pool.fits(d) {
		return bad("pool")
	}
	misplaced := func(t raid.DestShard) bool {
		return int(t.Extent) >= len(d.Extents) || t.Position < 0 ||
			t.Position >= d.Layout.Width() && !v.Planned.hasParity(d, t) ||
			t.Disk == 0 || t.Regions > 0
	}
	if !v.layoutChangeValid() || !v.ChangingLayout() && slices.ContainsFunc(v.Destinations(), misplaced) {
		return bad("moves")
	}
	for i, h := range d.Hist {
		if h.From == 0 || h.From > h.To || i > 0 && d.Hist[i-1].To >= h.From {
			return bad("history")
		}
	}
	return nil
}

// unusedShift is where Extent.Unused lies in the number of an extent's shards, from feature level 9 on.
const unusedShift = 6

// packExtents encodes: count, then per extent regions, number of shards, and per shard disk and generation; all varints.
func packExtents(xs []raid.Extent) []byte {
	out := binary.AppendUvarint(make([]byte, 0, 16*(len(xs)+1)), uint64(len(xs)))
	for i := range xs {
		out = binary.AppendUvarint(out, uint64(xs[i].Regions))
		out = binary.AppendUvarint(out, uint64(len(xs[i].Shards))|uint64(xs[i].Unused)<<unusedShift)
		for _, p := range xs[i].Shards {
			out = binary.AppendUvarint(out, uint64(p.Disk))
			out = binary.AppendUvarint(out, p.Gen)
		}
	}
	return out
}

func unpackExtents(b []byte) ([]raid.Extent, error) {
	bad := fmt.Errorf("%w: packed extents", ErrSnapshot)
	ok := true
	next := func(limit uint64) uint64 {
		x, n := binary.Uvarint(b)
		if n <= 0 || x > limit {
			ok, b = false, nil
			return 0
		}
		b = b[n:]
		return x
	}
	count := next(MaxExtents)
	if !ok || count*4 > uint64(len(b)) { // an extent takes at least four bytes
		return nil, bad
	}
	out := make([]raid.Extent, count)
	for i := range out {
		out[i].Regions = uint32(next(math.MaxUint32))
		n := next(raid.ShardsMax<<unusedShift - 1)
		out[i].Shards, out[i].Unused = make([]raid.Placement, n&(1<<unusedShift-1)), uint8(n>>unusedShift)
		for j := range out[i].Shards {
			out[i].Shards[j] = raid.Placement{Disk: raid.DiskID(next(math.MaxUint32)), Gen: next(math.MaxUint64)}
		}
		if !ok || len(out[i].Shards) > raid.ShardsMax {
			return nil, bad
		}
	}
	if len(b) != 0 {
		return nil, bad
	}
	if count == 0 {
		return nil, nil
	}
	return out, nil
}
