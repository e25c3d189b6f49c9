package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"
	"time"
)

// loneFaultPatience limits the wait for the marker, and for a manifest that alone is failing. They
// must not hold up the other backups, and nothing is skipped or deleted because they are
// unreadable.
const loneFaultPatience = time.Minute

// get reads an object's contents. Only proof makes the error ErrDamaged (BR2):
//
//   - The object was downloaded without a failure, and is invalid.
//   - It is missing, before and after a check that the repository is still there.
//   - The storage has failed to read it at every attempt, and has read the marker each time.
func (r *Repository) get(ctx context.Context, into *bytes.Buffer, name string, limit int64) error {
	began := time.Now()
	failsAlone := true
	err := Retry(ctx, func() error {
		err := r.read(ctx, into, name, limit)
		if errors.Is(err, fs.ErrNotExist) && name != markerName {
			if err = r.checkMounted(ctx, name); err == nil {
				err = r.read(ctx, into, name, limit)
			}
		}
		failsAlone = failsAlone && storageFault(err) && (name == markerName || r.readsMarker(ctx))
		dispensable := path.Base(name) == "manifest" || (name == markerName && r.readOnly)
		if waited := time.Since(began); failsAlone && dispensable && waited > loneFaultPatience {
			return &abandonedError{err, waited}
		}
		return err
	})
	if failsAlone && name != markerName && ctx.Err() == nil {
		return damaged(name, err)
	}
	return err
}

// read makes one attempt to read an object.
func (r *Repository) read(ctx context.Context, into *bytes.Buffer, name string, limit int64) error {
	stored, err := r.store.get(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return damaged(name, fs.ErrNotExist)
	} else if err != nil {
		return err
	}
	defer stored.Close() //nolint:errcheck // it was only read
	in := &download{Reader: io.LimitReader(stored, 2*limit), beat: r.beat}
	switch err := r.unseal(into, name, in, limit); {
	case err == nil:
		return nil
	case in.err != nil:
		return fmt.Errorf("cannot read %s: %w", name, in.err)
	default:
		return damaged(name, err)
	}
}

func (r *Repository) readsMarker(ctx context.Context) bool {
	return r.read(ctx, &bytes.Buffer{}, markerName, jsonBytesMax) == nil
}

// checkMounted tells a missing object from a missing repository. The marker may be lost, so any
// object of the same series counts too.
func (r *Repository) checkMounted(ctx context.Context, missing string) error {
	marker := r.read(ctx, &bytes.Buffer{}, markerName, jsonBytesMax)
	if !errors.Is(marker, ErrDamaged) && !storageFault(marker) {
		return marker
	}
	series, _, _ := strings.Cut(missing, "/")
	found := false
	err := r.store.list(ctx, series, func(string, int64) { found = true })
	if err == nil && !found {
		return noRepository(r.url)
	}
	return err
}

// download remembers a failed read, which must not be mistaken for damage.
type download struct {
	io.Reader
	beat func()
	err  error
}

func (d *download) Read(p []byte) (int, error) {
	n, err := d.Reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		d.err = err
	}
	d.beat()
	return n, err
}
