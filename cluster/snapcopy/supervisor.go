package snapcopy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"clade/cluster/core/wire"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// CheckInterval is how often a node looks for interrupted copies. A running copy records its
// progress at least every five seconds, so one that has not moved between two checks has probably
// lost its node. A wrong guess only costs work: two nodes may write the same data into a volume.
// Tests shorten it.
var CheckInterval = 8 * time.Second

// startWait is how long the owner leaves the start of a copy to the node that has created the
// volume. It matters only if CheckInterval is shorter, as in tests.
const startWait = 7 * time.Second

// Node is what a Supervisor needs of its node.
type Node struct {
	ID    raid.NodeID
	State func(context.Context) (*membership.State, error)
	// Record logs the outcome of what the supervisor has done of its own accord.
	Record Recorder
}

// Recorder logs an action and its outcome.
type Recorder func(what string, err error)

// Supervisor runs a node's copies of snapshots into volumes. A copy starts on the node that was
// asked, outlives its request, and records its progress in the destination volume. If that node
// fails, the supervisor of the volume's owner resumes the copy.
type Supervisor struct {
	*Runner
	life context.Context // ends when the node stops
	jobs sync.WaitGroup

	mu     sync.Mutex
	copies map[raid.VolumeID]*copyState // by destination, until that volume is deleted
}

// copyState is what this node knows about a copy, beyond what the volume has recorded.
type copyState struct {
	job      *copyJob       // this node's last attempt, or nil
	progress wire.Receiving // as last seen
	since    time.Time      // when progress last changed
	complete bool
}

type copyJob struct {
	from raid.VolumeID
	name string

	done chan struct{} // closed when got and err are set
	got  Received
	err  error
}

func (j *copyJob) running() bool {
	select {
	case <-j.done:
		return false
	default:
		return true
	}
}

// NewSupervisor returns a Supervisor whose copies end with life.
func NewSupervisor(life context.Context, r *Runner, node Node) *Supervisor {
	r.node = node
	return &Supervisor{Runner: r, life: life, copies: map[raid.VolumeID]*copyState{}}
}

// state must be called with the lock held.
func (s *Supervisor) state(vol raid.VolumeID) *copyState {
	if s.copies[vol] == nil {
		s.copies[vol] = &copyState{since: time.Now()}
	}
	return s.copies[vol]
}

// Start begins to copy a snapshot into a volume, unless this node is doing that already. The
// function that it returns waits for the result. The copy continues if nobody waits.
func (s *Supervisor) Start(to, from raid.VolumeID, name string, record Recorder) (
	wait func(context.Context) (Received, error)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.life.Err(); err != nil { // Run may have returned
		return func(context.Context) (Received, error) { return Received{}, err }
	}
	x := s.state(to)
	if x.job == nil || !x.job.running() {
		previous := x.job
		x.job, x.since = &copyJob{from: from, name: name, done: make(chan struct{})}, time.Now()
		job := x.job
		s.jobs.Go(func() {
			defer close(job.done)
			what := fmt.Sprintf("snapshot %q of volume %s is copied into volume %s", name, s.name(from), s.name(to))
			job.got, job.err = s.Copy(s.life, to, from, name)
			if job.err == nil || previous == nil || fmt.Sprint(previous.err) != job.err.Error() {
				record(what, job.err) // a failure that repeats itself is recorded once
			}
		})
	}
	job := x.job
	return func(ctx context.Context) (Received, error) {
		if job.from != from || job.name != name {
			return Received{}, refusal.WithCode(refusal.Exists,
				refusal.New("choose another volume", "another snapshot is being copied into this volume"))
		}
		select {
		case <-job.done:
			return job.got, job.err
		case <-ctx.Done():
			return Received{}, ctx.Err()
		}
	}
}

func (s *Supervisor) name(vol raid.VolumeID) string {
	state, err := s.node.State(s.life)
	if err != nil {
		state = &membership.State{} // then its number has to do
	}
	return state.VolumeName(vol)
}

