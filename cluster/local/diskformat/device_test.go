package diskformat

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"uuid"

	"clade/cluster/local/datadir"
	"clade/cluster/mesh"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/store"
	"clade/store/device"
)

// The header was overwritten by a partitioning tool or with zeros. The data is intact, so --force
// is not enough to format the disk.
func TestADiskWithoutItsHeaderIsProtected(t *testing.T) {
	uuid := membership.UUID{2}
	table := make([]byte, 16<<10)
	copy(table[512:], "EFI PART")
	table[510], table[511] = 0x55, 0xAA
	for name, x := range map[string]struct {
		head []byte // written over the disk's beginning
		use  mesh.DiskUse
		says string
	}{
		"zeroed":      {head: make([]byte, 1<<20), says: "clade disk repair"},
		"needed":      {head: make([]byte, 1<<20), use: mesh.DiskUse{Disk: 3, Volumes: []string{"db"}}, says: "clade disk repair"},
		"partitioned": {head: table, says: "clade disk repair"},
	} {
		path := filepath.Join(t.TempDir(), "disk")
		member(t, path, uuid)
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		if _, err = f.WriteAt(x.head, 0); err != nil {
			t.Fatal(err)
		}
		if err = f.Close(); err != nil {
			t.Fatal(err)
		}
		p, err := Probe(path, membership.UUID{1})
		if err != nil {
			t.Fatal(err)
		}
		if err = p.Judge(x.use, ""); err != nil {
			t.Fatal(err)
		}
		var refused *refusal.Error
		if err = p.Permit(Consent{}); !errors.As(err, &refused) || !strings.Contains(err.Error(), x.says) {
			t.Errorf("%s: without --force: %v", name, err)
		}
		if err = p.Permit(Consent{Force: true}); !errors.As(err, &refused) || len(refused.Destroy) == 0 {
			t.Errorf("%s: with --force: %v", name, err)
		}
		if err = p.close(); err != nil {
			t.Fatal(err)
		}
	}
}

// The disk's UUID confirms its destruction, unless this node's cluster uses its volumes.
func TestADiskCanBeNamedInsteadOfItsVolumes(t *testing.T) {
	p := &Device{Path: "/dev/sdb", Holds: "data", dies: []string{"db", "logs"}, Ident: store.Identity{Cluster: [16]byte{1}, UUID: [16]byte{2}, Disk: 3}}
	named := []string{"02000000-0000-0000-0000-000000000000"}
	if err := p.Permit(Consent{Names: named}); err != nil {
		t.Error(err)
	}
	if err := p.Judge(mesh.DiskUse{Disk: 3, Volumes: []string{"db"}}, ""); err != nil {
		t.Fatal(err)
	}
	if err := p.Permit(Consent{Names: named}); err == nil {
		t.Error("a volume of this cluster would be destroyed, and nobody has named it")
	}
}

// The error does not advise removing the disk, and formatting requires its UUID.
func TestADiskWithTheOnlyCopyIsNotFormattedByForce(t *testing.T) {
	name := "02000000-0000-0000-0000-000000000000"
	for _, x := range []struct {
		use  mesh.DiskUse
		dies []string
		next string
	}{
		{mesh.DiskUse{Keeps: true}, []string{name}, "clade recover"},
		{mesh.DiskUse{Disk: 3, Keeps: true}, nil, "clade disk attach 3 /dev/sdb, then clade disk forget 3"},
		{mesh.DiskUse{Disk: 3, Keeps: true, Volumes: []string{"db"}}, []string{"db", name}, "clade disk replace 3"},
		{mesh.DiskUse{Disk: 4, ForgottenSpare: true}, nil, "clade disk replace 4 /dev/sdb --force"},
		{mesh.DiskUse{Disk: 4, ForgottenSpare: true, Volumes: []string{"db"}}, []string{"db", name}, "this disk alone"},
	} {
		p := &Device{Path: "/dev/sdb", Holds: "disk 3 of this cluster", Ident: store.Identity{Cluster: [16]byte{1}, UUID: [16]byte{2}, Disk: 3}}
		err := p.Judge(x.use, "")
		if err == nil {
			err = p.Permit(Consent{Force: true})
		}
		var refused *refusal.Error
		if !errors.As(err, &refused) || !slices.Equal(refused.Destroy, x.dies) || !strings.Contains(refused.Next, x.next) || !strings.Contains(refused.What, "the only copy") {
			t.Errorf("%+v: %+v", x.use, err)
		}
		if len(x.dies) > 0 && p.Permit(Consent{Names: x.dies}) != nil {
			t.Errorf("%+v: it cannot be destroyed by name", x.use)
		}
	}
}

