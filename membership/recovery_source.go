package membership

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"clade/raid"
)

// A cluster that has permanently lost a majority of its logs is recovered from the newest state
// that is found on its disks, in the remaining logs, or in exported files. This file chooses that
// state.

// Source is one place where cluster metadata was found. Either Copy or Log is set.
type Source struct {
	Where string // for display
	Copy  *Backup
	Log   *Log

	Cluster UUID        // with Log: the cluster of the log's node
	Node    raid.NodeID // with Log: that node

	Divergence *Divergence // with Log: why that node has halted, or nil
	Machine    int         // an index into Recovery.Nodes
	Disk       UUID        // with Copy: the disk that holds it, if any

	history History // see committedSources
}

// Chosen is the newest state that was found.
type Chosen struct {
	Copy  *Backup
	Where string // where it was found
	Why   string // why it is the newest

	// Only from KeepHistory:
	Outcomes []Outcome
	Restored bool // the kept history is that of the machines that went back
}

// ErrNoSource says that no source holds a cluster's state.
var ErrNoSource = errors.New("no cluster metadata was found")

// Choose returns the newest state of all sources. Unreadable sources are ignored, but one that a
// newer release has written is an error.
func Choose(sources []Source) (*Chosen, error) {
	found, err := readable(sources)
	if err != nil {
		return nil, err
	}
	if found, err = newestRecovery(found); err != nil {
		return nil, err
	}
	var saved, log *Source
	for i := range found {
		x := &found[i]
		if x.Log == nil && (saved == nil || x.Copy.Newer(saved.Copy)) {
			saved = x
		}
		if x.Log != nil && (log == nil || moreUpToDate(x.Log, log.Log)) {
			log = x
		}
	}
	if log == nil ||
		(saved != nil && !log.Log.holds(saved.Copy.Index, saved.Copy.Term)) {
		why := "no Raft log is left, and no other backup is newer"
		if log != nil {
			why = "newer than all Raft logs that are left"
		}
		return &Chosen{Copy: saved.Copy, Where: saved.Where, Why: why}, nil
	}
	committed := uint64(0) // a backup holds only committed entries
	if saved != nil {
		committed = saved.Copy.Index
	}
	c, err := log.Log.finalState(committed)
	if err != nil {
		return nil, err
	}
	return &Chosen{Copy: c, Where: log.Where,
		Why: "the newest remaining Raft log; no disk has a newer backup"}, nil
}

// HasQuorum returns the number of the voters' logs among the sources, and reports whether
// recovery is unnecessary: the logs are a majority of the voters, and no disk knows more than they
// do.
func (c *Chosen) HasQuorum(sources []Source) (logs int, lives bool) {
	have, newest := map[raid.NodeID]bool{}, false
	for _, x := range sources {
		if x.Log != nil && x.Cluster == c.Copy.State.ID() {
			have[x.Node] = true
			newest = newest || x.Where == c.Where
		}
	}
	for _, n := range c.Copy.State.Voters.Cur {
		if have[n] {
			logs++
		}
	}
	return logs, newest && c.Copy.State.Voters.Majority(func(n raid.NodeID) bool { return have[n] })
}

// Recover returns the initial state of the recovered cluster, and the snapshot that starts the log
// of its first node, which is the only voter.
func (c *Chosen) Recover(f *Recovery) (*State, *raftpb.Snapshot, error) {
	s, err := c.Copy.State.Recover(f)
	if err != nil {
		return nil, nil, err
	}
	for _, v := range s.Volumes {
		v.Data.SkipEpochs(binary.BigEndian.Uint16(f.Cluster[:]))
	}
	index, term := max(c.Copy.Index, s.Applied)+1, uint64(1)
	return s, &raftpb.Snapshot{Data: s.Snapshot(), Metadata: &raftpb.SnapshotMetadata{Index: &index, Term: &term,
		ConfState: &raftpb.ConfState{Voters: []uint64{uint64(s.Nodes[0].ID)}}}}, nil
}

