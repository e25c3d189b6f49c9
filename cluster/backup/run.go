package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"clade/cluster/timetext"
	"clade/raid/clustertime"
)

// Source is a snapshot of one volume.
type Source interface {
	// Changes reports where the snapshot may differ from the snapshot base, or from zeros if base
	// is empty. It returns ErrNoBase if the base is gone or unreadable.
	Changes(ctx context.Context, base string, add func(Span)) error
	// Read fills into with the contents of rising spans.
	Read(ctx context.Context, spans []Span, into []byte) error
}

// Member is a volume to back up.
type Member struct {
	Volume
	Source Source
	Site   *SiteSettings // optional; the manifest gets that of the last member
}

// Job describes a run.
type Job struct {
	Series    string
	Number    uint64 // above that of every run that has begun before
	Committed string // the last committed run; empty in a new series

	Cluster, ClusterName, Group string
	Ancestors                   []string

	Time      time.Time // of the snapshots
	Members   []Member
	Manual    bool // the backup never expires
	Full      bool
	NoCompact bool
	Keep      Keep
	Pinned    bool // a restore is running, so delete nothing

	// ClockOffset is how far the cluster's clock, which times expiry, is ahead of this machine's.
	ClockOffset time.Duration
	// Clock has the jumps of the cluster's time. Its own time is ignored.
	Clock clustertime.Clock

	// Progress is optional. It is called often, also when only a request has advanced.
	Progress func(Progress)
	// Admit is optional. It is told how much a backup will read, and can end it before any upload.
	Admit func(ctx context.Context, bytes uint64) error
	// Commit records the run in the cluster. It must fail if a later run has begun (B3).
	Commit func(context.Context, *Result) error
}

// clock returns the cluster's present time.
func (job *Job) clock() clustertime.Clock {
	clock := job.Clock.At(time.Now().Add(job.ClockOffset).UnixMilli())
	clock.Zones = timetext.OffsetMs
	return clock
}

// Result describes a finished run.
type Result struct {
	Run           string
	Backups       int // in the series, without expired ones
	ReadBytes     uint64
	UploadedBytes uint64
	Full          bool  // some volume did not build on the previous backup
	SweepError    error // the run is committed, but old objects could not be deleted
}

// run is a Job in progress.
type run struct {
	*listing
	job       Job
	previous  *Manifest
	lockUntil time.Time
	meter     *meter
	result    Result
	objects   int // named so far
}

func (r *Repository) begin(ctx context.Context, job Job) (_ context.Context, x *run, err error) {
	x = &run{job: job, result: Result{Run: newRun(job.Number)}}
	ctx, r, x.meter = r.metered(ctx, job.Progress)
	if x.listing, x.previous, err = r.continueSeries(ctx, job.Series, job.Number-1, job.Committed); err != nil {
		return ctx, nil, err
	}
	x.lockUntil = lockDate(x.previous.LockedUntil, time.Now(), r.lock)
	return ctx, x, nil
}

// Run takes a backup, commits it, and then deletes the objects that are no longer needed.
func (r *Repository) Run(ctx context.Context, job Job) (*Result, error) {
	ctx, x, err := r.begin(ctx, job)
	if err != nil {
		return nil, err
	}
	planned, err := x.planAll(ctx)
	if err != nil {
		return nil, err
	}
	m := Manifest{Version: Version, Series: job.Series, Cluster: job.Cluster, ClusterName: job.ClusterName,
		Group: job.Group, Time: job.Time.UTC().Truncate(time.Millisecond), Manual: job.Manual}
	m.Ancestors = job.Ancestors
	for _, member := range planned {
		v, err := x.volume(ctx, member)
		if err != nil {
			return nil, fmt.Errorf("volume %s: %w", member.Name, err)
		}
		m.Volumes = append(m.Volumes, v)
		m.Site = member.Site
	}
	own := Retained{Run: x.result.Run, Time: m.Time, Manual: m.Manual}
	m.Retained = job.Keep.apply(append(x.history(ctx), own), job.clock())
	if err := x.commit(ctx, &m); err != nil {
		return nil, err
	}
	// Locks end in batches, so most sweeps of a locked series would be wasted requests.
	if r.lock == 0 || x.renewsLocks(&m) {
		if err := x.sweep(ctx, &m); !errors.Is(err, ErrLocked) {
			x.result.SweepError = err
		}
	}
	return &x.result, nil
}

// history returns the retained backups, with what this run has learned about them.
func (x *run) history(ctx context.Context) []Retained {
	list := slices.Clone(x.previous.Retained)
	for _, v := range x.previous.Volumes {
		if !slices.ContainsFunc(x.job.Members, func(m Member) bool { return m.Serial == v.Serial }) {
			list[len(list)-1].Final = true
		}
	}
	return x.markDamaged(ctx, list)
}

// markDamaged updates the list, so that retention does not count on damaged backups.
func (x *run) markDamaged(ctx context.Context, list []Retained) []Retained {
	if slices.ContainsFunc(x.previous.objects(), x.faulty) {
		for i := range list {
			m, err := x.manifest(ctx, list[i].Run)
			list[i].Damaged = err != nil || slices.ContainsFunc(m.objects(), x.faulty) // in doubt, keep more
		}
	}
	return list
}

