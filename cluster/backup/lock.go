package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"time"

	"github.com/minio/minio-go/v7"
	"golang.org/x/sync/errgroup"
)

// lockDate returns until when a run locks its objects. Extending costs a request for each object of
// the series, so the date includes a reserve, and stays until that is used up.
func lockDate(previous, now time.Time, period time.Duration) time.Time {
	latest := now.Add(period + period/4).UTC().Truncate(time.Second)
	switch {
	case period == 0:
		return time.Time{}
	case previous.Before(now.Add(period)) || previous.After(latest.Add(time.Hour)): // or the period was shortened
		return latest
	}
	return previous
}

// renewsLocks reports whether the date has changed, or an expired backup is retained again.
func (x *run) renewsLocks(m *Manifest) bool {
	revived := func(old Retained) bool {
		return !old.Expired.IsZero() && slices.ContainsFunc(m.Retained, func(b Retained) bool {
			return b.Run == old.Run && b.Expired.IsZero()
		})
	}
	return !x.lockUntil.Equal(x.previous.LockedUntil) || slices.ContainsFunc(x.previous.Retained, revived)
}

// extendLocks makes m.LockedUntil true for the older objects that its backups need (B20).
func (x *run) extendLocks(ctx context.Context, m *Manifest) error {
	if x.lock == 0 {
		return nil
	}
	needed := nameSet{}
	needed.add(m)
	essential := maps.Clone(needed)
	var names []string
	var unreadable uint64 // the newest run whose manifest the storage cannot read
	renews := x.renewsLocks(m)
	if renews {
		if err := x.extendLock(ctx, markerName, x.lockUntil); err != nil {
			return err
		}
		for _, b := range m.Retained {
			if b.Run == m.Run || !b.Expired.IsZero() {
				continue
			}
			switch old, err := x.manifest(ctx, b.Run); {
			case err == nil:
				needed.add(old)
			case !errors.Is(err, ErrDamaged):
				return err
			case storageFault(err): // it may become readable again, and need any earlier object
				_, number, _ := splitName(b.Run)
				unreadable = max(unreadable, number)
			}
		}
	}
	for name := range x.sizes { // the listing predates this run's own objects
		_, number, _ := splitName(name)
		perhapsNeeded := number > 0 && number <= unreadable
		if perhapsNeeded || (needed[name] && (renews || x.uncommitted(name))) {
			names = append(names, name)
		}
	}
	requests, ctx := errgroup.WithContext(ctx)
	requests.SetLimit(8)
	for _, name := range names {
		requests.Go(func() error {
			err := x.extendLock(ctx, x.path(name), x.lockUntil)
			if errors.Is(err, fs.ErrNotExist) && !essential[name] { // only older backups are affected
				return nil
			}
			return err
		})
	}
	return requests.Wait()
}

func (r *Repository) extendLock(ctx context.Context, name string, until time.Time) error {
	r.beat()
	return Retry(ctx, func() error { return r.store.lock(ctx, name, until) })
}

// putLocked is putJSON, and checks that the server has applied the lock that came with the upload.
// That holds for all uploads or for none, so a run checks only its manifest.
func (r *Repository) putLocked(ctx context.Context, name string, value any, until time.Time) (int64, error) {
	size, err := r.putJSON(ctx, name, value, until)
	b, isBucket := r.store.(*bucket)
	if err != nil || until.IsZero() || !isBucket {
		return size, err
	}
	has, err := b.currentLock(ctx, name)
	if err == nil && !has.covers(objectLock{minio.Compliance, until}) {
		err = errors.New("the server ignores the lock of an upload; use another server, or omit --lock")
	}
	if err != nil {
		return 0, fmt.Errorf("cannot lock %s: %w", name, err)
	}
	return size, nil
}

// MayHideBackups reports whether the listed series use object lock, although the credentials cannot
// confirm that. Readers then see only current versions, which an intruder can delete (B20).
func (r *Repository) MayHideBackups(all []Series) bool {
	b, isBucket := r.store.(*bucket)
	locked := func(s Series) bool { return !s.Newest().LockedUntil.IsZero() }
	return isBucket && b.lockingUnknown && slices.ContainsFunc(all, locked)
}
