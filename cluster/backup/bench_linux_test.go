package backup

import (
	"context"
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"
)

// synthetic is a snapshot that needs no storage. One block in each stride has changed.
type synthetic struct {
	size, stride, seed uint64
	pattern            []byte // longer than zstd's window
}

func (s *synthetic) Changes(_ context.Context, _ string, add func(Span)) error {
	dice := rand.New(rand.NewPCG(s.seed, 0))
	for block := uint64(0); block+s.stride <= s.size/BlockBytes; block += s.stride {
		add(Span{(block + dice.Uint64N(s.stride)) * BlockBytes, BlockBytes})
	}
	return nil
}

func (s *synthetic) Read(_ context.Context, _ []Span, into []byte) error {
	copy(into, s.pattern)
	return nil
}

// benchmarkFixture has blocks with random bytes in the first half, and rest in the second half.
// Compression takes most of the time, so the rates depend on the data.
func benchmarkFixture(b *testing.B, rest string) *fixture {
	f := initialized(b, &Config{URL: b.TempDir()}, batchBlocks)
	f.partBlocks = partBlocksMax
	f.write(0, batchBlocks)
	for block := range batchBlocks {
		half := f.blocks(block, 1)[BlockBytes/2:]
		if rest == "zeros" {
			clear(half)
		}
		for rest == "text" && len(half) > 0 {
			half = half[copy(half, fmt.Sprintf("order %d of customer %d; ", block, f.random.Uint64()%9999)):]
		}
	}
	return f
}

func (f *fixture) backUpSynthetic(size, stride uint64) *Result {
	f.row.Members = []Member{{Volume{Name: "db", Serial: "1", Snapshot: randomID(), Size: size},
		&synthetic{size, stride, f.row.Number, f.image}, nil}}
	result, err := f.Run(f.t.Context(), f.job())
	must(f.t, err)
	return result
}

// measure reports the peak memory of the process, so run one benchmark at a time.
func measure(b *testing.B, bytes uint64, once func()) {
	var before, after syscall.Rusage
	must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &before))
	for b.Loop() {
		once()
	}
	must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &after))
	cpu := time.Duration(after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano())
	b.ReportMetric(float64(bytes)*float64(b.N)/1e6/cpu.Seconds(), "MB/cpu-s")
	b.ReportMetric(float64(after.Maxrss)/1024, "peak-MiB")
}

func BenchmarkFullBackup(b *testing.B) {
	for _, rest := range []string{"random", "zeros", "text"} {
		b.Run(rest, func(b *testing.B) {
			f := benchmarkFixture(b, rest)
			f.row.Full = true
			var result *Result
			measure(b, 256<<20, func() { result = f.backUpSynthetic(256<<20, 1) })
			b.ReportMetric(float64(result.UploadedBytes)/float64(result.ReadBytes), "uploaded/read")
		})
	}
}

func BenchmarkRestore(b *testing.B) {
	f := benchmarkFixture(b, "text")
	f.backUpSynthetic(256<<20, 1)
	discard := Target{Write: func(context.Context, []Span, []byte) error { return nil }}
	measure(b, 256<<20, func() {
		_, err := f.Restore(b.Context(), f.series().Newest(), "db", discard)
		must(b, err)
	})
}

// padded is a store that also lists parts that were never uploaded. A run does not read parts.
type padded struct {
	store
	parts []string
}

func (p *padded) list(ctx context.Context, series string, found func(string, int64)) error {
	for _, name := range p.parts {
		found(name, 1)
	}
	return p.store.list(ctx, series, found)
}

// BenchmarkIncrement changes a scattered 0.1 % of a fully written TiB.
func BenchmarkIncrement(b *testing.B) {
	const size = 1 << 40
	f := benchmarkFixture(b, "random") // needs the most memory
	pad := &padded{store: f.store}
	f.store = pad
	_, x, err := f.begin(b.Context(), f.job())
	must(b, err)
	u := &uploader{run: x, indexedAt: time.Now()}
	for block := uint64(0); block < size/BlockBytes; block += partBlocksMax {
		name := x.newName("part")
		pad.parts = append(pad.parts, x.path(name))
		u.pending = append(u.pending, part{Object: Object{name, 1}, Data: extents{block, partBlocksMax}})
		if u.indexDue() {
			must(b, u.writeIndex(b.Context()))
		}
	}
	must(b, x.commit(b.Context(), &Manifest{Version: Version, Series: testSeries,
		Retained: []Retained{{Run: x.result.Run}},
		Volumes:  []Volume{{Name: "db", Serial: "1", Snapshot: "base", Size: size, Layers: u.layers}}}))
	var result *Result
	measure(b, size/1000, func() { result = f.backUpSynthetic(size, 1000) })
	b.ReportMetric(float64(result.ReadBytes)/(size/1000), "read/changed")
	b.ReportMetric(float64(result.UploadedBytes>>20), "uploaded-MiB")
	if data := f.series().Newest().Volumes[0].DataBytes; result.Full || data != size {
		b.Fatalf("the backup has %d bytes: %+v", data, result)
	}
}
