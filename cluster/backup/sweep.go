package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"slices"
	"strings"
)

// nameSet holds names of objects, relative to their series.
type nameSet map[string]bool

func (s nameSet) add(m *Manifest) {
	s[manifestName(m.Run)] = true
	for _, o := range m.objects() {
		s[o.Name] = true
	}
}

// sweep deletes the objects of lower runs that no retained backup needs. Later runs refer only to
// objects that m needs or that are newer, so a sweep is safe however late it happens (B4).
func (x *run) sweep(ctx context.Context, m *Manifest) error {
	if x.job.Pinned {
		return nil
	}
	l, err := x.listSeries(ctx, x.id)
	if err == nil {
		err = l.checkNumbers(math.MaxUint64)
	}
	if err != nil {
		return err
	}
	needed := nameSet{}
	needed.add(m)
	for _, b := range m.Retained {
		switch kept, err := l.manifest(ctx, b.Run); {
		case err == nil:
			needed.add(kept)
		case errors.Is(err, fs.ErrNotExist) && !b.Expired.IsZero(): // see forget
		default: // B5
			return fmt.Errorf("nothing was deleted, because the backup of %s is unreadable: %w", stamp(b.Time), err)
		}
	}
	_, committed, _ := splitName(m.Run)
	for name := range l.sizes {
		if _, number, _ := splitName(name); number >= committed {
			needed[name] = true
		}
	}
	return l.deleteExcept(ctx, needed)
}

// deleteExcept deletes manifests first, so that an interruption leaves no incomplete backup. If
// objects are locked, it deletes the others and returns ErrLocked.
func (l *listing) deleteExcept(ctx context.Context, needed nameSet) (locked error) {
	for _, run := range l.runs() {
		name := manifestName(run)
		if needed[name] {
			continue
		}
		err := l.delete(ctx, l.path(name))
		if errors.Is(err, ErrLocked) {
			locked = err
			var m *Manifest
			if m, err = l.manifest(ctx, run); err == nil {
				needed.add(m)
			}
		}
		if err != nil && !errors.Is(err, ErrDamaged) {
			return err
		}
		delete(l.sizes, name)
	}
	for _, name := range slices.Sorted(maps.Keys(l.sizes)) {
		if needed[name] || needed[strings.TrimSuffix(name, damagedSuffix)] {
			continue
		}
		if err := l.delete(ctx, l.path(name)); errors.Is(err, ErrLocked) {
			locked = err
		} else if err != nil {
			return err
		}
	}
	return locked
}

// Forget deletes the backups of some runs. It is a run without data, which repeats the committed
// manifest with fewer retained backups. Locked backups expire instead, and SweepError is ErrLocked.
func (r *Repository) Forget(ctx context.Context, job Job, runs []string) (*Result, error) {
	ctx, x, err := r.begin(ctx, job)
	switch {
	case err != nil:
		return nil, err
	case job.Pinned:
		return nil, errors.New("a restore is reading this series; try again when it has finished")
	case job.Committed == "" || slices.Contains(runs, job.Committed) || slices.Contains(runs, x.previous.origin()):
		return nil, errors.New("the newest backup can only be deleted with its whole series")
	}
	return x.forget(ctx, runs)
}

// Reclaim frees space in a full repository, where no backup can succeed and expire the older ones
// (B27). It deletes the backups that job.Keep does not retain, without a grace period. It also
// deletes the uploads of failed runs below pending, which is the first run whose snapshot remains.
func (r *Repository) Reclaim(ctx context.Context, job Job, pending uint64) (*Result, error) {
	ctx, x, err := r.begin(ctx, job)
	if err != nil || job.Pinned {
		return &Result{}, err
	}
	needed := nameSet{}
	for name := range x.sizes {
		_, number, _ := splitName(name)
		needed[name] = !x.uncommitted(name) || number >= pending
	}
	if err := x.deleteExcept(ctx, needed); err != nil && !errors.Is(err, ErrLocked) {
		return nil, err
	}
	surplus := job.Keep.surplus(x.markDamaged(ctx, slices.Clone(x.previous.Retained)), job.clock())
	if len(surplus) == 0 {
		return &x.result, nil
	}
	return x.forget(ctx, surplus)
}

func (x *run) forget(ctx context.Context, runs []string) (*Result, error) {
	m := *x.previous
	m.Retained = slices.DeleteFunc(slices.Clone(m.Retained), func(b Retained) bool {
		return slices.Contains(runs, b.Run)
	})
	shortened := m
	err := x.commit(ctx, &m)
	// To make space, repeat the committed run's sweep without these backups. No later run builds
	// on them. If the commit fails again, they show as damaged until the deletion is repeated.
	if errors.Is(err, ErrFull) && x.sweep(ctx, &shortened) == nil {
		err = x.commit(ctx, &m)
	}
	if err != nil {
		return nil, err
	}
	x.result.SweepError = x.sweep(ctx, &m)
	return &x.result, nil
}

// DeleteSeries deletes all backups of a series that no cluster continues.
func (r *Repository) DeleteSeries(ctx context.Context, series string) error {
	l, err := r.listSeries(ctx, series)
	if err != nil {
		return err
	}
	return l.deleteExcept(ctx, nameSet{})
}
