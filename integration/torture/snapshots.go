package torture

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/poll"
	"clade/integration/lab"
)

// The snapshotter owns a range of the last loaded volume, beyond the ranges of the load. It writes
// the chunks in turn, so that a late copy of a frame cannot undo a newer write.
const (
	snapshotOffset = regionsOfSlot * regionSectors * initiator.SectorBytes
	chunkBytes     = 13 * initiator.SectorBytes // most blocks are written in part
	chunks         = 32
	snapshotsKept  = 3
	snapshotEvery  = time.Second
)

// snapshotter takes, clones, verifies and deletes snapshots of a loaded volume during the faults.
type snapshotter struct {
	run    *run
	rnd    *rand.Rand
	admin  *client.Client
	volume string
	writer *initiator.Client
	live   []byte // what the range holds now
	kept   []snapshot
	comb   []byte            // see fragment
	moved  map[string]uint64 // each node's counter, when it was last read
}

type snapshot struct {
	name string
	data []byte
}

// snapshots works until ctx ends, and then verifies and deletes the snapshots that are left.
// Requests in progress continue until io ends.
func (r *run) snapshots(ctx, io context.Context) error {
	s, err := newSnapshotter(io, r)
	if err != nil {
		return err
	}
	defer s.writer.Close() //nolint:errcheck // no request is in progress
	for n := 0; err == nil && poll.Sleep(ctx, snapshotEvery); n++ {
		if err = s.take(io, n); err == nil && len(s.kept) > snapshotsKept {
			err = s.verifyAndDelete(io)
		}
	}
	for err == nil && len(s.kept) > 0 {
		err = s.verifyAndDelete(io)
	}
	if err != nil {
		return err
	}
	s.countMoved(io)
	return retry(io, "list the snapshots", func(ctx context.Context) error {
		left, err := s.admin.Snapshots(ctx, s.volume)
		if len(left) > 0 {
			return fmt.Errorf("%s was deleted, but exists", left[0].Name)
		}
		return err
	})
}

// isClone reports whether a slot is the snapshotter's. Its volumes come and go, so the checks of
// identities and failovers leave them out.
func (r *run) isClone(slot int) bool { return r.cfg.Snapshots && slot == r.cloneSlot() }

func (r *run) cloneSlot() int { return r.lab.Spec.Slots + 1 }

// dropClones removes a clone's row from a status. The cluster's health still includes the clone.
func (r *run) dropClones(s *lab.NodeStatus) {
	s.Volumes = slices.DeleteFunc(s.Volumes, func(v report.VolumeStatus) bool { return r.isClone(int(v.Slot)) })
}

func newSnapshotter(ctx context.Context, r *run) (*snapshotter, error) {
	s := &snapshotter{run: r, rnd: rand.New(rand.NewPCG(r.cfg.Seed, 4)), volume: fmt.Sprint("vol", loadedSlots),
		live: make([]byte, chunks*chunkBytes), comb: make([]byte, combBytes), moved: map[string]uint64{}}
	for i := range s.comb {
		s.comb[i] = byte(s.rnd.Uint32())
	}
	status, err := r.lab.Status(ctx)
	if err != nil {
		return nil, err
	}
	var cfg client.Config
	for _, n := range status.Nodes {
		cfg.Addresses = append(cfg.Addresses, "unix:"+n.Admin)
		s.moved[n.Name] = 0
	}
	if s.admin, err = client.New(cfg); err != nil {
		return nil, err
	}
	s.writer, err = s.open(loadedSlots, r.hosts.mac(snapshotterMAC))
	return s, err
}

func (s *snapshotter) open(slot uint8, mac aoe.MAC) (*initiator.Client, error) {
	return s.run.host.NewClient(initiator.Config{MAC: mac, Shelf: s.run.lab.Spec.Shelf, Slot: slot})
}

// take takes a snapshot between two writes. It must contain the first, and not the second.
func (s *snapshotter) take(ctx context.Context, n int) error {
	if err := s.fragment(ctx, n); err != nil {
		return err
	}
	if err := s.write(ctx, s.writer, s.live, 2*n); err != nil {
		return err
	}
	name := fmt.Sprint("s", n)
	if err := retry(ctx, "create snapshot "+name, func(ctx context.Context) error {
		_, err := s.admin.CreateSnapshot(ctx, s.volume, api.SnapshotSpec{Name: name})
		return err
	}); err != nil {
		return err
	}
	s.kept = append(s.kept, snapshot{name, bytes.Clone(s.live)})
	return s.write(ctx, s.writer, s.live, 2*n+1)
}

