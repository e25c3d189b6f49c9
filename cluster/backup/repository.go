package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"filippo.io/age"
	"golang.org/x/time/rate"
)

// Config says where a repository is, and how to access it.
type Config struct {
	URL string // s3://bucket/dir, or an absolute path
	Key string // an age identity

	Endpoint, Region     string
	AccessKey, SecretKey string
	CA                   string        // PEM certificates to trust instead of the system's
	Lock                 time.Duration // minimum object lock after each run; 0: none

	BytesPerSecond uint64 // limits uploads; 0: unlimited
	ReadOnly       bool
}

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
	// lock extends an object's lock. It succeeds if the object is missing.
	lock(ctx context.Context, name string, until time.Time) error
}

// Repository is an open repository. It is safe for concurrent use, and need not be closed.
type Repository struct {
	url      string
	store    store
	key      *age.X25519Identity
	lock     time.Duration
	readOnly bool
	limiter  *rate.Limiter

	encoders, decoders *sync.Pool

	partBlocks uint64
	beat       func() // called whenever a request makes progress
}

var errReadOnly = errors.New("the repository is read-only")

func (c Config) isS3() bool { return strings.HasPrefix(c.URL, "s3://") }

// Check validates everything but the key, without I/O.
func (c Config) Check() error {
	switch {
	case c.isS3():
		_, err := newBucket(c)
		return err
	case !filepath.IsAbs(c.URL):
		return errors.New("a repository must be s3://BUCKET/DIR or the absolute path of a directory")
	case c.Endpoint != "" || c.AccessKey != "" || c.Lock != 0:
		return errors.New("--endpoint, --credentials and --lock apply only to s3:// repositories")
	}
	return nil
}

func connect(ctx context.Context, c Config) (r *Repository, err error) {
	if err := c.Check(); err != nil {
		return nil, err
	}
	r = &Repository{url: c.URL, store: directory(c.URL), lock: c.Lock, readOnly: c.ReadOnly,
		limiter: rate.NewLimiter(rate.Inf, burstBytes), partBlocks: partBlocksMax, beat: func() {},
		encoders: &sync.Pool{New: newEncoder}, decoders: &sync.Pool{New: newDecoder}}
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
	case !errors.Is(err, ErrDamaged) && !storageFault(err):
		return err
	case r.readOnly && r.tryManifests(ctx) == nil:
		return nil
	case storageFault(err):
		return fmt.Errorf("%w; if only %s fails, delete it, and add the repository again with the same key",
			err, markerName)
	case errors.Is(err, fs.ErrNotExist):
		return noRepository(r.url)
	case errors.Is(err, ErrWrongKey):
		return r.wrongKey()
	}
	return fmt.Errorf("%w; delete that object, and add the repository again with the same key", err)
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
	err := r.store.list(ctx, "", func(name string, _ int64) {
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

// Init prepares a repository for use, and returns its key. It creates the repository and the key
// file if necessary, and overwrites neither (B13). c.Key is ignored.
func Init(ctx context.Context, c Config, keyFile string) (key string, created bool, err error) {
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
		created, err = r.create(ctx, keyFile, newKey)
	}
	if newKey && errors.Is(err, ErrWrongKey) {
		err = fmt.Errorf("a repository exists at %s, but the key file %s does not; use the key file that it was "+
			"created with", c.URL, keyFile)
	}
	if err == nil && !c.ReadOnly {
		err = r.Probe(ctx)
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
	if _, err := r.putJSON(ctx, markerName, versioned{Version}, time.Time{}); err != nil {
		return false, err
	}
	return empty, r.present(ctx)
}

// Probe checks that objects can be written, read, listed and deleted (B12).
func (r *Repository) Probe(ctx context.Context) error {
	dir := randomID()
	name := path.Join(dir, "probe")
	if _, err := r.putJSON(ctx, name, versioned{Version}, time.Time{}); err != nil {
		return err
	}
	listed := false
	err := r.store.list(ctx, dir, func(found string, _ int64) { listed = listed || found == name })
	if err == nil && !listed {
		err = fmt.Errorf("%s does not list an object that was just written", r.url)
	}
	if err == nil {
		err = r.getJSON(ctx, name, &versioned{})
	}
	if failed := r.delete(ctx, name); err == nil && !errors.Is(failed, ErrLocked) { // a bucket may lock all objects
		err = failed
	}
	return err
}
