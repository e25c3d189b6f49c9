package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"
	"uuid"

	"clade/cluster/core/report"
	"clade/cluster/local/config"
	"clade/cluster/local/datadir"
	"clade/cluster/local/guardian"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/store"
	"clade/store/device"
)

// RepairOptions says for which disks to restore the beginning.
type RepairOptions struct {
	Dir    string                 // data directory of their node
	Path   string                 // empty: all disks of the node that need it
	Status *report.Status         // the node's; nil: it does not answer
	Gens   map[raid.DiskID]uint64 // attach generations of the disks in Status
	DryRun bool                   // only find what would be repaired
	Agreed func(*DiskRepair) error
}

// DiskRepair is one disk that was, or can be, repaired.
type DiskRepair struct {
	Path    string      `json:"path"`
	Disk    raid.DiskID `json:"disk,omitempty"`
	UUID    string      `json:"uuid"`
	Covered string      `json:"covered_by,omitempty"` // what overwrote the disk's beginning; empty: zeros
	Volumes []string    `json:"volumes"`              // that have data on the disk
	Whole   bool        `json:"whole"`                // false: its volumes refill it from other disks
}

// Repair restores the beginning of disks that was overwritten. It returns the repaired ones.
func Repair(opt RepairOptions) (done []DiskRepair, err error) {
	paths, held, err := datadir.Disks(opt.Dir)
	if err != nil {
		return nil, err
	}
	if opt.Path != "" {
		paths = []string{opt.Path}
	} else if cfg, err := config.LoadTolerant(opt.Dir); err == nil {
		paths = append(paths, cfg.Disks...)
	}
	if _, err := datadir.LoadIdentity(opt.Dir); err != nil && len(paths) == 0 {
		return nil, refusal.New("name the disk: clade disk repair PATH",
			"%s is not the data directory of a node, so it names no disks", opt.Dir)
	}
	slices.Sort(paths)
	for _, path := range slices.Compact(paths) {
		r, err := repairDisk(&opt, path, held)
		var refused *refusal.Error
		if opt.Path == "" && errors.As(err, &refused) && refused.Next == nothingToRepair {
			continue
		}
		if err != nil {
			return done, err
		}
		done = append(done, r)
	}
	return done, nil
}

// nothingToRepair is the advice for a disk that needs no repair.
const nothingToRepair = "see whether anything is wrong with the disk: clade status"

func repairDisk(opt *RepairOptions, path string, held map[string]store.Identity) (out DiskRepair, err error) {
	dev, err := openSoon(path, time.Now().Add(guardian.LockWait))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return out, refusal.New(nothingToRepair, "disk %s does not exist", path)
	case errors.Is(err, device.ErrLocked):
		return out, refusal.New(nothingToRepair, "disk %s is in use", path)
	case err != nil:
		return out, fmt.Errorf("disk %s: %w", path, err)
	}
	defer func() { err = errors.Join(err, dev.Close()) }()
	left := store.FindRemains(dev)
	if left == nil {
		if x, err := store.ReadIdentity(dev); err == nil {
			return out, refusal.New(nothingToRepair, "disk %s is disk %d, and its beginning is intact", path, x.Disk)
		}
		return out, refusal.New(nothingToRepair, "nothing on %s identifies it as a Clade disk", path)
	}
	plan, err := left.Plan(dev, knownAs(opt, left.UUID, held))
	if errors.Is(err, store.ErrUnknown) {
		return out, refusal.New("run this on the node that used the disk last, "+
			"with --dir if its data directory is not the default one",
			"%s was a Clade disk (UUID %s), but %v", path, uuid.UUID(left.UUID), err)
	}
	if err != nil {
		return out, refusal.New("", "disk %s cannot be repaired: %v", path, err)
	}
	out = DiskRepair{Path: path, Disk: plan.Disk, UUID: uuid.UUID(plan.UUID).String(), Covered: left.Covered, Whole: plan.Whole, Volumes: opt.names(plan)}
	if opt.DryRun {
		return out, nil
	}
	if err = opt.Agreed(&out); err == nil {
		err = plan.Write(dev)
	}
	return out, err
}

// openSoon opens a disk. A node that was just stopped holds the disk's lock for a moment, as does one that misses the disk and looks at it.
func openSoon(path string, until time.Time) (device.Device, error) {
	for {
		dev, err := device.OpenFile(path)
		if !errors.Is(err, device.ErrLocked) || !time.Now().Before(until) {
			return dev, err
		}
		time.Sleep(time.Millisecond)
	}
}

// knownAs returns the identity of the disk with a UUID, as far as the node or its cluster know it.
func knownAs(opt *RepairOptions, u [16]byte, held map[string]store.Identity) store.Identity {
	for _, x := range held {
		if x.UUID == u {
			return x
		}
	}
	id, err := datadir.LoadIdentity(opt.Dir)
	if err != nil || opt.Status == nil {
		return store.Identity{}
	}
	i := slices.IndexFunc(opt.Status.Disks, func(d report.DiskStatus) bool { return d.UUID == uuid.UUID(u).String() })
	if i < 0 {
		return store.Identity{}
	}
	d := opt.Status.Disks[i].ID
	return store.Identity{Cluster: [16]byte(id.Cluster), UUID: u, Disk: d, AttachGen: opt.Gens[d]}
}

// names returns the names of volumes.
func (opt *RepairOptions) names(plan *store.Repair) []string {
	known := map[raid.VolumeID]string{}
	if len(plan.Copies) > 0 {
		if c, err := membership.DecodeBackup(plan.Copies[0]); err == nil {
			for _, v := range c.State.Volumes {
				known[v.Data.ID] = v.Name
			}
		}
	}
	if opt.Status != nil {
		for i := range opt.Status.Volumes {
			known[opt.Status.Volumes[i].ID] = opt.Status.Volumes[i].Name
		}
	}
	out := []string{}
	for _, id := range plan.Volumes {
		out = append(out, cmp.Or(known[id], fmt.Sprintf("number %d", id)))
	}
	return out
}
