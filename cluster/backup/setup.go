package backup

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"time"

	"github.com/minio/minio-go/v7"
)

// Init prepares a repository for use, and returns its key. It creates the repository and the key
// file if necessary, and overwrites neither (B13). c.Key is ignored.
func Init(ctx context.Context, c Config, keyFile string) (key string, created bool, err error) {
	return InitAsking(ctx, c, keyFile, func(missing error) error { return missing })
}

// InitAsking is Init, but lets confirm decide if the key file exists and the repository does not.
func InitAsking(ctx context.Context, c Config, keyFile string, confirm func(missing error) error) (
	key string, created bool, err error) {
	c.Key, err = ReadKey(keyFile)
	newKey := errors.Is(err, fs.ErrNotExist) && !c.ReadOnly
	if newKey {
		c.Key, err = generateKey()
	}
	if err != nil {
		return "", false, err
	}
	r, err := connect(ctx, c)
	if err != nil {
		return "", false, err
	}
	err = r.present(ctx)
	if errors.Is(err, ErrNoRepository) && !c.ReadOnly {
		if !newKey && !c.Create {
			// A saved key belongs to a repository, so an empty location is probably the wrong one.
			err := r.tryManifests(ctx)
			if errors.Is(err, ErrNoRepository) {
				err = confirm(err)
			}
			if err != nil {
				return "", false, err
			}
		}
		created, err = r.create(ctx, keyFile, newKey)
	}
	if newKey && errors.Is(err, ErrWrongKey) {
		err = fmt.Errorf("a repository exists at %s, but the key file %s does not; use the key file that it was "+
			"created with", c.URL, keyFile)
	}
	return c.Key, created, err
}

// create writes the marker of an empty repository, or of one that has lost it.
func (r *Repository) create(ctx context.Context, keyFile string, newKey bool) (empty bool, err error) {
	err = r.tryManifests(ctx)
	empty = errors.Is(err, ErrNoRepository)
	if err != nil && !empty {
		return false, err
	}
	if d, ok := r.store.(directory); ok {
		if err := d.create(); err != nil {
			return false, err
		}
	}
	if newKey {
		if err := writeKey(keyFile, r.key.String()); err != nil {
			return false, err
		}
	}
	// Without a lock of its own, the marker would get the mode of the bucket's default retention.
	if _, err := r.putJSON(ctx, markerName, versioned{Version}, r.briefLock()); err != nil {
		if newKey && errors.Is(r.present(ctx), ErrNoRepository) {
			_ = os.Remove(keyFile) // the next attempt would take it for the key of a repository
		}
		return false, err
	}
	return empty, r.present(ctx)
}

// ID tells repositories apart, even if they have the same key. It is a hash of the stored marker,
// which encryption makes unique. A copy of a repository has the same id.
func (r *Repository) ID(ctx context.Context) (id string, err error) {
	err = Retry(ctx, func() error {
		id, err = r.hashMarker(ctx)
		return err
	})
	return id, err
}

func (r *Repository) hashMarker(ctx context.Context) (string, error) {
	const markerBytesMax = 1 << 20
	stored, err := r.store.get(ctx, markerName)
	if errors.Is(err, fs.ErrNotExist) {
		return "", noRepository(r.url)
	} else if err != nil {
		return "", err
	}
	defer stored.Close() //nolint:errcheck // it was only read
	sum := sha256.New()
	if _, err := io.Copy(sum, io.LimitReader(stored, markerBytesMax)); err != nil {
		return "", err
	}
	return fmt.Sprintf("%.8x", sum.Sum(nil)), nil
}

// checkID notices another repository at the location, such as one below a lost mount (B25).
func (r *Repository) checkID(ctx context.Context) error {
	if r.id == "" {
		return nil
	}
	id, err := r.ID(ctx)
	if err != nil || id == r.id {
		return err
	}
	return fmt.Errorf("%w with id %s at %s, but another one (%s); check that the right storage is mounted, or "+
		"accept this one: clade backup repository check NAME --adopt", ErrNoRepository, r.id, r.url, id)
}

