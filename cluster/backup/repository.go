package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"filippo.io/age"
	"golang.org/x/time/rate"
)

// store holds objects under names with slashes.
type store interface {
	// put stores an object atomically and durably.
	put(ctx context.Context, name string, p *payload, lockUntil time.Time) error
	// get returns fs.ErrNotExist for a missing object.
	get(ctx context.Context, name string) (io.ReadCloser, error)
	// list reports the objects of one series, or of all if it is empty. It may report others too.
	list(ctx context.Context, series string, found func(name string, bytes int64)) error
	// delete succeeds if the object is missing.
	delete(ctx context.Context, name string) error
	// lock extends an object's lock. It returns fs.ErrNotExist for a missing object.
	lock(ctx context.Context, name string, until time.Time) error
}

// Repository is an open repository. It is safe for concurrent use, and need not be closed.
type Repository struct {
	url      string
	id       string // that the marker must have; empty: any
	store    store
	key      *age.X25519Identity
	lock     time.Duration
	readOnly bool
	limiter  *rate.Limiter

	encoders, decoders *sync.Pool
	suspects           *sync.Map // the paths of objects that readers have found to be damaged

	partBlocks uint64
	beat       func() // called whenever a request makes progress
}

var errReadOnly = errors.New("the repository is read-only")

func connect(ctx context.Context, c Config) (r *Repository, err error) {
	if err := c.Check(); err != nil {
		return nil, err
	}
	r = &Repository{url: c.URL, id: c.ID, store: directory(c.URL), lock: c.Lock, readOnly: c.ReadOnly,
		limiter: rate.NewLimiter(rate.Inf, burstBytes), partBlocks: partBlocksMax, beat: func() {},
		encoders: &sync.Pool{New: newEncoder}, decoders: &sync.Pool{New: newDecoder}, suspects: &sync.Map{}}
	if c.BytesPerSecond != 0 {
		r.limiter.SetLimit(rate.Limit(c.BytesPerSecond))
	}
	if r.key, err = age.ParseX25519Identity(c.Key); err != nil {
		return nil, errors.New("the key is not an age identity") // the parser's error may quote the key
	}
	if c.isS3() {
		r.store, err = openBucket(ctx, c)
	}
	return r, err
}

// Open opens an existing repository, and checks the key. If read-only, it tolerates a lost marker.
func Open(ctx context.Context, c Config) (*Repository, error) {
	r, err := connect(ctx, c)
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(c.URL); !c.isS3() && errors.Is(err, fs.ErrNotExist) { // a long job would wait for it
		return nil, noRepository(c.URL)
	}
	if err := r.present(ctx); err != nil {
		return nil, err
	}
	return r, nil
}

// present checks that the repository is still there, and that the key fits. Objects of an unmounted
// repository seem to be missing, so this check precedes any conclusion from their absence.
func (r *Repository) present(ctx context.Context) error {
	err := r.getJSON(ctx, markerName, &versioned{})
	switch {
	case err == nil:
		return r.checkID(ctx)
	case !errors.Is(err, ErrDamaged) && !storageFault(err):
		return err
	case r.readOnly:
		switch other := r.tryManifests(ctx); {
		case other == nil:
			return nil
		case Temporary(other):
			return other
		}
	}
	switch {
	case storageFault(err): // it may pass, so this is no reason to delete anything
		return err
	case errors.Is(err, fs.ErrNotExist):
		return noRepository(r.url)
	case errors.Is(err, ErrWrongKey):
		return r.wrongKey()
	}
	return fmt.Errorf("%w; delete that object, and run: clade backup repository check NAME --adopt", err)
}

func noRepository(url string) error {
	advice := "check the bucket and the directory"
	if filepath.IsAbs(url) {
		advice = "check the path, and that the file system is mounted"
	}
	return fmt.Errorf("%w at %s: %s is missing; %s", ErrNoRepository, url, markerName, advice)
}

func (r *Repository) wrongKey() error {
	return fmt.Errorf("%w: it does not decrypt the repository at %s; use the key file that it was created with",
		ErrWrongKey, r.url)
}

// tryManifests checks the key without the marker.
func (r *Repository) tryManifests(ctx context.Context) error {
	var names []string
	err := r.list(ctx, "", func(name string, _ int64) {
		_, rest, _ := strings.Cut(name, "/")
		if _, number, file := splitName(rest); number != 0 && file == "manifest" && len(names) < 10 {
			names = append(names, name)
		}
	})
	if err != nil {
		return err
	}
	if len(names) == 0 {
		return noRepository(r.url)
	}
	for _, name := range names {
		if err := r.getJSON(ctx, name, &versioned{}); !errors.Is(err, ErrDamaged) {
			return err
		}
	}
	return r.wrongKey()
}
