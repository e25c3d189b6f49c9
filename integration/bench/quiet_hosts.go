package main

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"clade/aoe/initiator"
	"clade/aoe/initiator/bench"
	"clade/cluster/api"
	"clade/cluster/host/nvmehost"
	"clade/cluster/poll"
)

// quietExtentBytes is so small that a small volume spans all disks, as a large one does.
const quietExtentBytes = 4 * mib

// quietHosts has one host for each volume of a site.
type quietHosts struct {
	site        *site
	volumes     []quietVolume
	volumeBytes uint64
}

// A quietVolume is a host's connection to a volume, over either protocol.
type quietVolume interface {
	Read(ctx context.Context, offset uint64, p []byte) error
	Write(ctx context.Context, offset uint64, p []byte) error
}

type aoeVolume struct{ *initiator.Client }

func (v aoeVolume) Read(ctx context.Context, offset uint64, p []byte) error {
	return v.ReadAt(ctx, p, int64(offset))
}

func (v aoeVolume) Write(ctx context.Context, offset uint64, p []byte) error {
	return v.WriteAt(ctx, p, int64(offset))
}

type quietResult struct {
	requests, writes, medianNs float64

	cpuSeconds float64 // of the nodes, for each request
	groups     float64 // journal writes for each write
}

// startQuietHosts creates the volumes of a case. It stays connected to them until ctx ends.
func (b *bencher) startQuietHosts(ctx context.Context, s *site, c quietCase) (*quietHosts, error) {
	m, err := b.newManyVolumes(s)
	if err != nil {
		return nil, err
	}
	// Each extent takes one disk of each node.
	spec := api.VolumeSpec{Layout: "2+1", Thin: c.thin, ExtentBytes: quietExtentBytes,
		SizeBytes: max(c.volumeBytes, uint64(c.disksEach)*quietExtentBytes), NoWait: true}
	h := &quietHosts{site: s, volumeBytes: spec.SizeBytes}
	var host nvmehost.Options
	if !c.aoe {
		spec.Hosts = []string{"quiet"}
		if host, err = s.lab.AddNVMeHost(ctx, "quiet"); err != nil {
			return nil, err
		}
	}
	if err := m.createUpTo(ctx, 1+c.volumes, spec); err != nil {
		return nil, err
	}
	if c.aoe {
		err = h.connectAoE(ctx, c.volumes)
	} else {
		err = h.connectNVMe(ctx, host)
	}
	if err == nil && c.volumeBytes > 0 {
		err = h.fill(ctx)
	}
	if err != nil {
		return nil, err
	}
	_, err = h.run(ctx, quietLoad{Bytes: 256 << 10, PerSecond: 400 / float64(c.volumes), For: b.warmUp + time.Second})
	return h, err
}

func (h *quietHosts) fill(ctx context.Context) error {
	data := bytes.Repeat([]byte{1}, mib)
	for _, v := range h.volumes {
		for offset := uint64(0); offset < h.volumeBytes; offset += mib {
			if err := v.Write(ctx, offset, data); err != nil {
				return err
			}
		}
	}
	return nil
}

// connectAoE skips slot 1, which has the lab's own volume.
func (h *quietHosts) connectAoE(ctx context.Context, count int) error {
	l := h.site.lab
	host, err := l.OpenHost()
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = host.Close() }) // the measurement is over
	for i := range count {
		client, err := host.NewClient(initiator.Config{MAC: host.MAC(), Shelf: l.Spec.Shelf, Slot: uint8(2 + i)})
		if err != nil {
			return err
		}
		h.volumes = append(h.volumes, aoeVolume{client})
	}
	return nil
}

func (h *quietHosts) connectNVMe(ctx context.Context, host nvmehost.Options) error {
	volumes, err := connectToAll(ctx, host, h.site.lab.NVMeAddrs()[0])
	if err != nil {
		return fmt.Errorf("%s: %w", h.site.row, err)
	}
	for _, v := range volumes {
		context.AfterFunc(ctx, v.Close)
		h.volumes = append(h.volumes, v)
	}
	return nil
}

func (h *quietHosts) run(ctx context.Context, l quietLoad) (quietResult, error) {
	var (
		mu        sync.Mutex
		latencies bench.Histogram
		result    quietResult
		hosts     errgroup.Group
	)
	count := func(took time.Duration, wrote bool) {
		mu.Lock()
		defer mu.Unlock()
		latencies.Add(int64(took))
		if wrote {
			result.writes++
		}
	}
	until := time.Now().Add(l.For)
	for i, volume := range h.volumes {
		own, done := l, count
		if l.Commits && i == 0 {
			own = quietLoad{Bytes: 8 << 10, Commits: true}
		} else if l.Commits {
			own.Commits, done = false, func(time.Duration, bool) {}
		}
		hosts.Go(func() error { return own.runOn(ctx, volume, h.volumeBytes, until, done) })
	}
	err := hosts.Wait()
	result.requests, result.medianNs = float64(latencies.Count()), float64(latencies.QuantileNs(0.5))
	return result, err
}

func (l quietLoad) runOn(ctx context.Context, v quietVolume, volumeBytes uint64, until time.Time,
	done func(took time.Duration, wrote bool)) error {
	data := make([]byte, l.Bytes)
	places := volumeBytes / uint64(l.Bytes)
	for n := uint64(0); ; n++ {
		if l.PerSecond > 0 { // random pauses, so that the volumes do not act in step
			pause := time.Duration(2 * rand.Float64() / l.PerSecond * float64(time.Second))
			poll.Sleep(ctx, min(pause, time.Until(until)))
		}
		began := time.Now()
		if !began.Before(until) {
			return nil
		}
		place := rand.Uint64N(places)
		if l.Commits {
			place = n % places
		}
		request, writes := v.Read, rand.IntN(100) >= l.ReadPercent
		if writes {
			request = v.Write
			for i := 0; i < len(data); i += 4096 {
				data[i] = 1 // a thin volume would not store a block of zeros
			}
		}
		if err := request(ctx, place*uint64(l.Bytes), data); err != nil {
			return err
		}
		done(time.Since(began), writes)
	}
}
