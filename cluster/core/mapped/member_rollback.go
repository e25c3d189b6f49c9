package mapped

import (
	"errors"
	"fmt"
	"slices"

	"clade/cluster/core/groups"
	"clade/membership"
	"clade/raid/blockmap"
)

// memberRollback is a volume's progress in a rollback of its group.
type memberRollback struct {
	closed bool // the group is being rolled back, so the volume refuses hosts (G13)

	// unsaved is a Raft index by which the last rollback had finished, until the metadata backups
	// reach it. Until then the undo snapshot stays: without it, a recovered cluster would roll this
	// member back again, and perhaps no other.
	unsaved uint64

	undo    membership.SetID // identifies the rollback that the following fields are about
	index   uint64           // of the Raft log, by which the decision had applied
	running bool
	done    bool
	warned  bool
	againNs int64
}

// proposeAgainNs is the time between repetitions of a member's command.
const proposeAgainNs = 250 * ms

func withID(list []blockmap.Snapshot, id [16]byte) *blockmap.Snapshot {
	i := slices.IndexFunc(list, func(s blockmap.Snapshot) bool { return s.ID == id })
	if i < 0 {
		return nil
	}
	return &list[i]
}

// checkRollback returns why the volume could not be rolled back to its member of a set (G12).
func (g *Member) checkRollback(o groups.Order) error {
	have, known := g.v.Map.Blocks.Snapshots.Have()
	set := g.state().Set(o.Set)
	open := g.v.openHosts()
	switch {
	case !known || set == nil || !g.working():
		return blockmap.ErrBusy
	case withID(have.Snapshots, set.SnapshotID(g.v.ID)) == nil:
		return blockmap.ErrNone
	case have.Link.Role == blockmap.Replica:
		return blockmap.ErrReplica
	case have.Copying.Unfinished():
		return blockmap.ErrCopying
	case len(open) > 0 && !o.Force:
		return fmt.Errorf("it is %w by %v; close it on these hosts first, or force the rollback",
			membership.ErrInUse, open)
	}
	return (&blockmap.Edit{Restore: true}).Check(&have)
}

// rollBack does the volume's part of its group's rollback. Every owner repeats it until Raft knows
// that it is done; the undo snapshot shows whether an earlier owner has done it.
func (g *Member) rollBack() {
	node, r := g.node, &g.rollback
	if r.unsaved != 0 && node.Backups.Know(r.unsaved, g.v.Conf.Data.Layout.M) {
		r.unsaved = 0
	}
	if !r.closed || r.running {
		return
	}
	decision := g.state().Of(g.v.ID).Rollback
	if r.undo != decision.Undo.ID {
		*r = memberRollback{closed: true, unsaved: r.unsaved, undo: decision.Undo.ID, index: node.Known.State.Applied}
	}
	switch {
	case node.now < r.againNs || !slices.Contains(decision.Pending, g.v.ID):
	case !node.Backups.Know(r.index, g.v.Conf.Data.Layout.M):
		// A cluster that was recovered without the decision would serve a half-restored group.
		r.againNs, node.Wants.Copies = node.now+proposeAgainNs/10, true
	case r.done:
		r.againNs = node.now + proposeAgainNs
		node.Wants.Commands = append(node.Wants.Commands, &membership.MemberRolledBack{Vol: g.v.ID, Undo: r.undo})
	default:
		g.restore(decision)
	}
}

func (g *Member) restore(decision *membership.Restoration) {
	m, r, row := g.v.Map, &g.rollback, decision.Undo
	have, known := m.Blocks.Snapshots.Have()
	if !known {
		return
	}
	undo := blockmap.Snapshot{ID: row.SnapshotID(g.v.ID), Name: row.Name, TimeMs: row.TimeMs,
		Size: row.Member(g.v.ID).SizeBytes, Flags: blockmap.Temporary | blockmap.Grouped}
	target := withID(have.Snapshots, decision.Target.SnapshotID(g.v.ID))
	if earlier := withID(have.Snapshots, undo.ID); earlier != nil {
		undo.Name, target = earlier.Name, earlier // Rollback only confirms that this has committed
	} else if slices.ContainsFunc(have.Snapshots, func(s blockmap.Snapshot) bool { return s.Name == undo.Name }) {
		undo.Name = freeName(have.Snapshots, groups.UndoPrefix, row.TimeMs)
	}
	var gen uint32 // 0 is no snapshot, which Rollback reports
	if target != nil {
		gen = target.Gen
	}
	r.running = true
	m.Ask(func(k *blockmap.Keeper, token uint64) { k.Rollback(token, gen, undo) }, func(result blockmap.Result) {
		// If it has only discarded an unfinished copy, the next rollback takes the undo snapshot.
		r.running, r.done = false, result.Err == nil && !result.Copying.Unfinished()
		if result.Err == nil || errors.Is(result.Err, blockmap.ErrBusy) || errors.Is(result.Err, blockmap.ErrOpen) {
			return
		}
		if !r.warned {
			text := fmt.Sprintf("cannot be rolled back, so its group stays closed to hosts: %v", result.Err)
			g.node.Wants.Notices = append(g.node.Wants.Notices, Notice{Volume: g.v.Conf, Text: text, Failed: true})
		}
		r.warned, r.againNs = true, g.node.now+second
	})
}