// commit writes the manifest, now that all else is durable (B2), and has the cluster record it.
func (x *run) commit(ctx context.Context, m *Manifest) error {
	m.Run = x.result.Run
	m.LockedUntil = x.lockUntil
	if err := m.check(); err != nil {
		return fmt.Errorf("cannot write the manifest: %w", err)
	}
	if err := x.extendLocks(ctx, m); err != nil {
		return err
	}
	size, err := x.putLocked(ctx, x.path(manifestName(m.Run)), m, x.lockUntil)
	if err != nil {
		return err
	}
	if err := x.checkID(ctx); err != nil { // the mount may have been lost during the run
		return err
	}
	x.result.UploadedBytes += uint64(size)
	for _, b := range m.Retained {
		if b.Expired.IsZero() {
			x.result.Backups++
		}
	}
	if err := x.job.Commit(ctx, &x.result); err != nil {
		return err
	}
	return nil
}

// uncommitted reports whether an object was written after the committed run. No sweep that is under
// way can delete such an object.
func (x *run) uncommitted(name string) bool {
	_, number, _ := splitName(name)
	_, committed, _ := splitName(x.job.Committed)
	return number > committed
}

// leftovers returns what interrupted runs have uploaded from the same snapshots, by serial (B15).
func (x *run) leftovers(ctx context.Context) (map[string][]Layer, error) {
	found := map[string][]Layer{}
	for _, name := range slices.Sorted(maps.Keys(x.sizes)) {
		layer := Layer{Index: Object{name, x.sizes[name]}}
		safe := x.uncommitted(name)
		if !safe || !strings.Contains(name, "/index-") || !layer.Index.valid() || x.fault(layer.Index) != nil {
			continue
		}
		contents, err := x.index(ctx, name)
		if errors.Is(err, ErrDamaged) {
			continue
		} else if err != nil {
			return nil, err
		}
		same := slices.ContainsFunc(x.job.Members, func(m Member) bool {
			return m.Serial == contents.Serial && m.Snapshot == contents.Snapshot
		})
		for _, p := range contents.Parts {
			if same && x.fault(p.Object) == nil {
				layer.Parts = append(layer.Parts, p.Object)
			}
		}
		if len(layer.Parts) > 0 {
			found[contents.Serial] = append(found[contents.Serial], layer)
		}
	}
	return found, nil
}

// plannedMember is a member whose Layers are those that need no upload.
type plannedMember struct {
	Member
	plan *plan
}

// planAll precedes all uploads, so that progress has its total and an oversized backup fails early.
func (x *run) planAll(ctx context.Context) (all []plannedMember, _ error) {
	leftovers, err := x.leftovers(ctx)
	if err != nil {
		return nil, err
	}
	var parts, total uint64
	for _, m := range x.job.Members {
		p, err := x.planMember(ctx, m, leftovers[m.Serial])
		if err != nil {
			return nil, fmt.Errorf("volume %s: %w", m.Name, err)
		}
		all = append(all, p)
		blocks := p.plan.read.GetCardinality()
		x.meter.add(0, blocks*BlockBytes)
		total += blocks * BlockBytes
		parts += blocks / x.partBlocks
		for _, layer := range p.Layers {
			parts += uint64(len(layer.Parts))
		}
	}
	if parts > backupPartsMax {
		return nil, errors.New("the backup would exceed the limit of 100 TiB of data; " +
			"use smaller volumes or groups, or replication")
	}
	if x.job.Admit != nil {
		return all, x.job.Admit(ctx, total)
	}
	return all, nil
}

func (x *run) planMember(ctx context.Context, m Member, adopted []Layer) (plannedMember, error) {
	var base Volume
	for _, old := range x.previous.Volumes {
		if old.Serial == m.Serial && old.Size <= m.Size && !x.job.Full {
			base = old
		}
	}
	p, kept, err := x.plan(ctx, m, base, adopted)
	if errors.Is(err, ErrNoBase) || errors.Is(err, ErrDamaged) {
		base.Snapshot = ""
		// B21: old data would show through the snapshot's holes
		base.Layers = nil
		p, kept, err = x.plan(ctx, m, base, adopted)
	}
	x.result.Full = x.result.Full || base.Snapshot == ""
	m.Layers = slices.Concat(kept, adopted)
	return plannedMember{m, p}, err
}

// volume backs up one member.
func (x *run) volume(ctx context.Context, m plannedMember) (Volume, error) {
	uploaded, err := x.upload(ctx, m.Member, m.plan)
	v := m.Volume
	v.Layers = append([]Layer{}, slices.Concat(v.Layers, uploaded)...) // never null in JSON
	v.DataBytes = min(m.plan.dataBlocks*BlockBytes, v.Size)
	return v, err
}

// plan feeds the planner, and returns the layers that remain of the base.
func (x *run) plan(ctx context.Context, m Member, base Volume, adopted []Layer) (p *plan, kept []Layer, err error) {
	changed := roaring64.New()
	if base.Snapshot != m.Snapshot {
		err = m.Source.Changes(ctx, base.Snapshot, func(s Span) {
			addRange(changed, s.Offset/BlockBytes, blocksIn(min(s.Offset+s.Bytes, m.Size)))
			x.beat()
		})
	}
	if err != nil {
		return nil, nil, err
	}
	p = newPlan(changed, x.partBlocks, !x.job.NoCompact)
	for _, layer := range adopted {
		parts, err := x.parts(ctx, layer, m.Size)
		if err != nil {
			return nil, nil, err
		}
		p.adopt(parts)
	}
	for _, layer := range slices.Backward(base.Layers) {
		if err := x.fault(layer.Index); err != nil {
			return nil, nil, err
		}
		parts, err := x.parts(ctx, layer, base.Size)
		if err != nil {
			return nil, nil, err
		}
		if layer.Parts = p.keep(parts, x.faulty); len(layer.Parts) > 0 {
			kept = append(kept, layer)
		}
	}
	slices.Reverse(kept)
	return p, kept, nil
}
