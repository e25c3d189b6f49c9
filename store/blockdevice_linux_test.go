package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"testing"

	"golang.org/x/sys/unix"

	"clade/integration/need"
	"clade/raid"
	"clade/store/device"
)

// blockDevice returns the path of a block device over a file in a temporary directory.
func blockDevice(t *testing.T, bytes int64) string {
	t.Helper()
	return need.LoopDevice(t, CreateTempFile(t, bytes), "--direct-io=on")
}

func TestBlockDeviceThatIsInUse(t *testing.T) {
	path := blockDevice(t, 1<<20)
	dev := mustOpenFile(t, path)
	if _, err := device.OpenFile(path); !errors.Is(err, device.ErrLocked) {
		t.Errorf("opened twice: %v", err)
	}
	if err := dev.Close(); err != nil {
		t.Error(err)
	}
}

// blockDisk is a disk on a block device, with one volume in an epoch.
type blockDisk struct {
	t   *testing.T
	dev device.Device
	*Disk
	now int64
	seq raid.Seq

	newest map[uint32]raid.Seq // records that have written a block last
}

const blockRegions = 16

func newBlockDisk(t *testing.T) *blockDisk {
	t.Helper()
	u := &blockDisk{t: t, dev: mustOpenFile(t, blockDevice(t, 256<<20)), now: 1, newest: map[uint32]raid.Seq{}}
	MustFormat(t, u.dev, Identity{UUID: [16]byte{2}, Disk: 3}, FormatOptions{JournalBytes: 64 << 20, Force: true})
	u.Disk = MustOpen(t, u.dev, Config{})
	t.Cleanup(func() { _ = u.Close() }) // before the device goes
	u.ask(&raid.ReqShards{Shards: []raid.ShardRef{{Gen: 1, Regions: blockRegions}}})
	u.ask(&raid.ReqFence{})
	u.ask(&raid.ReqStart{Envelope: raid.Envelope{Stream: 1}})
	return u
}

func (u *blockDisk) ask(r raid.DiskRequest) []raid.DiskReply {
	r.Env().Vol, r.Env().Disk, r.Env().From, r.Env().Epoch = 7, 3, 1, 1
	out := u.Step(u.now, []raid.DiskRequest{r})
	return append(out, u.SyncAll()...)
}

// numbered returns a block full of a record's number. It ends with its own checksum, as what initiators write may: all such blocks have the same CRC32C.
func numbered(n raid.Seq) []byte {
	b := bytes.Repeat([]byte{byte(n)}, raid.BlockBytes-4)
	return binary.LittleEndian.AppendUint32(b, raid.ChecksumOf(b))
}

// write overwrites blocks with the number of the record, and commits it.
func (u *blockDisk) write(nos []uint32) {
	u.seq++
	rec := &raid.Record{Epoch: 1, Seq: u.seq, Prev: u.seq - 1, BID: uint64(u.seq), Parts: raid.DiskSet{3}}
	for _, no := range nos {
		rec.Blocks = append(rec.Blocks, raid.Block{Gen: 1, No: no, Data: numbered(u.seq)})
		u.newest[no] = u.seq
	}
	u.ask(&raid.ReqPrepare{Envelope: raid.Envelope{Stream: 1}, Commit: u.seq - 1, Rec: rec})
	u.ask(&raid.ReqCommit{Envelope: raid.Envelope{Stream: 1}, Commit: u.seq})
}

// places returns the job that writes in place what has been committed, nil when all of it is.
func (u *blockDisk) places() *SyncJob {
	for range 3 { // only then is the disk idle
		u.now += 3e7
		if _, job, err := u.BeginBackground(u.now); err != nil {
			u.t.Fatal(err)
		} else if job != nil {
			return job
		}
	}
	return nil
}

// placeAll writes in place all that has been committed.
func (u *blockDisk) placeAll() {
	for job := u.places(); job != nil; job = u.places() {
		u.EndSync(job, job.Run())
	}
}

// read reads everything in long stretches, as a copy does, and counts the blocks that the disk does not give out, and those of which it gives an old one.
func (u *blockDisk) read() (bad, old int) {
	const stretch = 32
	for first := uint32(0); first < blockRegions*raid.BlocksPerRegion; first += stretch {
		for i, b := range u.ask(&raid.ReqRead{Envelope: raid.Envelope{Stream: 1}, S: u.seq, Gen: 1, First: first, Count: stretch})[0].Blocks {
			switch {
			case b == nil:
				bad++
			case b[0] != byte(u.newest[first+uint32(i)]):
				old++
			}
		}
	}
	return bad, old
}

// A block device is not in memory, although its name is in /dev: otherwise code that must not wait for a disk would write to it.
func TestABlockDeviceIsNotInMemory(t *testing.T) {
	dev := mustOpenFile(t, blockDevice(t, 16<<20))
	defer func() { _ = dev.Close() }()
	if device.InMemory(dev) {
		t.Error("it is taken for memory")
	}
}

// No good block of a block device is called bad, and none is an old one, whatever is read beside the places that are being written: Linux then keeps
// what was there before, in pieces that it drops as a whole or not at all.
func TestGoodBlocksOfABlockDeviceAreNotBad(t *testing.T) {
	if testing.Short() {
		t.Skip("takes many seconds")
	}
	u := newBlockDisk(t)
	for r := range uint32(blockRegions) {
		var nos []uint32
		for i := range uint32(raid.BlocksPerRegion) {
			nos = append(nos, r*raid.BlocksPerRegion+i)
		}
		u.write(nos)
	}
	u.placeAll()
	for round := range uint32(60) {
		device.Uncache(u.dev, 0, u.dev.Size()) // memory is short now and then
		var nos []uint32
		for i := range uint32(200) {
			nos = append(nos, (i*19+round)%(blockRegions*raid.BlocksPerRegion))
		}
		u.write(nos)
		job := u.places()
		if job == nil {
			t.Fatal("nothing is written in place")
		}
		ended := make(chan error)
		go func() { ended <- job.Run() }()
		badBeside, oldBeside := u.read()
		u.EndSync(job, <-ended)
		if bad, old := u.read(); bad+old+badBeside+oldBeside > 0 {
			t.Fatalf("round %d: while others are written %d good blocks are called bad, and %d are old ones; after that %d and %d", round, badBeside, oldBeside, bad, old)
		}
	}
}