// verifyAndDelete reads a random snapshot through a clone, and deletes both.
func (s *snapshotter) verifyAndDelete(ctx context.Context) error {
	s.run.cloning.Lock()
	defer s.run.cloning.Unlock()
	i := s.rnd.IntN(len(s.kept))
	x := s.kept[i]
	s.kept = slices.Delete(s.kept, i, i+1)
	spec := api.CloneSpec{VolumeSpec: api.VolumeSpec{Name: "clone-of-" + x.name, Slot: new(s.run.cloneSlot())},
		Snapshot: x.name, Flatten: s.rnd.IntN(4) == 0}
	if err := retry(ctx, "create "+spec.Name, func(ctx context.Context) error {
		_, err := s.admin.Clones().Create(ctx, s.volume, spec)
		return err
	}); err != nil {
		return err
	}
	if err := s.verifyClone(ctx, uint8(*spec.Slot), x.data); err != nil {
		return fmt.Errorf("%s: %w", spec.Name, err)
	}
	if err := compare(ctx, s.writer, s.live); err != nil {
		return fmt.Errorf("%s, after a write to its clone: %w", s.volume, err)
	}
	s.run.counts.snapshots.Add(1)
	if err := retry(ctx, "delete "+spec.Name, func(ctx context.Context) error {
		return deleted(s.admin.DeleteVolume(ctx, spec.Name, api.DeleteOptions{Force: true, DeleteSnapshots: true}))
	}); err != nil {
		return err
	}
	return retry(ctx, "delete snapshot "+x.name, func(ctx context.Context) error {
		return deleted(s.admin.DeleteSnapshot(ctx, s.volume, x.name, api.ActionOptions{}))
	})
}

// verifyClone compares a new clone with its snapshot's data, before and after a write.
func (s *snapshotter) verifyClone(ctx context.Context, slot uint8, data []byte) error {
	c, err := s.open(slot, initiator.NewMAC())
	if err != nil {
		return err
	}
	defer c.Close() //nolint:errcheck // no request is in progress
	if err := compare(ctx, c, data); err != nil {
		return err
	}
	if err := s.compareTeeth(ctx, c); err != nil {
		return err
	}
	if err := s.write(ctx, c, data, s.rnd.IntN(chunks)); err != nil {
		return err
	}
	return compare(ctx, c, data)
}

// write puts random data into one chunk of a volume, and of the image of its range.
func (s *snapshotter) write(ctx context.Context, c *initiator.Client, image []byte, chunk int) error {
	ctx, cancel := context.WithTimeout(ctx, opMax)
	defer cancel()
	at := chunk % chunks * chunkBytes
	data := image[at:][:chunkBytes]
	for i := range data {
		data[i] = byte(s.rnd.Uint32())
	}
	return c.WriteAt(ctx, data, int64(snapshotOffset+at))
}

// compare returns an error unless the snapshotter's range of a volume holds want.
func compare(ctx context.Context, c *initiator.Client, want []byte) error {
	ctx, cancel := context.WithTimeout(ctx, opMax)
	defer cancel()
	got := make([]byte, len(want))
	if err := c.ReadAt(ctx, got, snapshotOffset); err != nil {
		return err
	}
	for i := range got {
		if got[i] != want[i] {
			return fmt.Errorf("byte %d is %#x, want %#x", snapshotOffset+i, got[i], want[i])
		}
	}
	return nil
}

// deleted returns the error of a deletion, which an earlier attempt may have completed.
func deleted(_ *api.Result, err error) error {
	if api.HasCode(err, api.CodeNotFound) {
		return nil
	}
	return err
}

// retry repeats an idempotent request until it succeeds. No fault lasts as long as opMax.
func retry(ctx context.Context, what string, request func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, opMax)
	defer cancel()
	for {
		err := request(ctx)
		if err == nil {
			return nil
		}
		if !poll.Sleep(ctx, 200*time.Millisecond) {
			return fmt.Errorf("%s: %w", what, err)
		}
	}
}
