package service

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/membership"
	"clade/raid"
)

// Operations are not stored. They are derived from the cluster's state, and an id consists of the
// kind and the subject, so every node can report on every operation, even after a restart.

// progressWait limits how long a list waits for the owners of volumes that are receiving a copy.
const progressWait = 2 * time.Second

func operationID(kind string, subject uint64) string { return fmt.Sprintf("%s-%d", kind, subject) }

func newOperation(kind string, subject uint64, description string) *api.Operation {
	return &api.Operation{ID: operationID(kind, subject), Kind: kind, State: api.StateRunning, Description: description}
}

func volumeOperation(kind string, v *report.VolumeStatus, description string) *api.Operation {
	op := newOperation(kind, uint64(v.ID), description)
	op.Volume = v.Name
	return op
}

// Operations lists the operations that have not finished.
func (s *Service) Operations(ctx context.Context) ([]api.Operation, error) {
	st, err := s.cluster.status(ctx)
	if err != nil {
		return nil, err
	}
	return s.cluster.operations(ctx, st), nil
}

func (g gateway) operations(ctx context.Context, st *Status) []api.Operation {
	ctx, cancel := context.WithTimeout(ctx, progressWait)
	defer cancel()
	out := []api.Operation{}
	add := func(ops ...*api.Operation) {
		for _, op := range ops {
			if op != nil && op.State != api.StateDone && op.State != api.StateCancelled {
				out = append(out, *op)
			}
		}
	}
	for i := range st.Cluster.Volumes {
		v := &st.Cluster.Volumes[i]
		copying, _, failure := g.node.ObserveCopy(v.ID, nil)
		receiving := v.Space != nil && v.Space.Receiving && !v.IsReplica()
		if receiving || copying || failure != nil {
			op, _ := g.copyOperation(ctx, v) // the operation's message has the error
			add(op)
		}
		if v.Growing != "" {
			add(growOperation(v, v.GrowsToBytes))
		}
		add(st.migrateOperation(v), flattenOperation(v), requestedDefragment(v))
	}
	for _, n := range st.Cluster.Nodes {
		add(st.drainOperation(n.ID), st.retireOperation(n.ID))
	}
	for i := range st.Cluster.Disks {
		id := st.Cluster.Disks[i].ID
		kind := api.KindEvacuate
		if slices.ContainsFunc(st.Cluster.Moves, func(m report.Move) bool { return m.Disk == id && m.To != 0 }) {
			kind = api.KindReplace
		}
		add(st.evacuateOperation(kind, id), st.rebuildOperation(id))
	}
	add(st.rebalanceOperation())
	return out
}

// Operation returns one operation, which may have finished. To a node that lags, an operation that
// another node has just started looks ended or unknown, so it catches up before saying that.
func (s *Service) Operation(ctx context.Context, id string) (*api.Operation, error) {
	if op := s.finishedRetirement(ctx, id); op != nil {
		return op, nil
	}
	op, err := s.knownOperation(ctx, id)
	switch {
	case rejectedAs(err, api.CodeNotFound):
	case err != nil || !op.Ended():
		return op, err
	case op.Kind == api.KindRetire && op.State == api.StateDone:
		return op, nil // a removal is final, and the removed node cannot catch up
	}
	if err := s.cluster.catchUp(ctx); err != nil {
		return nil, err
	}
	return s.knownOperation(ctx, id)
}

// finishedRetirement returns the retirement of a node that has been removed, or else nil. It needs
// no quorum, which that node itself no longer has.
func (s *Service) finishedRetirement(ctx context.Context, id string) *api.Operation {
	number, err := strconv.ParseUint(strings.TrimPrefix(id, api.KindRetire+"-"), 10, 32)
	if err != nil || id != operationID(api.KindRetire, number) {
		return nil
	}
	if !s.cluster.removed(ctx, raid.NodeID(number)) {
		return nil
	}
	return new(Status).retireOperation(raid.NodeID(number))
}

// removed reports whether a node has certainly left the cluster. That node itself may miss the last
// Raft entry, and only notice that the others refuse it.
func (g gateway) removed(ctx context.Context, id raid.NodeID) bool {
	state, err := g.node.State(ctx)
	if err != nil {
		return false
	}
	if n := state.Node(id); n == nil || !n.Leaving {
		return state.Former(id)
	}
	st, err := g.node.Status(ctx, nil)
	refused := func(p report.Problem) bool { return p.Key == report.RefusedKey }
	return err == nil && st.Cluster.Self == id && slices.ContainsFunc(st.Cluster.Problems, refused)
}

