package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"clade/integration/lab"
)

// Each build has one cluster, into which an image has been imported as template@base.
var templateBenchmark = benchmark{title: "Clones of a template, and moving data in", each: 2 * time.Second,
	rounds: 3, sizeMiB: 1024, rows: []string{rowTransfers, rowClones}, baseline: baselineOptional,
	measure: func(b *bencher, ctx context.Context) { b.ok(b.measureTemplate(ctx)) },
	goals:   func(r *record) []goal { return append(transferGoals(r), cloneGoals(r)...) }}

const (
	templateSnapshot = "template@base"
	// templateCacheBytes holds the popular blocks of all volumes, but little of the template.
	templateCacheBytes = 128 * mib

	figOverOld = "new relative to old" + withRange
)

func (b *bencher) imagePath() string { return filepath.Join(b.ram, "image") }

func (b *bencher) measureTemplate(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := writeImage(b.imagePath(), b.setup.sizeMiB); err != nil {
		return err
	}
	spec := lab.Spec{NoSAN: true, Slots: 1, SizeBytes: idleVolumeBytes, DiskBytes: diskBytes}
	spec.CacheBytes = templateCacheBytes
	var sites []*site
	for _, spec.Binary = range b.builds() {
		s, err := b.startLab(ctx, []string{"new", "old"}[len(sites)], spec)
		if err != nil {
			return err
		}
		defer b.remove(s)
		if err := errors.Join(s.operate(ctx, "volume", "import", b.imagePath(), "template"),
			s.operate(ctx, "snapshot", "create", "template", "base")); err != nil {
			return err
		}
		sites = append(sites, s)
	}
	if b.wants(rowTransfers) {
		b.ok(b.measureTransfers(ctx, sites))
	}
	if b.wants(rowClones) {
		b.ok(b.measureClones(ctx, sites))
	}
	return nil
}

// writeImage writes an image without holes, which compresses to half its size.
func writeImage(path string, sizeMiB uint64) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	random, data := rand.NewChaCha8([32]byte{}), make([]byte, mib)
	for i := uint64(0); i < sizeMiB && err == nil; i++ {
		_, _ = random.Read(data) // it never fails
		for at := range data {
			data[at] |= 0xf0
		}
		_, err = file.Write(data)
	}
	return errors.Join(err, file.Close())
}