// member creates a used disk without header mirrors.
func member(t *testing.T, path string, uuid membership.UUID) {
	t.Helper()
	if err := MakeFile(path, 64<<20); err != nil {
		t.Fatal(err)
	}
	dev, err := device.OpenFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err = store.Format(dev, store.Identity{Cluster: [16]byte{1}, UUID: uuid, Disk: 3}, store.FormatOptions{}); err != nil {
		t.Fatal(err)
	}
	d, err := store.Open(dev, store.Config{})
	if err != nil {
		t.Fatal(err)
	}
	shards := []raid.ShardRef{{Gen: 1, Regions: 4}}
	d.Step(0, []raid.DiskRequest{&raid.ReqShards{Envelope: raid.Envelope{Vol: 7, Disk: 3, From: 1}, Shards: shards},
		&raid.ReqFence{Envelope: raid.Envelope{Vol: 7, Disk: 3, From: 1, Epoch: 1}, Shards: shards}})
	for d.SyncWanted() {
		job := d.BeginSync()
		d.EndSync(job, job.Run())
	}
	if err = dev.Close(); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for at := 0; at < len(b); at += 4096 {
		if bytes.HasPrefix(b[at:], []byte("CLADESPR")) {
			clear(b[at : at+4096])
		}
	}
	if err = os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
}

// The device starts with only a partition table. --force is not enough to destroy the volumes
// inside the partition.
func TestADiskInAPartitionIsProtected(t *testing.T) {
	const from, sector = 1 << 20, 512
	id := membership.UUID{2}
	inner := filepath.Join(t.TempDir(), "inner")
	member(t, inner, id)
	disk, err := os.ReadFile(inner)
	if err != nil {
		t.Fatal(err)
	}
	le := binary.LittleEndian
	for name, write := range map[string]func(head []byte){
		"MBR": func(head []byte) {
			le.PutUint32(head[446+8:], from/sector)
			le.PutUint32(head[446+12:], uint32(len(disk)/sector))
		},
		"GPT": func(head []byte) {
			gpt, entry := head[sector:], head[2*sector:]
			copy(gpt, "EFI PART")
			le.PutUint64(gpt[72:], 2)
			le.PutUint32(gpt[80:], 4)
			le.PutUint32(gpt[84:], 128)
			le.PutUint64(entry[32:], from/sector)
			le.PutUint64(entry[40:], uint64(from+len(disk))/sector-1)
		},
	} {
		head := make([]byte, from)
		head[510], head[511] = 0x55, 0xAA
		write(head)
		path := filepath.Join(t.TempDir(), "disk")
		if err := os.WriteFile(path, slices.Concat(head, disk, make([]byte, from)), 0o600); err != nil {
			t.Fatal(err)
		}
		p, err := Probe(path, membership.UUID{1})
		if err != nil {
			t.Fatal(err)
		}
		var refused *refusal.Error
		err = p.Permit(Consent{Force: true})
		if !errors.As(err, &refused) || !strings.Contains(refused.What, "partition 1") || len(refused.Destroy) != 1 {
			t.Errorf("%s: with --force: %v", name, err)
		} else if err = p.Permit(Consent{Force: true, Names: refused.Destroy}); err != nil {
			t.Errorf("%s: named: %v", name, err)
		}
		CloseAll([]*Device{p})
	}
}

// The node may still have the disk open just after clade disk remove.
func TestWipeWaitsForADiskToBeClosed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "disk")
	member(t, path, membership.UUID{1})
	used, err := device.OpenFile(path)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := datadir.WriteJSON(filepath.Join(dir, datadir.DisksFile), []string{path}); err != nil {
		t.Fatal(err)
	}
	if _, err := Wipe(WipeOptions{Dir: dir, Path: path}); err == nil || !strings.Contains(err.Error(), "in use by the node") {
		t.Errorf("a disk in use: %v", err)
	}
	time.AfterFunc(100*time.Millisecond, func() { _ = used.Close() })
	opt := WipeOptions{Dir: t.TempDir(), Path: path, Destroy: []string{uuid.UUID(membership.UUID{1}).String()}, Agreed: func(string) error { return nil }}
	if _, err := Wipe(opt); err != nil {
		t.Error(err)
	}
}

// A node keeps a removed disk open while it erases the keys. A member of the cluster that another
// node of the machine uses is refused without that wait.
func TestWipeWaitsForTheNodeOfARemovedDisk(t *testing.T) {
	t.Parallel()
	dir, path := t.TempDir(), filepath.Join(t.TempDir(), "disk")
	member(t, path, membership.UUID{1})
	node := datadir.Identity{Node: 1, Cluster: membership.UUID{1}}
	if err := datadir.WriteJSON(filepath.Join(dir, datadir.IdentityFile), node); err != nil {
		t.Fatal(err)
	}
	used, err := device.OpenFile(path)
	if err != nil {
		t.Fatal(err)
	}
	opt := WipeOptions{Dir: dir, Path: path, Agreed: func(string) error { return nil }}
	opt.Ask = func(UseRequest) (*Use, error) { return &Use{Disk: 3}, nil }
	if _, err := Wipe(opt); err == nil || !strings.Contains(err.Error(), device.ErrLocked.Error()) {
		t.Errorf("a member in use: %v", err)
	}
	closeSoon := sync.OnceFunc(func() { time.AfterFunc(100*time.Millisecond, func() { _ = used.Close() }) })
	opt.Ask = func(UseRequest) (*Use, error) {
		closeSoon()
		return &Use{}, nil
	}
	if _, err := Wipe(opt); err != nil {
		t.Errorf("a removed disk: %v", err)
	}
}