// knownOperation derives an operation from what this node has applied so far.
func (s *Service) knownOperation(ctx context.Context, id string) (*api.Operation, error) {
	st, err := s.cluster.status(ctx)
	if err != nil {
		return nil, err
	}
	kind, rest, _ := strings.Cut(id, "-")
	number, target, _ := strings.Cut(rest, "-")
	subject, _ := strconv.ParseUint(number, 10, 32) // a malformed id fails the comparison below
	v := st.volumeByID(raid.VolumeID(subject))
	var op *api.Operation
	switch {
	case kind == api.KindCopy && v != nil && v.Thin:
		if op, err = s.cluster.copyOperation(ctx, v); err != nil {
			return nil, err
		}
	case kind == api.KindGrow && v != nil:
		size, _ := strconv.ParseUint(target, 10, 64)
		op = growOperation(v, size)
	case kind == api.KindFlatten && v != nil:
		op = flattenOperation(v)
	case kind == api.KindDefragment && v != nil:
		run, _ := strconv.ParseUint(target, 10, 32)
		op = defragmentOperation(v, uint32(run))
	case kind == api.KindMigrate && v != nil:
		op = st.migrateOperation(v)
	case kind == api.KindDrain:
		op = st.drainOperation(raid.NodeID(subject))
	case kind == api.KindRetire:
		op = st.retireOperation(raid.NodeID(subject))
	case kind == api.KindEvacuate, kind == api.KindReplace:
		op = st.evacuateOperation(kind, raid.DiskID(subject))
	case kind == api.KindRebuild:
		op = st.rebuildOperation(raid.DiskID(subject))
	case kind == api.KindRebalance:
		op = st.rebalanceOperation()
	}
	if op != nil && op.ID != id {
		op = nil
	}
	if op != nil && op.State == api.StateDone {
		state, err := s.node.State(ctx)
		if err != nil {
			return nil, err
		}
		if neverExisted(state, kind, subject) {
			op = nil
		}
	}
	return orNotFound(op, "operation", id)
}

// neverExisted tells an unknown disk or node from one that its operation has removed.
func neverExisted(state *membership.State, kind string, subject uint64) bool {
	if state.NextNode == 0 { // this node has no metadata yet
		return false
	}
	switch kind {
	case api.KindRetire:
		return subject == 0 || subject >= uint64(state.NextNode)
	case api.KindEvacuate, api.KindReplace, api.KindRebuild:
		return subject == 0 || subject >= uint64(state.NextDisk)
	}
	return false
}

// begin proposes a command, and adds the operation that the command starts to the result.
func (s *Service) begin(ctx context.Context, c membership.Body, result *api.Result, kind string, subject uint64) (
	*api.Result, error) {
	_, err := s.cluster.propose(ctx, c)
	if err == nil {
		result.Operation, err = s.knownOperation(ctx, operationID(kind, subject))
	}
	return result, err
}

// planMigration checks a command that migrates data, and adds its migrations to the result.
func (s *Service) planMigration(ctx context.Context, c membership.Body, result *api.Result,
	caused func(*report.Move) bool) error {
	q, err := Proposal(c)
	if err != nil {
		return err
	}
	moves, err := s.node.Plan(ctx, q)
	for i := range moves {
		if m := &moves[i]; caused(m) && m.TotalMiB > m.DoneMiB {
			result.Effects = append(result.Effects, fmt.Sprintf("%s %s %s",
				estimate(ctx, "Migrating "+humanize.IBytes((m.TotalMiB-m.DoneMiB)<<20)+" of"),
				strings.Join(m.Volumes, ", "), estimate(ctx, "takes "+report.About(m.LeftNs)+" under load.")))
			for _, warning := range m.Warnings() {
				result.Warnings = append(result.Warnings, sentence(warning))
			}
			if m.Held {
				result.Warnings = append(result.Warnings, "The migration is blocked: "+estimate(ctx, m.Waits)+".")
			}
		}
	}
	return err
}

// addProgress adds the matching migrations to an operation, and reports whether there are any.
func (st *Status) addProgress(op *api.Operation, match func(*report.Move) bool) (found bool) {
	for i := range st.Cluster.Moves {
		if m := &st.Cluster.Moves[i]; match(m) {
			found = true
			op.DoneBytes += m.DoneMiB << 20
			op.TotalBytes += m.TotalMiB << 20
			op.RemainingSeconds += m.LeftNs / int64(time.Second)
			if op.State != api.StateBlocked {
				op.Message = m.Waits
			}
			if m.Held {
				op.State = api.StateBlocked
			}
		}
	}
	return found
}

// growOperation has the target size in its id, so that a cancelled growth does not count as done.
func growOperation(v *report.VolumeStatus, size uint64) *api.Operation {
	op := volumeOperation(api.KindGrow, v, fmt.Sprintf("Grow volume %s to %s", v.Name, humanize.IBytes(size)))
	op.ID = fmt.Sprintf("%s-%d", op.ID, size)
	switch {
	case v.SizeBytes >= size:
		op.State = api.StateDone
	case v.GrowsToBytes != size:
		op.State = api.StateCancelled
	case v.GrowthHeld, v.Health == "suspended", v.Health == "lost":
		op.State, op.Message = api.StateBlocked, v.Growing
	default:
		op.Message = v.Growing
	}
	return op
}