// readable returns the sources that hold a state, each with Copy set.
func readable(sources []Source) (out []Source, err error) {
	for _, x := range sources {
		if x.Log != nil {
			if x.Copy, err = x.Log.finalState(0); errors.Is(err, ErrSnapshotLevel) || errors.Is(err, errUnknown) {
				return nil, fmt.Errorf("%s: %w", x.Where, err)
			}
		}
		if x.Copy != nil {
			out = append(out, x)
		}
	}
	if len(out) == 0 {
		return nil, ErrNoSource
	}
	return out, nil
}

// newestRecovery returns the sources that belong to the latest recovery. The others are from before
// it, and know nothing newer.
func newestRecovery(found []Source) (out []Source, err error) {
	newest := found[0]
	for _, x := range found {
		if x.Copy.State.Was(newest.Copy.State.ID()) {
			newest = x
		}
	}
	s := newest.Copy.State
	for _, x := range found {
		o := x.Copy.State
		if o.ID() == s.ID() {
			out = append(out, x)
		} else if !s.Was(o.ID()) {
			id, other := s.ID(), o.ID()
			return nil, fmt.Errorf("%s is of cluster %s (%x), but %s of cluster %s (%x): %w",
				newest.Where, s.Name, id[:4], x.Where, o.Name, other[:4], ErrMixed)
		}
	}
	if err := checkDrill(found, newest); err != nil {
		return nil, err
	}
	return out, nil
}

// checkDrill returns a DrillError if a source from before the latest recovery knows more than that
// recovery did, and was written after every source of the recovered cluster. Logs have no
// timestamp. A backup is rewritten whenever its node starts, so its time alone does not show that a
// cluster has kept running.
func checkDrill(found []Source, newest Source) error {
	e, s := &DrillError{}, newest.Copy.State
	var last, later int64
	for _, x := range found {
		switch c := x.Copy; {
		case c.WallMs == 0:
		case c.State.ID() == s.ID():
			e.Recovered, last = append(e.Recovered, x), max(last, c.WallMs)
		case s.Recoveries.LastApplied == 0 || c.State.Applied > s.Recoveries.LastApplied:
			e.Former, later = append(e.Former, x), max(later, c.WallMs)
		}
	}
	if last == 0 || later <= last {
		return nil
	}
	return e
}

// DrillError says that the original cluster may have kept running after its last recovery, which
// was then a drill. Alternatively, the recovery began from an older state, and a node that took no
// part was started later. The sources look the same in both cases, so an operator must decide.
type DrillError struct {
	Recovered []Source // of the recovered cluster
	Former    []Source // of the cluster before the recovery
}

func (e *DrillError) Error() string { return ErrDrill.Error() }

// Unwrap returns ErrDrill.
func (e *DrillError) Unwrap() error { return ErrDrill }

// ErrDrill is what each DrillError wraps.
var ErrDrill = errors.New("a cluster was recovered, and the original cluster may have kept running")

// ErrMixed says that the sources belong to unrelated clusters.
var ErrMixed = errors.New("they are two different clusters: leave out the disks of one")

// Newer reports whether c is newer than o, a backup of the same cluster or from before its
// recovery. Both hold only committed entries.
func (c *Backup) Newer(o *Backup) bool {
	if c.State.ID() != o.State.ID() {
		return c.State.Was(o.State.ID())
	}
	return cmp.Or(cmp.Compare(c.Index, o.Index), cmp.Compare(c.WallMs, o.WallMs)) > 0
}

// moreUpToDate reports whether Raft would prefer log a to log b in an election: the later term
// wins, then the longer log.
func moreUpToDate(a, b *Log) bool {
	ai, at := a.end()
	bi, bt := b.end()
	return cmp.Or(cmp.Compare(at, bt), cmp.Compare(ai, bi)) > 0
}
