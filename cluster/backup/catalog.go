package backup

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"clade/cluster/api"
	"clade/cluster/timetext"
)

// Backup is a manifest without its layers and retained runs, and what is known about its state.
type Backup struct {
	Manifest
	Expired    bool   // no longer retained, but not deleted yet
	Damage     string // the first known fault
	Unreadable bool   // only Series, Run and perhaps Time are known

	successor string
	continued bool // the cluster that asks still writes its series
}

// Series is the backups of one volume or group.
type Series struct {
	ID      string
	Bytes   uint64   // of all its objects
	Backups []Backup // oldest first
	Damaged []string // bad objects of backups that have not expired

	lastRun string
}

func stamp(t time.Time) string { return timetext.Exact(t.UTC()) }

// Stamp returns the text that selects this backup in NAME@TIME: its time, or else its run.
func (b Backup) Stamp() string {
	if b.Time.IsZero() {
		return b.Run
	}
	return stamp(b.Time)
}

// Name returns the name of the group, or else of the volume. An unreadable backup has none.
func (b Backup) Name() string {
	if b.Group != "" || len(b.Volumes) == 0 {
		return b.Group
	}
	return b.Volumes[0].Name
}

// Err returns why the backup is unreadable, or nil.
func (b Backup) Err() error {
	if b.Unreadable {
		return errors.New(b.Damage)
	}
	return nil
}

// Expect adds a run that a cluster had committed before the listing, if its manifest has vanished.
// The repository alone cannot tell such a run from one that never finished.
func (s *Series) Expect(run string, taken time.Time) {
	if run > s.lastRun {
		s.Damaged = append(s.Damaged, manifestName(run))
		s.Backups = append(s.Backups, Backup{Manifest: Manifest{Series: s.ID, Run: run, Time: taken},
			Unreadable: true, Damage: damaged(s.ID+"/"+manifestName(run), fs.ErrNotExist).Error()})
	}
}

// NeedsRepair reports whether the newest backup is damaged. The next run replaces its bad objects.
func (s Series) NeedsRepair() bool {
	return len(s.Backups) > 0 && s.Backups[len(s.Backups)-1].Damage != ""
}

// Newest returns the newest readable backup, or the zero value.
func (s Series) Newest() Backup {
	for _, b := range slices.Backward(s.Backups) {
		if !b.Unreadable {
			return b
		}
	}
	return Backup{}
}

// List returns one series, or all if id is empty. It checks that each object exists with its size.
func (r *Repository) List(ctx context.Context, id string) ([]Series, error) {
	all, err := r.listAll(ctx, id)
	if err != nil {
		return nil, err
	}
	list := make([]Series, len(all))
	readers, ctx := errgroup.WithContext(ctx)
	readers.SetLimit(16)
	for i, id := range slices.Sorted(maps.Keys(all)) {
		readers.Go(func() (err error) {
			list[i], err = all[id].catalog(ctx, nil)
			if err == nil && len(list[i].Damaged) > 0 { // a listing is not atomic, and may have overlapped a run
				list[i], err = r.freshCatalog(ctx, id, nil)
			}
			return err
		})
	}
	if err := readers.Wait(); err != nil {
		return nil, err
	}
	linkRecoveries(list)
	return list, nil
}

// ListExpecting is List for a cluster that knows the repository under a name, and has these rows.
// An older backup then cannot stand in for one that has vanished.
func (r *Repository) ListExpecting(ctx context.Context, id, name string, rows []api.BackupSeries) ([]Series, error) {
	list, err := r.List(ctx, id)
	if err != nil {
		return nil, err
	}
	return ExpectAll(list, id, name, rows), nil
}

// ExpectAll calls Expect for the rows of a repository, or for one of them unless id is empty.
func ExpectAll(list []Series, id, name string, rows []api.BackupSeries) []Series {
	for _, row := range rows {
		if row.Repository != name || row.LastRun == "" || row.ID != cmp.Or(id, row.ID) {
			continue
		}
		i := slices.IndexFunc(list, func(s Series) bool { return s.ID == row.ID })
		if i < 0 {
			i = len(list)
			list = append(list, Series{ID: row.ID})
		}
		for k := range list[i].Backups {
			list[i].Backups[k].continued = true
		}
		list[i].Expect(row.LastRun, time.UnixMilli(row.LastMs))
	}
	return list
}

