package backup

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

const testSeries = "00000000000000aa"

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// memory is a store whose requests pass through a hook, which may block them or make them fail.
type memory struct {
	*objects
	hook func(request, name string) error
}

type objects struct {
	sync.Mutex
	data  map[string][]byte
	locks map[string]time.Time
}

func (m *memory) do(request, name string, f func() error) error {
	if m.hook != nil {
		if err := m.hook(request, name); err != nil {
			return err
		}
	}
	m.Lock()
	defer m.Unlock()
	return f()
}

func (m *memory) put(_ context.Context, name string, p *payload, until time.Time) error {
	data, err := io.ReadAll(p)
	return m.do("put", name, func() error {
		if m.data[name] != nil {
			panic(name + " was overwritten")
		}
		m.data[name] = data
		m.locks[name] = until
		return err
	})
}

func (m *memory) get(_ context.Context, name string) (r io.ReadCloser, err error) {
	err = m.do("get", name, func() error {
		if m.data[name] == nil {
			return fs.ErrNotExist
		}
		r = io.NopCloser(bytes.NewReader(m.data[name]))
		return nil
	})
	return r, err
}

func (m *memory) list(_ context.Context, series string, found func(string, int64)) error {
	return m.do("list", series, func() error {
		for name, data := range m.data {
			if strings.HasPrefix(name, series) {
				found(name, int64(len(data)))
			}
		}
		return nil
	})
}

func (m *memory) delete(_ context.Context, name string) error {
	return m.do("delete", name, func() error {
		if m.locks[name].After(time.Now()) {
			return ErrLocked
		}
		delete(m.data, name)
		return nil
	})
}

func (m *memory) lock(_ context.Context, name string, until time.Time) error {
	return m.do("lock", name, func() error {
		m.locks[name] = until
		return nil
	})
}

func (m *memory) names(substring string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.data)), func(name string) bool {
		return !strings.Contains(name, substring)
	})
}

// fixture is a volume with its snapshots, and a series that it is backed up to.
type fixture struct {
	*Repository
	t      testing.TB
	memory *memory
	random *rand.ChaCha8

	image     []byte
	snapshots map[string][]byte
	gone      map[string]bool // snapshots that cannot be a base
	row       Job
}

func newFixture(t testing.TB, r *Repository, blocks int) *fixture {
	r.partBlocks = 8
	return &fixture{Repository: r, t: t, random: rand.NewChaCha8([32]byte{}), image: make([]byte, blocks*BlockBytes),
		snapshots: map[string][]byte{}, gone: map[string]bool{}, row: Job{Series: testSeries, Cluster: "c1"}}
}

func inMemory(t testing.TB, blocks int) *fixture {
	key, err := generateKey()
	must(t, err)
	r, err := connect(t.Context(), Config{URL: "/memory", Key: key})
	must(t, err)
	f := newFixture(t, r, blocks)
	f.memory = &memory{objects: &objects{data: map[string][]byte{}, locks: map[string]time.Time{}}}
	r.store = f.memory
	_, err = r.create(t.Context(), "", false)
	must(t, err)
	return f
}

// initialized creates a real repository, and enters the key into c.
func initialized(t testing.TB, c *Config, blocks int) *fixture {
	var err error
	c.Key, _, err = Init(t.Context(), *c, filepath.Join(t.TempDir(), "key"))
	must(t, err)
	r, err := Open(t.Context(), *c)
	must(t, err)
	return newFixture(t, r, blocks)
}

func (f *fixture) blocks(first, count int) []byte {
	return f.image[first*BlockBytes : min((first+count)*BlockBytes, len(f.image))]
}

func (f *fixture) write(first, count int) { _, _ = f.random.Read(f.blocks(first, count)) }

type snapshot struct {
	f     *fixture
	image []byte
}

func (s snapshot) Changes(_ context.Context, base string, add func(Span)) error {
	if s.f.gone[base] {
		return ErrNoBase
	}
	old := make([]byte, len(s.image))
	copy(old, s.f.snapshots[base])
	for at := 0; at < len(old); at += 512 {
		if !bytes.Equal(old[at:at+512], s.image[at:at+512]) {
			add(Span{uint64(at), 512})
		}
	}
	return nil
}

func (s snapshot) Read(_ context.Context, spans []Span, into []byte) error {
	for _, span := range spans {
		into = into[copy(into, s.image[span.Offset:][:span.Bytes]):]
	}
	return nil
}

func (f *fixture) snapshot() {
	id := fmt.Sprint("s", len(f.snapshots))
	f.snapshots[id] = slices.Clone(f.image)
	f.row.Time = time.Now()
	f.row.Members = []Member{{Volume: Volume{Name: "db", Serial: "1", Snapshot: id, Size: uint64(len(f.image))},
		Source: snapshot{f, f.snapshots[id]}}}
}

// job begins a run as the cluster does.
func (f *fixture) job() Job {
	f.row.Number++
	job := f.row
	job.Commit = func(_ context.Context, r *Result) error {
		if f.row.Number != job.Number {
			return os.ErrDeadlineExceeded
		}
		f.row.Committed = r.Run
		return nil
	}
	return job
}

func (f *fixture) backUp() *Result {
	f.t.Helper()
	f.snapshot()
	result, err := f.Run(f.t.Context(), f.job())
	must(f.t, err)
	must(f.t, result.SweepError)
	return result
}

func (f *fixture) series() Series {
	f.t.Helper()
	all, err := f.List(f.t.Context(), testSeries)
	must(f.t, err)
	return all[0]
}

// into returns a Target.Write for an image.
func into(image []byte) func(context.Context, []Span, []byte) error {
	return func(_ context.Context, spans []Span, data []byte) error {
		for _, s := range spans {
			data = data[copy(image[s.Offset:][:s.Bytes], data):]
		}
		return nil
	}
}

func extract(ctx context.Context, r *Repository, b Backup, v Volume, salvage bool) ([]byte, []Span, error) {
	image := make([]byte, v.Size)
	gaps, err := r.Restore(ctx, b, v.Name, Target{Write: into(image), Salvage: salvage})
	return image, gaps, err
}

// restore fails the test if a restore succeeds with wrong bytes.
func (f *fixture) restore(b Backup) error {
	f.t.Helper()
	if b.Unreadable {
		return b.Err()
	}
	image, _, err := extract(f.t.Context(), f.Repository, b, b.Volumes[0], false)
	if err == nil && !bytes.Equal(image, f.snapshots[b.Volumes[0].Snapshot]) {
		f.t.Fatalf("run %s restores wrong bytes", b.Run)
	}
	return err
}

func (f *fixture) restoreAll(want int) {
	f.t.Helper()
	backups := f.series().Backups
	if len(backups) != want {
		f.t.Fatalf("%d backups, want %d", len(backups), want)
	}
	for _, b := range backups {
		must(f.t, f.restore(b))
	}
}
