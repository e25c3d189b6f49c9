package fence

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/nvme"
	"clade/cluster/core/report"
	"clade/cluster/local/datadir"
	"clade/raid"
)

// A fenced host keeps its cache, and its driver may keep repeating old writes. Only a restart ends
// that. So 'on' records the volumes that this host may have used since its boot. A later 'on' does
// not readmit the host to them, and 'check' tells the watchdog script if the host has lost one.

// records is the directory of these records. It has to be emptied by a restart, as /run is.
type records string

// The suffixes of the files with a record and with a registration.
const recordSuffix, registrationSuffix = ".json", ".registration"

func (dir records) create() error { return os.MkdirAll(string(dir), 0o700) }

func (dir records) write(name string, record any) error {
	if err := dir.create(); err != nil {
		return err
	}
	return datadir.WriteJSON(filepath.Join(string(dir), name), record)
}

// readRecords returns the readable records of one kind, and an error for any others.
func readRecords[T any](dir records, suffix string) (all []T, _ error) {
	entries, err := os.ReadDir(string(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if filepath.Ext(e.Name()) != suffix {
			continue
		}
		var r T
		if failed := datadir.ReadJSON(filepath.Join(string(dir), e.Name()), &r); failed != nil {
			err = errors.Join(err, failed)
		} else {
			all = append(all, r)
		}
	}
	return all, err
}

// lostVolume is the evidence that this host was fenced.
type lostVolume struct{ host, volume string }

func (l lostVolume) Error() string {
	return fmt.Sprintf("host %s was fenced from %s, and has to restart", l.host, l.volume)
}

// deviceChecks may outlive a check, which returns at the first fence. Tests wait for them.
var deviceChecks sync.WaitGroup

// check returns errOff if this host was fenced from a recorded volume. A cluster that does not
// answer is another error, because its outage must not reset all hosts. The records are checked
// concurrently, so that one silent volume hides no fence.
func (dir records) check(ctx context.Context, out, errOut io.Writer) error {
	attachments, err := readRecords[record](dir, recordSuffix)
	registrations, unreadable := readRecords[registration](dir, registrationSuffix)
	err = errors.Join(err, unreadable)
	results := make(chan error, len(attachments)+len(registrations))
	for _, r := range attachments {
		go func() { results <- r.check(ctx) }()
	}
	for _, r := range registrations {
		deviceChecks.Go(func() { results <- r.check() })
	}
	for range cap(results) {
		result := <-results
		if lost, ok := errors.AsType[lostVolume](result); ok {
			if errors.Is(result, nvme.InvalidOpcode) {
				fmt.Fprintf(errOut, olderNodesWarning, lost.volume)
			}
			fmt.Fprintln(out, lost)
			return errOff
		}
		err = errors.Join(err, result)
	}
	return err
}

// record says that this host was attached to volumes, with via=api.
type record struct {
	Cluster Cluster         `json:"cluster"`
	UUID    string          `json:"uuid"` // of the cluster
	Host    string          `json:"host"`
	Volumes []raid.VolumeID `json:"volumes"`
	Applied uint64          `json:"applied"` // a status that is older does not show the attachments yet

	Subsystems map[raid.VolumeID]string `json:"subsystems,omitempty"` // the NQNs of NVMe attachments
}

// add notes an attachment. nqn is empty for AoE.
func (r *record) add(id raid.VolumeID, nqn string, applied uint64) {
	if !slices.Contains(r.Volumes, id) {
		r.Volumes = append(r.Volumes, id)
	}
	if nqn != "" {
		r.Subsystems[id] = nqn
	}
	r.Applied = applied
}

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

func (r *record) check(ctx context.Context) error {
	var ids []string
	for _, id := range r.Volumes {
		ids = append(ids, api.VolumeByID(uint64(id)))
	}
	return r.Cluster.ask(ctx, ids, func(_ context.Context, _ *client.Client, s *report.LocalStatus) error {
		if s.Cluster != r.UUID || s.Applied < r.Applied {
			return nil
		}
		for i := range s.Volumes {
			if v := &s.Volumes[i]; slices.Contains(r.Volumes, v.ID) && r.hasLost(v) {
				return lostVolume{r.Host, v.Address}
			}
		}
		return nil
	})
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

// registration says that this host was registered with a volume, with via=reservation.
type registration struct {
	Host   string `json:"host"`
	Device string `json:"device"`
	NGUID  string `json:"nguid"`
}

func (x *registration) check() error {
	ns, nguid, err := openNamespace(x.Device)
	if err != nil || nguid != x.NGUID {
		return err
	}
	lost := lostVolume{x.Host, x.Device}
	r, err := ns.hosts()
	switch {
	case errors.Is(err, nvme.InvalidOpcode):
		if keys, err := ns.report(); err != nil || !isFenced(&keys, x.Host) {
			return err
		}
		return errors.Join(lost, err)
	case errors.Is(err, nvme.HostDetached) && ns.idle(): // as before a planned switchover
		return nil
	case errors.Is(err, nvme.HostDetached), err == nil && r.Host(r.Self).Fenced:
		return lost
	}
	return err
}