func (st *Status) migrateOperation(v *report.VolumeStatus) *api.Operation {
	op := volumeOperation(api.KindMigrate, v, "Migrate volume "+v.Name)
	if !st.addProgress(op, func(m *report.Move) bool { return m.Volume == v.Address }) {
		op.State = api.StateDone
	}
	return op
}

func (st *Status) drainOperation(id raid.NodeID) *api.Operation {
	n := st.Cluster.Node(id)
	if n == nil {
		return nil
	}
	op := newOperation(api.KindDrain, uint64(id), "Drain node "+n.Name)
	op.Node = n.Name
	stuck := st.stuckVolumes(n)
	staying := st.withoutSuccessor(n)
	awaited := st.awaitedPath(staying)
	left := n.Owns - len(stuck)
	serves := fmt.Sprintf("node %s still serves %d volume", n.Name, left)
	if left != 1 {
		serves += "s"
	}
	switch {
	case !n.Draining:
		op.State = api.StateCancelled
	case left <= 0 && len(stuck) > 0:
		op.State = api.StateDone
		op.Message = "suspended volumes stay on the node, because no other node can serve them either: " +
			strings.Join(stuck, ", ")
	case left <= 0:
		op.State = api.StateDone
	case awaited != "": // not blocked: hosts reconnect without an operator
		op.Message = serves + ": " + awaited
	case len(staying) >= left:
		op.State = api.StateBlocked
		op.Message = serves + ", and no other node can take over"
	default:
		op.Message = serves
	}
	return op
}

func isStuck(v *report.VolumeStatus) bool { return v.Health == "suspended" || v.Health == "lost" }

// stuckVolumes returns the addresses of a node's volumes that no node can serve.
func (st *Status) stuckVolumes(n *report.NodeStatus) (addresses []string) {
	for i := range st.Cluster.Volumes {
		if v := &st.Cluster.Volumes[i]; v.Owner == n.ID && isStuck(v) {
			addresses = append(addresses, v.Address)
		}
	}
	return addresses
}

func (st *Status) retireOperation(id raid.NodeID) *api.Operation {
	op := newOperation(api.KindRetire, uint64(id), fmt.Sprintf("Retire node %d", id))
	n := st.Cluster.Node(id)
	if n == nil {
		op.State = api.StateDone
		return op
	}
	op.Node, op.Description = n.Name, "Retire node "+n.Name
	if st.addProgress(op, func(m *report.Move) bool { return m.Node == n.Name }); !n.Retiring && !n.Leaving {
		op.State = api.StateCancelled
	}
	return op
}

// evacuateOperation describes an evacuation or a replacement, which ends with the disk's removal.
func (st *Status) evacuateOperation(kind string, id raid.DiskID) *api.Operation {
	op := newOperation(kind, uint64(id), fmt.Sprintf("%s%s disk %d", strings.ToUpper(kind[:1]), kind[1:], id))
	op.Disk = uint32(id)
	switch d := st.diskByID(id); {
	case d == nil, d.Emptying && d.UsedMiB == 0 && kind == api.KindEvacuate:
		op.State = api.StateDone
	case !d.Emptying:
		op.State = api.StateCancelled
	default:
		st.addProgress(op, func(m *report.Move) bool { return m.Disk == id })
	}
	return op
}

// rebuildOperation covers both cases: a disk is resynced, or its shards are rebuilt elsewhere.
func (st *Status) rebuildOperation(id raid.DiskID) *api.Operation {
	op := newOperation(api.KindRebuild, uint64(id), fmt.Sprintf("Rebuild the shards of disk %d", id))
	op.Disk = uint32(id)
	if st.addProgress(op, func(m *report.Move) bool { return m.Reason == report.MoveHeal && m.Disk == id }) {
		return op
	}
	d := st.diskByID(id)
	stale := slices.ContainsFunc(st.Cluster.Volumes, func(v report.VolumeStatus) bool {
		return slices.Contains(v.Stale, id)
	})
	switch f := first(st.Filling, func(f *report.Filling) bool { return f.Disk == id }); {
	case d == nil || !stale:
		op.State = api.StateDone
	case d.State != "ok":
		op.State, op.Message = api.StateBlocked, "the disk is "+d.State
	case f != nil:
		op.DoneBytes, op.TotalBytes = uint64(f.DoneMiB)<<20, uint64(f.TotalMiB)<<20
		op.RemainingSeconds = f.LeftNs / int64(time.Second)
	}
	return op
}

// rebalanceOperation covers the migrations that belong to no particular volume, disk or node.
func (st *Status) rebalanceOperation() *api.Operation {
	op := newOperation(api.KindRebalance, 0, "Rebalance the disks")
	if !st.addProgress(op, func(m *report.Move) bool { return m.Volume == "" && m.Disk == 0 && m.Node == "" }) {
		op.State = api.StateDone
	}
	return op
}
