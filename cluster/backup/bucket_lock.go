package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"time"

	"github.com/minio/minio-go/v7"
)

// errGovernance concerns objects that were written without --lock, and so got the bucket's default.
var errGovernance = errors.New("backups that were taken without --lock have the bucket's default retention in " +
	"governance mode; add a repository in a new directory, or allow s3:BypassGovernanceRetention and choose a " +
	"--lock that is at least as long as that default")

// objectLock is the lock of one version of an object. The zero value is none.
type objectLock struct {
	mode  minio.RetentionMode
	until time.Time
}

func (l objectLock) covers(want objectLock) bool {
	return l.mode == want.mode && !l.until.Before(want.until)
}

func (b *bucket) readLock(ctx context.Context, name, version string) (objectLock, error) {
	mode, until, err := b.s3.GetObjectRetention(ctx, b.name, b.prefix+name, version)
	failure := b.explain("read the lock of", name, err)
	switch {
	case errors.Is(failure, ErrDenied):
		return objectLock{}, fmt.Errorf("object lock needs s3:GetObjectRetention: %w", failure)
	case minio.ToErrorResponse(err).StatusCode == http.StatusNotFound && !errors.Is(failure, fs.ErrNotExist):
		return objectLock{}, nil // servers have various codes for an object without a lock
	case err != nil || until == nil:
		return objectLock{}, failure
	}
	return objectLock{*mode, *until}, nil
}

// currentLock returns the lock of the version that readers use.
func (b *bucket) currentLock(ctx context.Context, name string) (has objectLock, err error) {
	err = Retry(ctx, func() error {
		version, err := b.oldest(ctx, name)
		if err == nil {
			has, err = b.readLock(ctx, name, version)
		}
		return err
	})
	return has, err
}

// setLock succeeds exactly if the server afterwards reports a sufficient lock. The reply to the
// change does not tell: a proxy may accept it, and a server refuses to shorten a lock.
func (b *bucket) setLock(ctx context.Context, name, version string, want objectLock, bypass bool) (objectLock, error) {
	options := minio.PutObjectRetentionOptions{Mode: &want.mode, RetainUntilDate: &want.until, VersionID: version,
		GovernanceBypass: bypass}
	refused := b.explain("lock", name, b.s3.PutObjectRetention(ctx, b.name, b.prefix+name, options))
	if unanswered(refused) {
		return objectLock{}, refused
	}
	has, err := b.readLock(ctx, name, version)
	switch {
	case has.covers(want) || Temporary(err):
		return has, err
	case errors.Is(refused, fs.ErrNotExist) && err == nil: // the object exists, so the server was still starting
		return has, b.explain("lock", name, &busyError{reply: "NoSuchKey"})
	}
	unchanged := b.explain("lock", name, &foreignError{"it reports success, but the lock is unchanged"})
	return has, cmp.Or(refused, err, unchanged)
}

func (b *bucket) lock(ctx context.Context, name string, until time.Time) error {
	version, err := b.oldest(ctx, name)
	if err != nil {
		return b.explain("lock", name, err)
	}
	want := objectLock{minio.Compliance, until}
	has, err := b.setLock(ctx, name, version, want, false)
	if err == nil || Temporary(err) || has.mode != minio.Governance {
		return err
	}
	// Servers change the mode only with the bypass. Clade never uses that to shorten a retention.
	if !has.until.After(until) {
		if _, err = b.setLock(ctx, name, version, want, true); err == nil || Temporary(err) {
			return err
		}
	}
	if name != markerName {
		return b.explain("lock", name, errGovernance)
	}
	// Backups can be restored without the marker, so its weaker mode must not prevent them.
	_, err = b.setLock(ctx, name, version, objectLock{minio.Governance, until}, false)
	return err
}
