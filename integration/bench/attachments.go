package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"clade/cluster/core/nvme"
	"clade/cluster/host/nvmehost"
	"clade/cluster/poll"
	"clade/integration/lab"
)

// Each row has as many hosts as volumes, and attaches every volume to every host.
var attachmentsBenchmark = benchmark{title: "Idle NVMe/TCP attachments", each: 10 * time.Second, rounds: 3,
	rows: []string{"8x8", "32x32", "64x64"}, defaultRows: []string{"64x64"}, measure: (*bencher).measureAttachments}

const (
	// holdCommand runs hosts in a child process: all of them would exceed the limit on open files.
	holdCommand     = "hold-attachments"
	hostsPerProcess = 16

	tableIdleHosts = "Cost of the busiest node"
)

// idleHost is what holdCommand reads.
type idleHost struct {
	NQN, Key string
	Node     netip.AddrPort
}

func (b *bencher) measureAttachments(ctx context.Context) {
	for _, row := range b.rows {
		b.ok(b.measureAttachmentRow(ctx, row))
	}
}

func (b *bencher) measureAttachmentRow(ctx context.Context, row string) error {
	var count int
	_, _ = fmt.Sscanf(row, "%d", &count) // the rows are constants
	s, err := b.startLab(ctx, row, lab.Spec{NoSAN: true, Slots: count, SizeBytes: idleVolumeBytes}.WithSmallDisks())
	if err != nil {
		return err
	}
	defer b.remove(s)
	ctx, cancel := context.WithTimeout(ctx, stepMax+time.Duration(2*b.rounds)*b.each)
	defer cancel()
	hosts, err := attachToAll(ctx, s, count)
	if err == nil {
		err = b.measureIdleNodes(ctx, s, row+", not connected", 0)
	}
	if err != nil {
		return err
	}
	holders, ctx := errgroup.WithContext(ctx)
	for some := range slices.Chunk(hosts, hostsPerProcess) {
		input, _ := json.Marshal(some) // it has only strings
		cmd := exec.CommandContext(ctx, "ip", "netns", "exec", s.netns, os.Args[0], holdCommand)
		cmd.Stdin, cmd.Stderr = bytes.NewReader(input), b.log
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		if err := cmd.Start(); err != nil {
			return err
		}
		holders.Go(cmd.Wait)
	}
	err = b.measureIdleNodes(ctx, s, row+", connected", count*count*len(s.lab.Nodes))
	if ctx.Err() != nil {
		return fmt.Errorf("%s: the hosts have ended: %w", row, context.Cause(ctx))
	}
	return err
}

func attachToAll(ctx context.Context, s *site, count int) (hosts []idleHost, err error) {
	args := []string{"--dir", s.lab.DataDir(s.lab.Nodes[0].Name)}
	for i := range count {
		name := fmt.Sprint("host", i)
		opt, err := s.lab.AddNVMeHost(ctx, name)
		if err != nil {
			return nil, err
		}
		hosts = append(hosts, idleHost{opt.NQN, opt.Key.Reveal(), s.lab.NVMeAddrs()[0]})
		args = append(args, name)
	}
	for _, volume := range s.addresses {
		if _, err := s.lab.Run(ctx, 0, append([]string{"volume", "attach", volume}, args...)); err != nil {
			return nil, err
		}
	}
	return hosts, nil
}

// measureIdleNodes records the most expensive node, once the status shows all controllers.
func (b *bencher) measureIdleNodes(ctx context.Context, s *site, row string, controllers int) error {
	b.tell("%s", row)
	connected := func(st *lab.NodeStatus) bool { return countControllers(st) == controllers }
	if err := lab.AwaitEvery(ctx, s.lab, 2*time.Second, "all controllers", connected); err != nil {
		return err
	}
	nodes := slices.Collect(slices.Chunk(s.pids, 2)) // worker and guardian
	for range b.rounds {
		began := time.Now()
		seconds := make([]float64, len(nodes))
		for i, pids := range nodes {
			seconds[i] = -cpuTime(pids)
		}
		if err := poll.Pause(ctx, b.each); err != nil {
			return err
		}
		for i, pids := range nodes {
			seconds[i] += cpuTime(pids)
		}
		b.add(tableIdleHosts, row, figIdleCPU, 100*slices.Max(seconds)/time.Since(began).Seconds())
	}
	largest, err := largestRSS(s.pids)
	b.add(tableIdleHosts, row, figRSS, float64(largest)/mib)
	return errors.Join(err, lab.Await(ctx, s.lab, "an answer", func(st *lab.NodeStatus) bool {
		b.add(tableIdleHosts, row, "controllers of all nodes at the end", float64(countControllers(st)))
		return true
	}))
}

func countControllers(st *lab.NodeStatus) (n int) {
	for i := range st.Volumes {
		for _, attachment := range st.Volumes[i].NVMe {
			n += len(attachment.Paths)
		}
	}
	return n
}

// holdAttachments keeps hosts connected to all their volumes, with Linux's default keep-alive.
func holdAttachments(ctx context.Context, input io.Reader) error {
	var hosts []idleHost
	if err := json.NewDecoder(input).Decode(&hosts); err != nil {
		return err
	}
	for _, h := range hosts {
		if _, err := h.connect(ctx); err != nil {
			return err
		}
	}
	<-ctx.Done()
	return nil
}

// connect connects a host to all its volumes.
func (h idleHost) connect(ctx context.Context) ([]*nvmehost.Host, error) {
	key, err := nvme.ParseKey(h.Key)
	if err != nil {
		return nil, err
	}
	return connectToAll(ctx, nvmehost.Options{NQN: h.NQN, Key: key}, h.Node)
}

// connectToAll connects a host to all volumes that are attached to it.
func connectToAll(ctx context.Context, opt nvmehost.Options, node netip.AddrPort) ([]*nvmehost.Host, error) {
	found, err := nvmehost.Discover(ctx, opt, node)
	if err != nil {
		return nil, err
	}
	volumes := make([]*nvmehost.Host, len(found))
	var connecting errgroup.Group
	connecting.SetLimit(4) // nodes limit the logins in progress
	for i, v := range found {
		connecting.Go(func() (err error) {
			volumes[i], err = nvmehost.Connect(ctx, opt, v.NQN, v.Ports)
			return err
		})
	}
	return volumes, connecting.Wait()
}
