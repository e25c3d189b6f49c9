package torture

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/aoe/initiator/load"
	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
	"clade/cluster/host/nvmehost"
)

// nvmeSessions is how many NVMe hosts share each loaded volume with its AoE initiators.
const nvmeSessions = 2

// Those who need a MAC on a loaded volume, besides the sessions, which have the numbers below.
const (
	sweeperMAC = sessions + iota
	snapshotterMAC
	checkerMAC
	eagerMAC
	attachedMACs
)

// hosts are attached to the loaded volumes. Without NVMe there are none, and any MAC has access.
type hosts struct {
	macs []aoe.MAC
	nvme [loadedSlots][]*nvmeSession
}

func (h *hosts) mac(user int) aoe.MAC {
	if h.macs == nil {
		return initiator.NewMAC()
	}
	return h.macs[user]
}

func (r *run) attachHosts(ctx context.Context) error {
	if !r.lab.Spec.NVMe {
		return nil
	}
	var slots []uint8
	for i := range r.hosts.nvme {
		slot := uint8(i + 1)
		slots = append(slots, slot)
		for n := range nvmeSessions {
			opt, err := r.lab.AddNVMeHost(ctx, fmt.Sprintf("nvme%d-%d", slot, n), slot)
			if err != nil {
				return err
			}
			opt.KeepAlive = 2 * time.Second // as 'clade host connect' sets it
			if n > 0 {
				// An impatient host abandons controllers in most faults, which leaves ghost writes.
				opt.IOTimeout = time.Second
				opt.ReconnectDelay = 100 * time.Millisecond
			}
			r.hosts.nvme[i] = append(r.hosts.nvme[i], &nvmeSession{opt: opt, nodes: r.lab.NVMeAddrs()})
		}
	}
	for range attachedMACs {
		r.hosts.macs = append(r.hosts.macs, initiator.NewMAC())
	}
	return r.lab.AddAoEHost(ctx, "aoe", r.hosts.macs, slots...)
}

// nvmeSession is a host with one volume.
type nvmeSession struct {
	opt   nvmehost.Options
	nodes []netip.AddrPort

	mu      sync.Mutex
	host    *nvmehost.Host
	cluster string // the id in its subsystem's name
}

// Do runs a read or a write. Only a recovery of the cluster excuses an error (N8).
func (s *nvmeSession) Do(ctx context.Context, op *initiator.Op) error {
	ctx, cancel := context.WithTimeout(ctx, opMax)
	defer cancel()
	do := func(h *nvmehost.Host) error {
		offset := op.LBA * initiator.SectorBytes
		if op.Kind == initiator.OpWrite {
			return writeRecorded(ctx, h, offset, op.Data, op.User.(*load.Record))
		}
		return h.Read(ctx, offset, op.Data)
	}
	var failed *nvmehost.Host
	var failure error
	for {
		h, err := s.connection(ctx, failed)
		if err != nil {
			return fmt.Errorf("host %s: %w", s.opt.NQN, errors.Join(failure, err))
		}
		if failure = do(h); failure == nil {
			return nil
		}
		failed = h
	}
}

// writeRecorded records each copy of a write: if an answer is lost, the retry executes it again.
// Unlike with AoE, no copy may take effect after the write has completed.
func writeRecorded(ctx context.Context, h *nvmehost.Host, offset uint64, b []byte, record *load.Record) error {
	err := h.WriteObserved(ctx, offset, b, func(r nvme.Range) {
		sent := load.CopyRecord{LBA: r.First, Sectors: int(r.Count), SentNs: initiator.BootNs()}
		record.Copies = append(record.Copies, sent)
	})
	if err == nil {
		record.ClosedNs = initiator.BootNs()
	}
	return err
}

// connection returns another connection than the one that has failed, which may be nil.
func (s *nvmeSession) connection(ctx context.Context, failed *nvmehost.Host) (*nvmehost.Host, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.host != failed {
		return s.host, nil
	}
	var found []nvmehost.Volume
	tries := 0
	if err := retry(ctx, "discovery", func(ctx context.Context) (err error) {
		tries++
		found, err = nvmehost.Discover(ctx, s.opt, s.nodes[tries%len(s.nodes)])
		return err
	}); err != nil {
		return nil, err
	}
	if len(found) == 0 {
		return nil, errors.New("discovery lists no volume")
	}
	cluster := target.ClusterOf(found[0].NQN)
	if cluster == s.cluster {
		return nil, errors.New("the cluster has not been recovered")
	}
	// Right after a recovery, discovery may not list every node yet.
	h, err := nvmehost.Connect(ctx, s.opt, found[0].NQN, s.nodes)
	if err != nil {
		return nil, err
	}
	s.close()
	s.host = h
	s.cluster = cluster
	return h, nil
}

func (s *nvmeSession) close() {
	if s.host != nil {
		s.host.Close()
	}
}
