package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"clade/aoe/initiator/bench"
	"clade/cluster/host/nvmehost"
	"clade/cluster/poll"
)

// quietHostsCommand runs the hosts of the benchmark "quiet" in a child process, in the namespace of
// the lab's initiator. It reads an idleHost, and then answers each quietLoad with a quietResult.
const quietHostsCommand = "quiet-hosts"

type quietHosts struct {
	site    *site
	loads   *json.Encoder
	results *json.Decoder
}

type quietResult struct {
	Requests, Writes, MedianNs float64

	cpuSeconds float64 // of the nodes, for each request
	groups     float64 // journal writes for each write
}

// startQuietHosts creates the volumes of a case, and connects to them.
func (b *bencher) startQuietHosts(ctx context.Context, s *site, c quietCase) (*quietHosts, error) {
	opt, err := s.lab.AddNVMeHost(ctx, "quiet")
	if err != nil {
		return nil, err
	}
	// Each extent takes one disk of each node.
	create := []string{"volume", "create", "--attach", "quiet", "--layout", "2+1", "--extent", "4MiB",
		"--size", fmt.Sprint(4*c.disksEach, "MiB"), fmt.Sprint("--thin=", c.thin)}
	for i := range c.volumes {
		if err := s.operate(ctx, append(create, fmt.Sprint("quiet", i))...); err != nil {
			return nil, err
		}
	}
	cmd := exec.CommandContext(ctx, "ip", "netns", "exec", s.netns, os.Args[0], quietHostsCommand)
	cmd.Stderr = b.log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = cmd.Wait() }) // it is killed
	h := &quietHosts{s, json.NewEncoder(in), json.NewDecoder(out)}
	if err := h.loads.Encode(idleHost{opt.NQN, opt.Key.Reveal(), s.lab.NVMeAddrs()[0]}); err != nil {
		return nil, err
	}
	_, err = h.run(quietLoad{Bytes: 256 << 10, PerSecond: 4, For: b.warmUp + time.Second})
	return h, err
}

func (h *quietHosts) run(l quietLoad) (r quietResult, err error) {
	if err = h.loads.Encode(l); err == nil {
		err = h.results.Decode(&r)
	}
	return r, err
}

func serveQuietHosts(ctx context.Context, input io.Reader, output io.Writer) error {
	requests := json.NewDecoder(input)
	var h idleHost
	if err := requests.Decode(&h); err != nil {
		return err
	}
	volumes, err := h.connect(ctx)
	for err == nil {
		var l quietLoad
		if err = requests.Decode(&l); err == nil {
			err = l.run(ctx, volumes, output)
		}
	}
	return err
}

func (l quietLoad) run(ctx context.Context, volumes []*nvmehost.Host, output io.Writer) error {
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
			result.Writes++
		}
	}
	until := time.Now().Add(l.For)
	for i, volume := range volumes {
		own, done := l, count
		if l.Commits && i == 0 {
			own = quietLoad{Bytes: 8 << 10, Commits: true}
		} else if l.Commits {
			own.Commits, done = false, func(time.Duration, bool) {}
		}
		hosts.Go(func() error { return own.runOn(ctx, volume, until, done) })
	}
	if err := hosts.Wait(); err != nil {
		return err
	}
	result.Requests, result.MedianNs = float64(latencies.Count()), float64(latencies.QuantileNs(0.5))
	return json.NewEncoder(output).Encode(result)
}

func (l quietLoad) runOn(ctx context.Context, v *nvmehost.Host, until time.Time, done func(time.Duration, bool)) error {
	data := make([]byte, l.Bytes)
	places := v.Bytes() / uint64(l.Bytes)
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