// linkRecoveries sets the successors. A cluster that kept taking backups after a recovery has none,
// because that recovery was a drill.
func linkRecoveries(list []Series) {
	var all []*Backup
	for _, s := range list {
		for i := range s.Backups {
			all = append(all, &s.Backups[i])
		}
	}
	slices.SortFunc(all, func(a, b *Backup) int { return a.Time.Compare(b.Time) })
	successors, continued := map[string]string{}, map[string]bool{}
	for _, b := range all {
		continued[b.Cluster] = successors[b.Cluster] != ""
		for _, ancestor := range b.Ancestors {
			successors[ancestor] = b.Cluster
		}
	}
	for _, b := range all {
		if !continued[b.Cluster] {
			b.successor = successors[b.Cluster]
		}
	}
}

// SiteID returns the id of the backup's cluster, or of the cluster that was recovered from it.
func (b Backup) SiteID() string { return cmp.Or(b.successor, b.Cluster) }

func (r *Repository) freshCatalog(ctx context.Context, id string, verdicts map[string]error) (Series, error) {
	l, err := r.listSeries(ctx, id)
	if err != nil {
		return Series{}, err
	}
	return l.catalog(ctx, verdicts)
}

// catalog reads all manifests. verdicts has the results for objects that have just been read.
func (l *listing) catalog(ctx context.Context, verdicts map[string]error) (Series, error) {
	s := Series{ID: l.id}
	for _, size := range l.sizes {
		s.Bytes += uint64(size)
	}
	newest, retained, err := l.retained(ctx)
	if err != nil {
		return s, err
	}
	runs := slices.AppendSeq(l.runs(), maps.Keys(retained))
	slices.Sort(runs)
	bad, readable := nameSet{}, nameSet{}
	for _, run := range slices.Compact(runs) {
		s.lastRun = run
		taken, kept := retained[run]
		b := Backup{Manifest: Manifest{Series: l.id, Run: run, Time: taken}, Expired: !kept && run < newest.Run}
		note := func(name string, fault error) {
			if b.Damage == "" {
				b.Damage = fault.Error()
			}
			if !b.Expired {
				bad[name] = true
			}
		}
		m, err := newest, error(nil)
		if run != newest.Run {
			m, err = l.manifest(ctx, run)
		}
		switch {
		case errors.Is(err, fs.ErrNotExist) && !kept, err == nil && readable[m.origin()]:
			continue // just deleted, or only a repetition
		case l.unreadable(ctx, err):
			b.Unreadable = true
			note(manifestName(run), err)
		case err != nil:
			return s, err
		default:
			readable[run] = true
			for _, o := range m.objects() {
				fault, read := verdicts[o.Name]
				if !read {
					fault = l.fault(o)
				}
				if fault != nil {
					note(o.Name, fault)
				}
			}
			b.Manifest = m.summary()
			if older := s.Newest().Site; older != nil && b.Site != nil { // one list of hosts is enough
				*older = SiteSettings{Applied: older.Applied}
			}
		}
		s.Backups = append(s.Backups, b)
	}
	s.Damaged = slices.Sorted(maps.Keys(bad))
	return s, nil
}

// unreadable reports whether an error concerns only one manifest, which must not hide the others.
func (l *listing) unreadable(ctx context.Context, err error) bool {
	return err != nil && !Temporary(err) && !errors.Is(err, ErrNoRepository) && l.present(ctx) == nil
}

// retained returns the newest readable manifest, or an empty one, and the times of the unexpired
// backups that it lists.
func (l *listing) retained(ctx context.Context) (newest *Manifest, times map[string]time.Time, err error) {
	times = map[string]time.Time{}
	for _, run := range slices.Backward(l.runs()) {
		m, err := l.manifest(ctx, run)
		if l.unreadable(ctx, err) {
			continue
		} else if err != nil {
			return nil, nil, err
		}
		for _, b := range m.Retained {
			if b.Expired.IsZero() {
				times[b.Run] = b.Time
			}
		}
		return m, times, nil
	}
	return &Manifest{}, times, nil
}

// summary omits the long lists.
func (m *Manifest) summary() Manifest {
	short := *m
	short.Retained = nil
	short.Volumes = slices.Clone(m.Volumes)
	for i := range short.Volumes {
		short.Volumes[i].Layers = nil
	}
	return short
}
