package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"clade/aoe/initiator"
	"clade/cluster/core/report"
	"clade/cluster/poll"
	"clade/integration/lab"
)

const (
	tableFailover  = "A node leaves, s"
	figDrain       = "drain"
	figInUse       = "kill -9, until 256 volumes in use are written"
	figAllServed   = "kill -9, until all volumes are served"
	figTakeoverCPU = "CPU time of the other nodes until then"
	figResynced    = "restart, until all volumes are healthy"

	volumesInUse = 256
)

// measureFailover drains a node that does not lead. When it has its volumes back, it is killed.
func (m *manyVolumes) measureFailover(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, stepMax)
	defer cancel()
	node, err := m.follower(ctx)
	if err != nil {
		return err
	}
	began := time.Now()
	if err := m.run(ctx, "drain "+node); err != nil {
		return err
	}
	m.took(figDrain, began)
	if err := errors.Join(m.lab.Drain(ctx, node, true), m.awaitBalance(ctx)); err != nil {
		return err
	}
	if err := m.measureKill(ctx, node); err != nil {
		return err
	}
	return m.measureRestart(ctx, node)
}

// follower returns a node that is neither the leader nor the first.
func (m *manyVolumes) follower(ctx context.Context) (string, error) {
	st, err := m.lab.AskCluster(ctx)
	if err != nil {
		return "", err
	}
	node := st.Nodes[len(st.Nodes)-1].Name
	if node == st.LeaderName {
		node = st.Nodes[len(st.Nodes)-2].Name
	}
	return node, nil
}

func (m *manyVolumes) measureRestart(ctx context.Context, node string) error {
	began := time.Now()
	if err := m.lab.Do(lab.FaultRestart, node); err != nil {
		return err
	}
	err := lab.AwaitEvery(ctx, m.lab, time.Second, "health", func(st *lab.NodeStatus) bool {
		return lab.IsHealthy(m.lab.Spec, st)
	})
	if err == nil {
		m.took(figResynced, began)
	}
	return err
}

func (m *manyVolumes) took(figure string, began time.Time) {
	m.tell("%s: %.2f s", figure, time.Since(began).Seconds())
	m.add(tableFailover, m.row, figure, time.Since(began).Seconds())
}

func (m *manyVolumes) measureKill(ctx context.Context, node string) error {
	h, err := m.lab.OpenHost()
	if err != nil {
		return err
	}
	defer h.Close() //nolint:errcheck // the lab goes
	clients, err := m.openVolumes(ctx, h, node)
	if err = errors.Join(err, writeToAll(ctx, clients)); err != nil {
		return err
	}
	if err := poll.Pause(ctx, 2*time.Second); err != nil { // the other nodes learn which volumes are in use
		return err
	}
	victim := 2 * slices.Index(m.lab.NodeNames(), node) // each node has a worker and a guardian
	survivors := slices.Concat(m.site.pids[:victim], m.site.pids[victim+2:])
	m.tell("%s: killing %s", m.row, node)
	began, cpu := time.Now(), cpuTime(survivors)
	if err := m.lab.Do(lab.FaultKillAll, node); err != nil {
		return err
	}
	if err := writeToAll(ctx, clients); err != nil {
		return err
	}
	m.took(figInUse, began)
	var asked time.Time // of the last status, which takes a while to arrive
	err = lab.AwaitEvery(ctx, m.lab, 200*time.Millisecond, "the takeovers", func(st *lab.NodeStatus) bool {
		asked = time.UnixMilli(st.NowMs)
		return !slices.ContainsFunc(st.Volumes, func(v report.VolumeStatus) bool {
			return !v.Active || v.OwnerName == "" || v.OwnerName == node
		})
	})
	if err == nil {
		m.add(tableFailover, m.row, figAllServed, asked.Sub(began).Seconds())
		m.add(tableFailover, m.row, figTakeoverCPU, cpuTime(survivors)-cpu)
	}
	return err
}

// openVolumes returns initiators for the newest volumes of a node, which would otherwise be the
// last to be taken over. They end with the host.
func (m *manyVolumes) openVolumes(ctx context.Context, h *lab.Host, node string) (out []*initiator.Client, _ error) {
	st, err := m.lab.AskCluster(ctx)
	if err != nil {
		return nil, err
	}
	for _, v := range slices.Backward(st.Volumes) {
		if v.OwnerName != node || len(out) == volumesInUse {
			continue
		}
		const repeatNs = int64(100 * time.Millisecond) // a longer back-off would hide the takeover's time
		config := initiator.Config{MAC: initiator.NewMAC(), RTOStartNs: repeatNs, RTOMaxNs: repeatNs}
		if _, err := fmt.Sscanf(v.Address, "e%d.%d", &config.Shelf, &config.Slot); err != nil {
			return nil, err
		}
		c, err := h.NewClient(config)
		if err != nil {
			return nil, err
		}
		out = append(out, c)
	}
	return out, nil
}

func writeToAll(ctx context.Context, clients []*initiator.Client) error {
	var writes errgroup.Group
	for _, c := range clients {
		writes.Go(func() error { return c.WriteAt(ctx, slices.Repeat([]byte{1}, 4096), 0) })
	}
	return writes.Wait()
}
