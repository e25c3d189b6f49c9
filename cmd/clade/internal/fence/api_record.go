package fence

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/core/volref"
	"clade/cluster/host/fabrics"
	"clade/raid"
)

// record says that this host was attached to volumes, with via=api.
type record struct {
	Cluster Cluster         `json:"cluster"`
	UUID    string          `json:"uuid"` // of the cluster
	Host    string          `json:"host"`
	Volumes []raid.VolumeID `json:"volumes"`
	Applied uint64          `json:"applied"` // a status that is older does not show the attachments yet

	Subsystems map[raid.VolumeID]string `json:"subsystems,omitempty"` // the NQNs of NVMe attachments

	// Listed has the entries of the option volumes that have stood for each volume. A name can
	// pass to another volume, while the hosts continue to use this one. Older releases omit it.
	Listed  map[raid.VolumeID][]string `json:"listed,omitempty"`
	Retired bool                       `json:"retired,omitempty"` // see loss
}

// add notes an attachment. nqn is empty for AoE.
func (r *record) add(v listedVolume, nqn string, applied uint64) {
	if !slices.Contains(r.Volumes, v.ID) {
		r.Volumes = append(r.Volumes, v.ID)
	}
	if nqn != "" {
		r.Subsystems[v.ID] = nqn
	}
	r.list(v.ID, v.entry)
	r.Applied = applied
}

func (r *record) list(id raid.VolumeID, entries ...string) {
	r.Listed[id] = slices.Compact(slices.Sorted(slices.Values(slices.Concat(r.Listed[id], entries))))
}

func (r *record) has(id raid.VolumeID) bool { return slices.Contains(r.Volumes, id) }

func (r *record) fileName() string {
	sum := sha256.Sum256(fmt.Append(nil, r.UUID, r.Host, r.Volumes))
	return fmt.Sprintf("%x%s", sum[:8], recordSuffix)
}

// keep writes a record, in place of an earlier one about the same volumes.
func (dir records) keep(r record) (err error) {
	for _, path := range []*string{&r.Cluster.Dir, &r.Cluster.TokenFile} { // the watchdog runs in another directory
		if *path != "" {
			if *path, err = filepath.Abs(*path); err != nil {
				return err
			}
		}
	}
	if err := dir.write(r.fileName(), r); err != nil {
		return fmt.Errorf("host %s is attached, but the watchdog would not notice its fencing: %w", r.Host, err)
	}
	return nil
}

// continues reports whether r comes from the same fence device as an earlier record. A host may
// have several devices, each with volumes of its own.
func (r *record) continues(earlier *record, entries []string) bool {
	listed := func(entry string) bool { return slices.Contains(entries, entry) }
	shared := func(id raid.VolumeID) bool { return r.has(id) || slices.ContainsFunc(earlier.Listed[id], listed) }
	return r.UUID == earlier.UUID && r.Host == earlier.Host && slices.ContainsFunc(earlier.Volumes, shared)
}

// supersede keeps the record of a successful 'on'. Of the earlier records that it continues, only
// the volumes that are no longer listed remain, as retired.
func (dir records) supersede(kept []record, r record, entries []string) error {
	kept = slices.DeleteFunc(slices.Clone(kept), func(earlier record) bool { return !r.continues(&earlier, entries) })
	for _, earlier := range kept {
		for _, id := range r.Volumes {
			r.list(id, earlier.Listed[id]...)
		}
	}
	if err := dir.keep(r); err != nil {
		return err
	}
	written := map[string]bool{r.fileName(): true}
	for _, rest := range kept {
		rest.Volumes, rest.Retired = slices.DeleteFunc(slices.Clone(rest.Volumes), r.has), true
		if len(rest.Volumes) == 0 {
			continue
		}
		if err := dir.keep(rest); err != nil {
			return err
		}
		written[rest.fileName()] = true
	}
	for _, earlier := range kept {
		if written[earlier.fileName()] {
			continue
		}
		if err := os.RemoveAll(filepath.Join(string(dir), earlier.fileName())); err != nil {
			return err
		}
	}
	return nil
}

func (r *record) lookups() (ids []string) {
	for _, id := range r.Volumes {
		ids = append(ids, api.VolumeByID(uint64(id)))
	}
	return ids
}

// losses has to infer what was a fence, because with via=api that is a detach too. A fence takes
// all listed volumes, and leaves its sender attached.
func (r *record) losses(ctx context.Context) (all []loss, _ error) {
	err := r.Cluster.ask(ctx, r.lookups(), func(_ context.Context, _ *client.Client, s *report.LocalStatus) error {
		if s.Cluster != r.UUID || s.Applied < r.Applied {
			return nil
		}
		var lost []*report.VolumeStatus
		fenced := !r.Retired
		for i := range s.Volumes {
			switch v := &s.Volumes[i]; {
			case !r.has(v.ID):
			case r.hasLost(v):
				lost = append(lost, v)
			default:
				fenced = false
			}
		}
		for _, v := range lost {
			all = append(all, loss{host: r.Host, volume: v.Address, fenced: fenced && len(v.Attached) > 0,
				retired: r.Retired, use: func() deviceUse { return useOf(r.devices(v)...) }})
		}
		return nil
	})
	return all, err
}

// devices returns the paths at which this host may have a volume.
func (r *record) devices(v *report.VolumeStatus) []string {
	if nqn := r.Subsystems[v.ID]; nqn != "" {
		if s := fabrics.Find(nqn); s != nil {
			return []string{s.Device}
		}
		return []string{"/dev/clade/" + v.Name} // a mount outlives the connections
	}
	return aoeDevices(v)
}

func aoeDevices(v *report.VolumeStatus) []string {
	return []string{volref.Etherd + v.Address, "/dev/clade/" + v.Address}
}

// hasLost also counts an NVMe host that was attached again from elsewhere: its device stays dead.
func (r *record) hasLost(v *report.VolumeStatus) bool {
	if nqn := r.Subsystems[v.ID]; nqn != "" {
		now := v.NVMeOf(r.Host)
		return now == nil || attachmentOf(now.NQN) != attachmentOf(nqn)
	}
	return !admits(v, r.Host)
}

// attachmentOf returns the field of a target.NQN that only a detach changes. Other fields change
// with a demotion, a rollback or a recovery, which are no fences.
func attachmentOf(nqn string) string {
	fields := strings.Split(nqn, ":")
	return fields[max(0, len(fields)-2)]
}
