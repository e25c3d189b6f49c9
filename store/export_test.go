package store

import (
	"path/filepath"
	"testing"

	"clade/raid"
	"clade/store/device"
)

// StateRoom returns how many volumes without shards, or shards of 256 volumes, a checkpoint of a disk has room for.
func StateRoom(dev device.Device) (volumes, shards uint64, err error) {
	all, err := readSupers(dev)
	if err != nil {
		return 0, 0, err
	}
	n := all[0].imageBytes - all[0].journalBytes/pageBytes*recordStateBytes - imageHeaderBytes
	return n / volumeStateBytes, (n - 256*volumeStateBytes) / shardStateBytes, nil
}

// JournalHead returns where the next group begins.
func (d *Disk) JournalHead() int64 { return d.jrn.head.off }

// PinnedMaxOf returns the most that all quotas of a journal of size bytes may be in sum.
func PinnedMaxOf(size int64) int64 { return (&journal{size: size}).pinnedBytesMax() }

// On returns the job as it would be done on another device: a copy of the disk's, for a power cut in the midst of it.
func (j *SyncJob) On(dev device.Device) *SyncJob {
	return &SyncJob{dev: dev, g: j.g, bytes: j.bytes, off: j.off}
}

// ActiveVolumes returns how many volumes the work for a group visits.
func (d *Disk) ActiveVolumes() int { return len(d.vols.active) }

// QuotaReserved returns the largest quota that the journal's reservations cover for a volume.
func (d *Disk) QuotaReserved(id raid.VolumeID) uint64 {
	return d.jrn.baseQuota(0) + d.vols.find(id).quota.extra
}

// SyncAll runs sync jobs until the disk wants no more, and returns the replies that they release.
func (d *Disk) SyncAll() (out []raid.DiskReply) {
	for d.SyncWanted() {
		j := d.BeginSync()
		out = append(out, d.EndSync(j, j.Run())...)
	}
	return out
}

func MustFormat(t testing.TB, dev device.Device, id Identity, opt FormatOptions) {
	t.Helper()
	if err := Format(dev, id, opt); err != nil {
		t.Fatal(err)
	}
}

func MustOpen(t testing.TB, dev device.Device, cfg Config) *Disk {
	t.Helper()
	d, err := Open(dev, cfg)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func MustAreas(t testing.TB, dev device.Device) DiskAreas {
	t.Helper()
	areas, err := Areas(dev)
	if err != nil {
		t.Fatal(err)
	}
	return areas
}

// CreateTempFile creates a file for a disk and returns its path.
func CreateTempFile(t testing.TB, sizeBytes int64) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "disk")
	if err := device.CreateFile(path, sizeBytes); err != nil {
		t.Fatal(err)
	}
	return path
}

// OpenTempFile returns a new file that stays open until the test ends.
func OpenTempFile(t testing.TB, sizeBytes int64) device.Device {
	t.Helper()
	dev := mustOpenFile(t, CreateTempFile(t, sizeBytes))
	t.Cleanup(func() { _ = dev.Close() })
	return dev
}

func mustOpenFile(t testing.TB, path string) device.Device {
	t.Helper()
	dev, err := device.OpenFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return dev
}
