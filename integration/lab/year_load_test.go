package lab

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"

	"golang.org/x/sync/errgroup"

	"clade/cluster/host/nvmehost"
)

const (
	pageBytes   = 8 << 10
	extentPages = 16 // of a write to the log, a trim or a bulk load
)

// pages describes the contents of a volume: each page has the seed of its data, or 0 for zeros.
type pages []uint64

func (p pages) bytes() []byte {
	data := make([]byte, len(p)*pageBytes)
	for i, seed := range p {
		random := rand.NewPCG(seed, 0)
		for at := 0; seed != 0 && at < pageBytes; at += 8 {
			binary.LittleEndian.PutUint64(data[i*pageBytes+at:], random.Uint64())
		}
	}
	return data
}

func (p pages) dataBytes() (n uint64) {
	for _, seed := range p {
		if seed != 0 {
			n += pageBytes
		}
	}
	return n
}

func (p pages) verify(what string, got []byte) error {
	if len(got) != len(p)*pageBytes {
		return fmt.Errorf("%s has %d bytes, want %d", what, len(got), len(p)*pageBytes)
	}
	for i := range p {
		if !bytes.Equal(got[i*pageBytes:][:pageBytes], p[i:i+1].bytes()) {
			return fmt.Errorf("%s has wrong data in the page at byte %d", what, i*pageBytes)
		}
	}
	return nil
}

// database is a load that always knows what its volume must contain. That needs NVMe/TCP: over AoE,
// a delayed copy of a write may take effect after the write was acknowledged.
type database struct {
	host   *nvmehost.Host
	random *rand.Rand
	pages  pages
	trims  bool
	logAt  int
}

func (d *database) write(ctx context.Context, requests *errgroup.Group, first, count int) {
	for i := range count {
		d.pages[first+i] = d.random.Uint64()
	}
	data := d.pages[first : first+count].bytes()
	requests.Go(func() error { return d.host.Write(ctx, uint64(first)*pageBytes, data) })
}

func (d *database) read(ctx context.Context, first, count int) error {
	data := make([]byte, count*pageBytes)
	if err := d.host.Read(ctx, uint64(first)*pageBytes, data); err != nil {
		return err
	}
	return d.pages[first:first+count].verify(fmt.Sprint("a read at byte ", first*pageBytes), data)
}

// fill writes the whole volume in order.
func (d *database) fill(ctx context.Context) error {
	var requests errgroup.Group
	requests.SetLimit(4)
	for first := 0; first < len(d.pages); first += extentPages {
		d.write(ctx, &requests, first, extentPages)
	}
	return requests.Wait()
}

// scan verifies the whole volume in order.
func (d *database) scan(ctx context.Context) (err error) {
	for first := 0; first < len(d.pages) && err == nil; first += extentPages {
		err = d.read(ctx, first, extentPages)
	}
	return err
}

// work is the load between two snapshots. The first sixteenth of the volume is a circular log. The
// rest holds tables, of which a fifth gets most of the requests.
func (d *database) work(ctx context.Context) error {
	logPages := len(d.pages) / 16
	tablePages := len(d.pages) - logPages
	var requests errgroup.Group
	requests.SetLimit(32)
	d.write(ctx, &requests, d.logAt, extentPages)
	d.logAt = (d.logAt + extentPages) % logPages
	var busy []int
	for i := range 96 {
		page := logPages + d.random.IntN(tablePages/5)
		if i%4 == 0 {
			page = logPages + d.random.IntN(tablePages)
		}
		switch {
		case slices.Contains(busy, page):
		case i%3 == 0:
			requests.Go(func() error { return d.read(ctx, page, 1) })
		default:
			d.write(ctx, &requests, page, 1)
		}
		busy = append(busy, page)
	}
	if err := requests.Wait(); err != nil || !d.trims || d.random.IntN(4) != 0 {
		return err
	}
	first := logPages + d.random.IntN(tablePages-extentPages)
	clear(d.pages[first : first+extentPages])
	return d.host.Discard(ctx, uint64(first)*pageBytes, extentPages*pageBytes)
}
