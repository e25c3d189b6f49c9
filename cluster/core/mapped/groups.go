package mapped

import (
	"bytes"
	"slices"

	"clade/membership"
	"clade/raid"
)

// Groups tells the volumes how their groups and sets have changed. Each volume has a Member.
type Groups struct {
	node *Node
	seen membership.Groups // as of the last Follow

	pins      membership.SetPins
	pinsIndex uint64 // the Raft index that pins is about

	// inherited has each volume's sets from before the last recovery; only for lookups.
	inherited map[raid.VolumeID][]membership.SetID
}

// Follow wakes the members of all groups and sets that have changed. It is called after commands
// have applied, once the volumes are up to date.
func (t *Groups) Follow() {
	was, now := t.seen, t.node.Known.State.Groups
	t.seen = now
	setOrder := func(a, b *membership.Set) int { return bytes.Compare(a.ID[:], b.ID[:]) }
	followSet := func(x *membership.Set) {
		// Operators rely on these sets, so they are answered once the metadata backups have them.
		t.node.Wants.Copies = t.node.Wants.Copies ||
			(now.Set(x.ID) == x && (x.Kind == membership.SetManual || x.Kind == membership.SetUndo))
		for _, m := range x.Members {
			t.follow(m.Vol)
		}
	}
	differences(was.Taking, now.Taking, setOrder, followSet)
	differences(was.Sets, now.Sets, setOrder, followSet)
	groupOrder := func(a, b *membership.Group) int { return int(a.ID) - int(b.ID) }
	differences(was.All, now.All, groupOrder, func(g *membership.Group) {
		t.node.Wants.Copies = t.node.Wants.Copies || g.Rollback != nil
		for _, vol := range g.Volumes {
			t.follow(vol)
		}
	})
}

func (t *Groups) follow(vol raid.VolumeID) {
	if m := t.node.MapOf(vol); m != nil {
		m.wake()
		m.Member.follow()
	}
}

// differences visits the rows that only one of two sorted lists has. Rows are immutable, and so
// are the lists.
func differences[T any](a, b []*T, order func(a, b *T) int, visit func(*T)) {
	if len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0]) {
		return
	}
	for len(a) > 0 && len(b) > 0 {
		switch {
		case a[0] == b[0]:
			a, b = a[1:], b[1:]
		case order(a[0], b[0]) <= 0:
			visit(a[0])
			a = a[1:]
		default:
			visit(b[0])
			b = b[1:]
		}
	}
	for _, row := range slices.Concat(a, b) {
		visit(row)
	}
}

// expendable reports whether a set may be deleted to free space.
func (t *Groups) expendable(x *membership.Set) bool {
	s := t.node.Known.State
	if t.pinsIndex != s.Applied {
		t.pins, t.pinsIndex = s.Groups.Pins(s.Volumes), s.Applied
	}
	return s.Groups.Expendable(x, t.pins)
}

// inheritedBy returns a volume's sets that the last recovery has read from a metadata backup. They
// may have been deleted after that backup was written.
func (t *Groups) inheritedBy(vol raid.VolumeID) []membership.SetID {
	if t.inherited == nil {
		t.inherited = map[raid.VolumeID][]membership.SetID{}
		for _, x := range t.node.Known.State.Groups.Inherited() {
			for _, m := range x.Members {
				t.inherited[m.Vol] = append(t.inherited[m.Vol], x.ID)
			}
		}
	}
	return slices.Clone(t.inherited[vol])
}
