package service

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/raid"
)

// stallLimit is how long a copy that runs elsewhere may show no progress before it counts as
// blocked. A copy retries each step for a minute, and the volume's owner resumes it sooner.
const stallLimit = 2 * time.Minute

// refusalWait is how long a request waits for a copy that has begun to turn out not to fit.
const refusalWait = time.Second

// copies tracks copies of snapshots into volumes. A copy runs on the node that got the request, and
// records its progress in the destination volume, where every node can read it.
type copies struct {
	spawn func(request context.Context, job func(context.Context))

	mu       sync.Mutex
	byVolume map[raid.VolumeID]*copyState
}

// copyState is what this node knows about a copy, beyond what the volume has recorded.
type copyState struct {
	snapshot string    // id of the snapshot that this node is copying; empty if it is not
	err      error     // why this node's last attempt failed
	atBytes  uint64    // the last progress seen
	seen     time.Time // when atBytes last changed
}

// with calls change with a volume's state under the lock, and returns a copy of the state.
func (c *copies) with(vol raid.VolumeID, change func(*copyState)) copyState {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byVolume[vol] == nil {
		c.byVolume[vol] = &copyState{seen: time.Now()}
	}
	change(c.byVolume[vol])
	return *c.byVolume[vol]
}

// running reports whether this node is copying into a volume.
func (c *copies) running(vol raid.VolumeID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byVolume[vol] != nil && c.byVolume[vol].snapshot != ""
}

// start runs a copy in the background, unless this node is already running one into that volume.
// It returns the id of the snapshot that is being copied.
func (c *copies) start(ctx context.Context, vol raid.VolumeID, snapshot string,
	run func(context.Context) error) string {
	idle := false
	state := c.with(vol, func(x *copyState) {
		if idle = x.snapshot == ""; idle {
			*x = copyState{snapshot: snapshot, seen: time.Now()}
		}
	})
	job := func(ctx context.Context) {
		err := run(ctx)
		c.with(vol, func(x *copyState) { x.snapshot, x.err = "", err })
	}
	switch {
	case !idle:
	case c.spawn == nil:
		job(ctx)
	default:
		c.spawn(ctx, job)
	}
	return state.snapshot
}

// startCopy returns once the volume is protected against writes by hosts, or has the whole copy. If
// the copy is rejected, a volume that was created only for the copy is deleted again.
func (s *Service) startCopy(ctx context.Context, to, from raid.VolumeID, snapshot *wire.Snapshot, created bool) error {
	copying := s.copies.start(ctx, to, snapshot.ID, func(ctx context.Context) error {
		return s.node.Copy(ctx, to, from, snapshot.Name)
	})
	if copying != snapshot.ID {
		return fail(api.CodeExists, "choose another name", "the volume exists and is a copy of another snapshot")
	}
	for patient := time.Now().Add(refusalWait); ; time.Sleep(pollInterval) {
		state := s.copies.with(to, func(*copyState) {})
		if state.snapshot == "" && state.err == nil {
			return nil
		}
		has, err := s.node.Snapshots(ctx, to)
		if err != nil {
			return cmp.Or(state.err, err)
		}
		begun := has.Receiving != nil && !has.Receiving.Discarded
		switch {
		case state.err != nil && created && !begun && AsError(state.err).Refused:
			return s.discardCopy(ctx, to, state.err)
		case state.err != nil:
			return state.err
		case begun && has.Receiving.ID == snapshot.ID && time.Now().After(patient):
			return nil
		}
	}
}

// discardCopy deletes the volume of a rejected copy, unless a host has begun to use the volume.
func (s *Service) discardCopy(ctx context.Context, vol raid.VolumeID, cause error) error {
	_, v, err := s.cluster.awaitVolume(ctx, vol, 0, func(*report.VolumeStatus) bool { return true })
	if err != nil {
		return cause
	}
	if first(v.Clients, func(c *report.ClientStatus) bool { return c.Writes > 0 }) == nil {
		if _, err = s.DeleteVolume(ctx, v.Address, api.DeleteOptions{ID: uint64(vol)}); err == nil {
			return cause
		}
	}
	e := AsError(cause)
	e.Message += fmt.Sprintf("; volume %s was created and still exists", v.Name)
	return e
}

// copyOperation describes the copy into a volume. It returns nil if there has never been one.
func (s *Service) copyOperation(ctx context.Context, v *report.VolumeStatus) (*api.Operation, error) {
	op := volumeOperation(api.KindCopy, v, "Copy a snapshot into volume "+v.Name)
	op.TotalBytes = v.SizeBytes
	running := s.copies.running(v.ID) // read first: the copy may end at any moment
	has, err := s.node.Snapshots(ctx, v.ID)
	if err != nil {
		op.Message = "its progress is unknown: " + err.Error()
		return op, err
	}
	state := s.copies.with(v.ID, func(x *copyState) {
		if has.Receiving != nil && has.Receiving.AtBytes != x.atBytes {
			if x.atBytes != 0 {
				x.err = nil // another node has resumed it
			}
			x.atBytes, x.seen = has.Receiving.AtBytes, time.Now()
		}
	})
	op.DoneBytes = state.atBytes
	const resume = "; repeat the request that started it, or delete the volume"
	switch {
	case has.Receiving == nil && has.ClonedFrom != "":
		op.State, op.DoneBytes = api.StateDone, op.TotalBytes
	case running:
	case state.err != nil:
		op.State, op.Message = api.StateFailed, state.err.Error()+resume
	case has.Receiving != nil && has.Receiving.Discarded:
		op.State, op.Message = api.StateFailed, "the copy has not begun, or was discarded"+resume
	case has.Receiving == nil && len(has.Snapshots) > 0: // a received stream ends as a snapshot
		op.State, op.DoneBytes = api.StateDone, op.TotalBytes
	case has.Receiving == nil:
		return nil, nil
	case time.Since(state.seen) > stallLimit:
		op.State, op.Message = api.StateBlocked, "it has stopped making progress"+resume
	}
	return op, nil
}
