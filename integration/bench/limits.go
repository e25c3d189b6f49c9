package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"clade/aoe/initiator/bench"
)

const tableDisk = "The disk itself"

const (
	pageBytes  = 4096
	probeBytes = 512 << 20 // of the file that random operations go to
)

// diskProbe is one way to use a disk: workers that do the same for a while, each in its own file or all in the one that exists.
type diskProbe struct {
	title   string
	workers int
	bytes   int
	flags   int  // of open
	own     bool // a file of its own for each worker, new and empty
	sync    bool // fdatasync after each
	append  bool // at the end; otherwise at random
	read    bool
	reads   int // before each write
}

const durable = unix.O_DIRECT | unix.O_DSYNC

func appendProbe(files int) diskProbe {
	return diskProbe{title: fmt.Sprintf("4 KiB append + fdatasync, %d in parallel", files), workers: files,
		bytes: pageBytes, own: true, sync: true, append: true}
}

func readProbe(bytes, depth int) diskProbe {
	return diskProbe{title: fmt.Sprintf("%d KiB random read, O_DIRECT, qd %d", bytes>>10, depth), workers: depth,
		bytes: bytes, flags: unix.O_DIRECT, read: true}
}

func writeProbe(bytes, depth int) diskProbe {
	return diskProbe{title: fmt.Sprintf("%d KiB random overwrite, O_DIRECT, O_DSYNC, qd %d", bytes>>10, depth),
		workers: depth, bytes: bytes, flags: durable}
}

var (
	probeAppend3 = appendProbe(3)
	probePlace3  = diskProbe{title: "4 KiB overwrite + fdatasync, 3 in parallel", workers: 3, bytes: pageBytes,
		sync: true}
	probeDsync16  = writeProbe(pageBytes, 16)
	probeRead1    = readProbe(pageBytes, 1)
	probeRead16   = readProbe(pageBytes, 16)
	probeRead64   = readProbe(pageBytes, 64)
	probeBigWrite = writeProbe(mib, 4)
	probeBigRead  = readProbe(mib, 4)
	probeCopy     = diskProbe{title: "two reads and one overwrite of 1 MiB, qd 16", workers: 16, bytes: mib,
		flags: durable, reads: 2}

	diskProbes = []diskProbe{appendProbe(1), probeAppend3, probePlace3, probeDsync16, probeRead1, probeRead16,
		probeRead64, probeBigWrite, probeBigRead, probeCopy}
)

// measureDisk measures the disk below the run's directory, without a network.
func (b *bencher) measureDisk(ctx context.Context, rounds int, probes ...diskProbe) {
	b.tell(tableDisk)
	big := filepath.Join(b.dir, "limits")
	if !b.ok(makeProbeFile(big)) {
		return
	}
	for range rounds {
		for _, p := range probes {
			if ctx.Err() == nil {
				b.ok(p.run(&b.record, big, min(b.each, 2*time.Second)))
			}
		}
	}
}

// makeProbeFile makes a file without holes.
func makeProbeFile(path string) error {
	if st, err := os.Stat(path); err == nil && st.Size() == probeBytes {
		return nil
	}
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	block := alignedBytes(1 << 20)
	for n := 0; n < probeBytes && err == nil; n += len(block) {
		_, err = f.Write(block)
	}
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// alignedBytes returns noise at an address that O_DIRECT takes.
func alignedBytes(n int) []byte {
	b := make([]byte, n+pageBytes)
	skip := -int(uintptr(unsafe.Pointer(&b[0]))) & (pageBytes - 1)
	b = b[skip : skip+n : skip+n]
	for i := 0; i+8 <= len(b); i += 8 {
		binary.LittleEndian.PutUint64(b[i:], rand.Uint64())
	}
	return b
}

// run lets all workers go at once, for a while.
func (p *diskProbe) run(r *record, big string, each time.Duration) error {
	type worker struct {
		f    *os.File
		buf  []byte
		hist bench.Histogram
		err  error
	}
	workers := make([]*worker, p.workers)
	defer func() {
		for _, w := range workers {
			if w != nil && w.f != nil {
				_ = w.f.Close()
				if p.own {
					_ = os.Remove(w.f.Name())
				}
			}
		}
	}()
	for i := range workers {
		path, flags := big, os.O_RDWR|p.flags
		if p.own {
			path, flags = fmt.Sprint(big, i), flags|os.O_CREATE|os.O_TRUNC
		}
		f, err := os.OpenFile(path, flags, 0o600)
		if err != nil {
			return err
		}
		workers[i] = &worker{f: f, buf: alignedBytes(p.bytes)}
	}
	var wg sync.WaitGroup
	began := time.Now()
	for _, w := range workers {
		wg.Go(func() {
			w.err = p.work(w.f, w.buf, began.Add(each), &w.hist)
		})
	}
	wg.Wait()
	took := time.Since(began).Seconds()
	var all bench.Histogram
	for _, w := range workers {
		if w.err != nil {
			return w.err
		}
		all.Merge(&w.hist)
	}
	perSecond := float64(all.Count()) / took
	r.add(tableDisk, p.title, figIOPS, perSecond)
	r.add(tableDisk, p.title, figMBps, perSecond*float64(p.bytes)/1e6)
	r.add(tableDisk, p.title, figP50, float64(all.QuantileNs(0.5))/1e3)
	r.add(tableDisk, p.title, figP99, float64(all.QuantileNs(0.99))/1e3)
	return nil
}

// work is one worker. It does one operation at least.
func (p *diskProbe) work(f *os.File, buf []byte, until time.Time, hist *bench.Histogram) error {
	for at := int64(0); ; at += int64(p.bytes) {
		began := time.Now()
		if at > 0 && began.After(until) {
			return nil
		}
		off := at
		if !p.append {
			off = rand.Int64N(probeBytes/int64(p.bytes)) * int64(p.bytes)
		}
		for range p.reads {
			if _, err := f.ReadAt(buf, rand.Int64N(probeBytes/int64(p.bytes))*int64(p.bytes)); err != nil {
				return err
			}
		}
		var err error
		if p.read {
			_, err = f.ReadAt(buf, off)
		} else {
			_, err = f.WriteAt(buf, off)
		}
		if err == nil && p.sync {
			err = unix.Fdatasync(int(f.Fd()))
		}
		if err != nil {
			return err
		}
		hist.Add(int64(time.Since(began)))
	}
}