// Observe takes note of the progress that a volume has recorded, which may be nil. It returns
// whether this node is running the copy, for how long the progress has not changed, and why this
// node's last attempt has failed, unless another node has resumed the copy since.
func (s *Supervisor) Observe(vol raid.VolumeID, now *wire.Receiving) (running bool, idle time.Duration, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now == nil && s.copies[vol] == nil {
		return false, 0, nil
	}
	x := s.state(vol)
	if now != nil && *now != x.progress {
		if x.job != nil && !x.job.running() && x.progress.AtBytes != 0 && now.AtBytes > x.progress.AtBytes {
			x.job = nil
		}
		x.progress, x.since = *now, time.Now()
	}
	if x.job == nil || x.job.running() {
		return x.job != nil, time.Since(x.since), nil
	}
	return false, time.Since(x.since), x.job.err
}

// Run resumes interrupted copies into the volumes that this node owns. Every served volume has one
// owner, so a copy survives the failure of any node. Run returns when all copies have ended.
func (s *Supervisor) Run() {
	for poll.Sleep(s.life, CheckInterval) {
		state, err := s.node.State(s.life)
		if err != nil {
			continue
		}
		s.mu.Lock()
		maps.DeleteFunc(s.copies, func(vol raid.VolumeID, x *copyState) bool {
			return state.Volume(vol) == nil && (x.job == nil || !x.job.running())
		})
		s.mu.Unlock()
		for _, v := range state.Volumes {
			if v.Data.Owner == s.node.ID && v.Pool != nil && v.Pool.CopyFrom != 0 {
				s.check(v.Data.ID, v.Pool)
			}
		}
	}
	s.mu.Lock() // from here on, Start sees that life has ended
	clear(s.copies)
	s.mu.Unlock()
	s.jobs.Wait()
}

// check starts or resumes the copy into a volume if it has not advanced since the previous check. A
// copy that was discarded stays so: the disks were full, the snapshot is damaged, or an operator
// has aborted it.
func (s *Supervisor) check(vol raid.VolumeID, pool *membership.Pool) {
	s.mu.Lock()
	x := s.state(vol)
	s.mu.Unlock()
	if x.complete { // only this goroutine uses that field
		return
	}
	has, err := s.listOnce(vol)
	if err != nil {
		return
	}
	now := has.Receiving
	running, idle, _ := s.Observe(vol, now)
	switch {
	case now == nil:
		x.complete = true
	case (now.Discarded && !now.Pending) || now.ID != fmt.Sprintf("%x", pool.CopyOf[:]):
	case running, idle < CheckInterval, now.Pending && idle < startWait:
	default:
		s.jobs.Go(func() { s.resume(vol, pool.CopyFrom, now.ID) })
	}
}

// listOnce does not wait for a volume that is not served, as list would.
func (s *Supervisor) listOnce(vol raid.VolumeID) (*wire.SnapshotReply, error) {
	reply, err := s.command(s.life,
		wire.AdminRequest{Kind: "snapshot", Vol: vol, Snapshot: &wire.SnapshotRequest{Op: wire.SnapshotList}})
	return reply.Snapshots, cmp.Or(err, reply.Failure())
}

// resume continues a copy, or discards it if its source was deleted. After a failure, a later check
// tries again.
func (s *Supervisor) resume(vol, from raid.VolumeID, snapshot string) {
	source, err := s.listOnce(from)
	if refusal.CodeOf(err) == refusal.NotFound {
		source = &wire.SnapshotReply{}
	} else if err != nil {
		return
	}
	if i := slices.IndexFunc(source.Snapshots, func(x wire.Snapshot) bool { return x.ID == snapshot }); i >= 0 {
		s.Start(vol, from, source.Snapshots[i].Name, s.node.Record)
		return
	}
	abort := &wire.SnapshotRequest{Op: wire.SnapshotAbort, ID: snapshot}
	_, err = s.Ask(s.life, wire.AdminRequest{Kind: "snapshot", Vol: vol, Snapshot: abort})
	s.node.Record("snapshot receive "+s.name(vol)+" --abort", err)
}