// What is copied is read once: it does not take the page cache from what is read again and again, as the blocks of other reads may.
func TestACopiedRegionIsNotKept(t *testing.T) {
	u := newBlockDisk(t)
	nos := make([]uint32, raid.BlocksPerRegion)
	for i := range nos {
		nos[i] = uint32(i)
	}
	u.write(nos)
	u.placeAll()
	chunk, _, _ := u.vols.find(7).chunkOf(blockID{gen: 1})
	for _, test := range []struct {
		blocks uint32
		kept   bool
	}{{raid.BlocksPerRegion, false}, {32, true}} {
		device.Uncache(u.dev, 0, u.dev.Size())
		rep := u.ask(&raid.ReqRead{Envelope: raid.Envelope{Stream: 1}, S: u.seq, Gen: 1, Count: test.blocks})[0]
		if len(rep.Blocks) != int(test.blocks) || rep.Blocks[test.blocks-1] == nil || rep.Blocks[0][0] != 1 {
			t.Fatalf("%d blocks: %d were read", test.blocks, len(rep.Blocks))
		}
		if kept := device.ReadCached(u.dev, make([]byte, raid.BlockBytes),
			u.super.dataOffset(chunk)); kept != test.kept {
			t.Errorf("%d blocks: kept: %t", test.blocks, kept)
		}
	}
}

// keeper is a device whose cache has one block as it was before: all 0xA5, as test patterns are.
type keeper struct {
	device.Device
	off int64
}

func (k *keeper) ReadAt(p []byte, off int64) (int, error) {
	n, err := k.Device.ReadAt(p, off)
	if off <= k.off && k.off < off+int64(n) {
		copy(p[k.off-off:], bytes.Repeat([]byte{0xA5}, raid.BlockBytes))
	}
	return n, err
}

func (k *keeper) ReadPast(p []byte, off int64) error { return device.ReadPast(k.Device, p, off) }

// No content that a block has had makes it look like one that the device cannot read.
func TestNoContentIsTakenForABadSector(t *testing.T) {
	u := newBlockDisk(t)
	u.write([]uint32{0})
	u.placeAll()
	chunk, _, _ := u.vols.find(7).chunkOf(blockID{gen: 1})
	u.Disk.dev = &keeper{u.dev, u.super.dataOffset(chunk)}
	b := u.ask(&raid.ReqRead{Envelope: raid.Envelope{Stream: 1}, S: u.seq, Gen: 1, Count: 1})[0].Blocks[0]
	if len(b) == 0 || b[0] != 1 {
		t.Error("a good block is called bad")
	}
}

// Long writes that the kernel executes with their group all arrive. Reads through the page cache find them, also if they ran meanwhile.
func TestWritesThatAreStartedTogether(t *testing.T) {
	const size = 4 << 20
	for name, create := range map[string]func(*testing.T) string{
		"block device": func(t *testing.T) string { return blockDevice(t, size) },
		"file":         func(t *testing.T) string { return CreateTempFile(t, size) },
	} {
		t.Run(name, func(t *testing.T) {
			dev := mustOpenFile(t, create(t))
			defer func() { _ = dev.Close() }()
			if _, err := dev.WriteThrough(device.AlignedBytes(size)[:size], 0); err != nil {
				t.Fatal(err)
			}
			started := 0
			for round := range 40 {
				if startAndRead(t, dev, byte(3*round), round%2 == 1) {
					started++
				}
			}
			if started == 0 {
				need.Missing(t, "native AIO with O_DIRECT, and Linux 6.5")
			}
		})
	}
}

// startAndRead reports whether the kernel has executed three writes by itself. With meanwhile, their places are read before they have ended.
func startAndRead(t *testing.T, d device.Device, fill byte, meanwhile bool) bool {
	t.Helper()
	bell, err := unix.Eventfd(0, unix.EFD_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Close(bell) }()
	var writes []device.Write
	for i, n := range []int{512 << 10, 128 << 10, device.PageBytes} {
		writes = append(writes, device.Write{Off: int64(i) << 20,
			Bytes: append(device.AlignedBytes(n), bytes.Repeat([]byte{fill + byte(i)}, n)...)})
	}
	device.Uncache(d, 0, d.Size())
	err = device.ErrAgain
	if d.(device.SideStarter).StartTogether(writes, bell) {
		if meanwhile {
			_, _ = d.ReadAt(make([]byte, device.PageBytes), writes[1].Off)
			_, _ = d.ReadAt(make([]byte, device.PageBytes), writes[0].Off)
		}
		_, err = d.(device.Starter).EndThrough(true)
	}
	alone := err == nil
	if errors.Is(err, device.ErrAgain) {
		err = device.WriteTogether(d, writes, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	for i, w := range writes {
		got := make([]byte, len(w.Bytes))
		if _, err := d.ReadAt(got, w.Off); err != nil || !bytes.Equal(got, w.Bytes) {
			t.Fatalf("write %d reads as %d, not %d: %v", i, got[0], w.Bytes[0], err)
		}
	}
	return alone
}
