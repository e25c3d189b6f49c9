package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
)

// listing is the objects that a series had at one time, and the means to read them.
type listing struct {
	*Repository
	id    string
	sizes map[string]int64 // by name, relative to the series
}

// listAll lists one series, or all if id is empty. It ignores objects that belong to no run.
func (r *Repository) listAll(ctx context.Context, id string) (all map[string]*listing, err error) {
	err = Retry(ctx, func() error {
		all, err = r.listOnce(ctx, id)
		return err
	})
	return all, err
}

func (r *Repository) listOnce(ctx context.Context, id string) (map[string]*listing, error) {
	all := map[string]*listing{}
	err := r.store.list(ctx, id, func(name string, bytes int64) {
		r.beat()
		series, name, _ := strings.Cut(name, "/")
		if _, number, _ := splitName(name); number == 0 || !seriesPattern.MatchString(series) {
			return
		}
		if all[series] == nil {
			all[series] = &listing{r, series, map[string]int64{}}
		}
		all[series].sizes[name] = bytes
	})
	if err != nil {
		return nil, err
	}
	return all, r.present(ctx)
}

func (r *Repository) listSeries(ctx context.Context, id string) (*listing, error) {
	if !seriesPattern.MatchString(id) {
		return nil, fmt.Errorf("%q is not the id of a series", id)
	}
	all, err := r.listAll(ctx, id)
	if all[id] == nil {
		return &listing{Repository: r, id: id}, err
	}
	return all[id], err
}

func (l *listing) path(name string) string { return l.id + "/" + name }

// runs returns the runs that have a manifest, oldest first.
func (l *listing) runs() (runs []string) {
	for name := range l.sizes {
		if run, _, file := splitName(name); file == "manifest" {
			runs = append(runs, run)
		}
	}
	slices.Sort(runs)
	return runs
}

// fault returns the damage to an object that is known without reading it.
func (l *listing) fault(o Object) error {
	size, exists := l.sizes[o.Name]
	_, noted := l.sizes[o.Name+damagedSuffix]
	switch {
	case !exists:
		return damaged(l.path(o.Name), fs.ErrNotExist)
	case size != o.Bytes:
		return damaged(l.path(o.Name), fmt.Errorf("it has %d bytes instead of %d", size, o.Bytes))
	case l.isArchived(l.path(o.Name)):
		return damaged(l.path(o.Name), errors.New("it is in an archive storage class; retrieve it first"))
	case noted:
		return damaged(l.path(o.Name), errors.New("it failed verification"))
	}
	return nil
}

func (l *listing) faulty(o Object) bool { return l.fault(o) != nil }

func (l *listing) manifest(ctx context.Context, run string) (*Manifest, error) {
	m := &Manifest{}
	name := l.path(manifestName(run))
	if err := l.getJSON(ctx, name, m); err != nil {
		return nil, err
	}
	if m.Series != l.id || m.Run != run {
		return nil, damaged(name, errors.New("it describes another run"))
	}
	if err := m.check(); err != nil {
		return nil, damaged(name, err)
	}
	return m, nil
}

func (l *listing) index(ctx context.Context, name string) (*index, error) {
	x := &index{}
	if err := l.getJSON(ctx, l.path(name), x); err != nil {
		return nil, err
	}
	if err := x.check(); err != nil {
		return nil, damaged(l.path(name), err)
	}
	return x, nil
}

// parts returns the index entries of a layer's parts, which must fit a volume of the given size.
func (l *listing) parts(ctx context.Context, layer Layer, size uint64) (parts []part, err error) {
	x, err := l.index(ctx, layer.Index.Name)
	if err != nil {
		return nil, err
	}
	for _, p := range x.Parts {
		if n := len(parts); n < len(layer.Parts) && p.Object == layer.Parts[n] {
			parts = append(parts, p)
		}
	}
	if n := len(parts); n == 0 || n != len(layer.Parts) || parts[n-1].blocks().Maximum() >= blocksIn(size) {
		return nil, damaged(l.path(layer.Index.Name), errors.New("it does not match the manifest"))
	}
	return parts, nil
}

// checkNumbers returns ErrDiverged if a run's number is above the highest, or was used twice.
func (l *listing) checkNumbers(highest uint64) error {
	seen := map[uint64]string{}
	for name := range l.sizes {
		run, number, _ := splitName(name)
		reused := seen[number] != "" && seen[number] != run
		if number > highest || reused {
			return fmt.Errorf("%w: unexpected run %s", ErrDiverged, l.path(run))
		}
		seen[number] = run
	}
	return nil
}

// CheckSeries returns ErrDiverged if a cluster must not continue a series, as after the cluster was
// restored from machine images (B8). number is the last run that the cluster has begun.
func (r *Repository) CheckSeries(ctx context.Context, series string, number uint64, committed string) error {
	_, _, err := r.continueSeries(ctx, series, number, committed)
	return err
}

// continueSeries returns the listing and the committed manifest, which is empty in a new series.
func (r *Repository) continueSeries(ctx context.Context, series string, number uint64, committed string) (
	*listing, *Manifest, error) {
	l, err := r.listSeries(ctx, series)
	if err == nil {
		err = l.checkNumbers(number)
	}
	if err != nil || committed == "" {
		return l, &Manifest{}, err
	}
	m, err := l.manifest(ctx, committed)
	switch {
	case errors.Is(err, ErrDamaged) && storageFault(err): // a partial outage must not end the series
		err = fmt.Errorf("%w; if it is lost, delete it, and the next backup starts a new series", err)
	case errors.Is(err, ErrDamaged):
		err = cmp.Or(r.present(ctx), fmt.Errorf("%w: %w", ErrDiverged, err))
	case err == nil && m.WriterVersion > Version:
		err = fmt.Errorf("series %s was %w; upgrade this agent to continue it", series, ErrNewer)
	}
	return l, m, err
}