// Adopt returns the id of the repository that is now at a location. If that has backups but has
// lost its marker, Adopt writes a new one.
func Adopt(ctx context.Context, c Config) (id string, _ error) {
	c.ID = ""
	r, err := connect(ctx, c)
	if err != nil {
		return "", err
	}
	if err = r.present(ctx); errors.Is(err, ErrNoRepository) && r.tryManifests(ctx) == nil {
		_, err = r.create(ctx, "", false)
	}
	if err != nil {
		return "", err
	}
	return r.ID(ctx)
}

// ErrUndeletable says that Probe has succeeded, except that its object remains. Backups then work.
var ErrUndeletable = errors.New("objects cannot be deleted")

// Probe checks that objects can be written, read, listed and deleted (B12).
func (r *Repository) Probe(ctx context.Context) error {
	dir := randomID()
	name := path.Join(dir, "probe")
	if _, err := r.putJSON(ctx, name, versioned{Version}, time.Time{}); err != nil {
		return err
	}
	listed := false
	err := r.list(ctx, dir, func(found string, _ int64) { listed = listed || found == name })
	if err == nil && !listed {
		err = fmt.Errorf("%s does not list an object that was just written", r.url)
	}
	if err == nil {
		err = r.getJSON(ctx, name, &versioned{})
	}
	if failed := r.delete(ctx, name); err == nil && failed != nil {
		return fmt.Errorf("%w: %w", ErrUndeletable, failed)
	}
	return err
}

// Rehearse sends every kind of request that backups need (B26). Warnings describe what lets backups
// succeed now, but causes trouble later.
func (r *Repository) Rehearse(ctx context.Context) (warnings []string, err error) {
	if r.readOnly {
		return nil, r.list(ctx, randomID(), func(string, int64) {})
	}
	switch err := r.Probe(ctx); {
	case errors.Is(err, ErrLocked): // the bucket has a default retention
	case errors.Is(err, ErrUndeletable):
		warnings = append(warnings, "expired backups will keep their space, because "+err.Error())
	case err != nil:
		return nil, err
	}
	if b, ok := r.store.(*bucket); ok {
		warnings = append(warnings, b.lifecycleWarnings(ctx)...)
		if r.lock != 0 {
			err = r.rehearseLock(ctx, b)
		}
	}
	return warnings, err
}

// briefLock returns the end of the shortest lock that is safe to ask for, or zero without --lock.
func (r *Repository) briefLock() time.Time {
	if r.lock == 0 {
		return time.Time{}
	}
	return time.Now().Add(20 * time.Minute).Truncate(time.Second) // S3 accepts clocks that differ by 15 minutes
}

// rehearseLock takes the steps of a run: it uploads a locked object, extends that lock, and locks
// the marker. It leaves the object briefly locked, and deletes those of earlier rehearsals.
func (r *Repository) rehearseLock(ctx context.Context, b *bucket) error {
	const dir = "lock-probes"
	var earlier []string
	if err := r.list(ctx, dir, func(name string, _ int64) { earlier = append(earlier, name) }); err != nil {
		return err
	}
	for _, name := range earlier {
		_ = r.delete(ctx, name) // it may still be locked
	}
	name := path.Join(dir, randomID())
	until := r.briefLock()
	if _, err := r.putLocked(ctx, name, versioned{Version}, until); err != nil {
		return err
	}
	if err := r.extendLock(ctx, name, until.Add(time.Minute)); err != nil {
		return err
	}
	first := &run{listing: &listing{Repository: r}, previous: &Manifest{},
		lockUntil: lockDate(time.Time{}, time.Now(), r.lock)}
	if err := first.extendLocks(ctx, &Manifest{}); err != nil {
		return err
	}
	return r.checkGovernance(ctx, b)
}

// checkGovernance predicts that a run cannot lock earlier backups: if the marker has remained in
// governance mode, so will they. Trying it would lock them before the new setting is accepted.
func (r *Repository) checkGovernance(ctx context.Context, b *bucket) error {
	marker, err := b.currentLock(ctx, markerName)
	if err != nil || marker.mode != minio.Governance {
		return err
	}
	all, err := r.List(ctx, "")
	for _, s := range all {
		if newest := s.Newest(); newest.Run != "" && newest.LockedUntil.IsZero() {
			return errGovernance
		}
	}
	return err
}
