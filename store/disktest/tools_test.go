package disktest

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"testing"

	"clade/raid"
	"clade/store"
	"clade/store/device"
)

func contents(dev *Device, off, n int64) []byte {
	b := make([]byte, n)
	_, _ = dev.ReadAt(b, off)
	return b
}

func overwrite(dev *Device, off int64, b []byte) { _, _ = dev.WriteAt(b, off) }

func TestWhatOccupiesADevice(t *testing.T) {
	const size, md = 8 << 20, "\xfc\x4e\x2b\xa9"
	for name, c := range map[string]struct {
		size, at    int64
		bytes, says string
	}{
		"btrfs":  {size, 65600, "_BHRfS_M", "btrfs"},
		"LUKS":   {size, 0, "LUKS\xba\xbe", "LUKS"},
		"md 1.1": {size, 0, md, "Linux md"},
		"md 1.2": {size, 4096, md, "Linux md"},
		"bcache": {
			size, 4120, "\xc6\x85\x73\xf6\x4e\x1a\x45\xca\x82\x65\xf5\x7f\x48\xba\x6d\x81", "bcache"},
		"a first superblock":            {size, 0, "CLADEDSK", "damaged superblocks"},
		"a second superblock":           {size, 4096, "CLADEDSK", "damaged superblocks"},
		"one byte of an MBR":            {size, 510, "\x55", "unknown data"},
		"its other byte":                {size, 511, "\xaa", "unknown data"},
		"ZFS, big-endian":               {size, size - 4096, "\x00\x00\x00\x00\x00\xba\xb1\x0c", "ZFS"},
		"DDF":                           {size, size - 512, "\xde\x11\xde\x11", "DDF"},
		"data where a journal would be": {32 << 20, 8192 + 2<<20, "neither a group nor a label", ""},
		"a tiny device":                 {4096, 0, "", ""},
		"a MiB":                         {1 << 20, 0, "", ""},
	} {
		dev := New(c.size, 1)
		overwrite(dev, c.at, []byte(c.bytes))
		what, err := store.Occupied(dev)
		if err != nil || !strings.Contains(what, c.says) || (what == "") != (c.says == "") {
			t.Errorf("%s: %q, %v", name, what, err)
		}
	}
}

func TestADeviceThatMayHoldDataIsNotFormatted(t *testing.T) {
	for name, at := range map[string]int64{"its head": 64 << 10, "a label": 4 << 20, "its end": testBytes - 1<<20} {
		dev := memory()
		dev.Latent(at, 1)
		if err := store.Format(dev, ID, smallJournal); !errors.Is(err, ErrLatent) || dev.Ops() > 0 {
			t.Errorf("%s cannot be read: %v, after %d writes", name, err, dev.Ops())
		}
	}
}

func TestTheCapacityOfADevice(t *testing.T) {
	dev, small := memory(), New(12<<20, 1)
	_, unformatted := store.CapacityMiB(dev)
	_, noBackups := store.ReadCopies(dev)
	_, noSurvey := store.ReadSurvey(dev)
	_, noVolumes := store.VolumesOn(dev)
	_, noAreas := store.Areas(dev)
	for i, err := range []error{unformatted, noBackups, noSurvey, noVolumes, noAreas} {
		if !errors.Is(err, store.ErrNotFormatted) {
			t.Errorf("tool %d on a blank device: %v", i, err)
		}
	}
	_, tooSmall := store.CapacityOf(small)
	if !errors.Is(tooSmall, store.ErrTooSmall) || !errors.Is(store.Format(small, ID, smallJournal), store.ErrTooSmall) {
		t.Errorf("a small device: %v", tooSmall)
	}
	planned, err := store.CapacityOf(dev)
	err = errors.Join(err, store.Format(dev, ID, store.FormatOptions{}))
	if got, _ := store.CapacityMiB(dev); err != nil || got != planned || got != 26 {
		t.Errorf("%d MiB, planned %d: %v", got, planned, err)
	}
}

// alias is another name of a device.
type alias struct {
	*Device
	name string
}

func TestOneDeviceUnderTwoNamesIsToldFromACopy(t *testing.T) {
	dev, broken := memory(), memory()
	disk := rigWith(t, dev, store.Config{}).disk
	second, third, copied := alias{dev, "b"}, alias{dev, "c"}, dev.Clone(1)
	overwrite(dev, testBytes/2, []byte("data"))
	broken.Latent(testBytes/2, 1)
	for name, c := range map[string]struct {
		devices []device.Device
		want    [2]int
		err     error
	}{
		"no device":            {nil, [2]int{-1, -1}, nil},
		"a copy":               {[]device.Device{dev, copied}, [2]int{-1, -1}, nil},
		"two names":            {[]device.Device{copied, dev, second}, [2]int{2, 1}, nil},
		"three names":          {[]device.Device{dev, second, third}, [2]int{2, 0}, nil},
		"an unreadable device": {[]device.Device{dev, broken}, [2]int{-1, -1}, ErrLatent},
		"an unwritable device": {[]device.Device{dev, &flakyDevice{copied, 1}, second}, [2]int{-1, -1}, errFlaky},
	} {
		one, other, err := store.Shared(c.devices)
		if [2]int{one, other} != c.want || !errors.Is(err, c.err) || string(contents(dev, testBytes/2, 4)) != "data" {
			t.Errorf("%s: %d and %d, %v; or the data has changed", name, one, other, err)
		}
	}
	for name, other := range map[string]device.Device{"alias": second, "copy": copied, "small": New(4096, 1)} {
		writes := dev.Ops()
		same, err := disk.IsOn(other)
		if err != nil || same != (name == "alias") || (dev.Ops() == writes) != (name == "small") {
			t.Errorf("%s: %t, %v, after %d writes", name, same, err, dev.Ops()-writes)
		}
	}
}

// partition begins after the first MiB of a device, and has 32 MiB.
type partition struct{ device.Device }

func (p partition) Size() int64                                   { return 32 << 20 }
func (p partition) ReadAt(b []byte, off int64) (int, error)       { return p.Device.ReadAt(b, off+1<<20) }
func (p partition) WriteAt(b []byte, off int64) (int, error)      { return p.Device.WriteAt(b, off+1<<20) }
func (p partition) WriteThrough(b []byte, off int64) (int, error) { return p.WriteAt(b, off) }

// gpt returns a partition table whose second entry has the given sectors.
func gpt(sector, entriesAt, entryBytes int, first, last uint64) []byte {
	b, le := make([]byte, 32<<10), binary.LittleEndian
	copy(b[sector:], "EFI PART")
	le.PutUint64(b[sector+72:], uint64(entriesAt))
	le.PutUint32(b[sector+80:], 2)
	le.PutUint32(b[sector+84:], uint32(entryBytes))
	entry := b[min(entriesAt, 2)*sector+entryBytes:]
	le.PutUint64(entry[32:], first)
	le.PutUint64(entry[40:], last)
	return b
}

func mbr(signature string, first, sectors uint32) []byte {
	b := make([]byte, 512)
	binary.LittleEndian.PutUint32(b[470:], first)
	binary.LittleEndian.PutUint32(b[474:], sectors)
	copy(b[510:], signature)
	return b
}

func TestDisksAreFoundInPartitions(t *testing.T) {
	const first, sectors, last = 2048, 65536, 2048 + 65535
	formatted := memory()
	r := newRig(t, partition{formatted})
	empty := formatted.Clone(1)
	r.create(1)
	headless, unreadable := formatted.Clone(1), formatted.Clone(1)
	headless.Erase(1<<20, 8192)
	unreadable.Latent(1<<20, 8192)
	corrupt := formatted.Clone(1)
	corrupt.Rot(1<<20+512, 512)
	corrupt.Rot(1<<20+4096+512, 512)
	unpartitioned := memory()
	newRig(t, unpartitioned)
	valid := gpt(512, 2, 128, first, last)
	for name, c := range map[string]struct {
		dev         *Device
		table       []byte
		found, used bool
	}{
		"GPT":                     {formatted, valid, true, true},
		"GPT with large sectors":  {formatted, gpt(4096, 2, 128, first/8, last/8), true, true},
		"MBR":                     {formatted, mbr("\x55\xaa", first, sectors), true, true},
		"a disk without volumes":  {empty, valid, true, false},
		"erased superblocks":      {headless, valid, true, true},
		"corrupt superblocks":     {corrupt, valid, true, true},
		"unreadable superblocks":  {unreadable, valid, false, false},
		"a blank partition":       {memory(), valid, false, false},
		"the whole device":        {unpartitioned, mbr("\x55\xaa", 0, testBytes/512), false, false},
		"half a signature":        {formatted, mbr("\x55\x00", first, sectors), false, false},
		"its other half":          {formatted, mbr("\x00\xaa", first, sectors), false, false},
		"MBR beyond the end":      {formatted, mbr("\x55\xaa", first, 2*sectors), false, false},
		"GPT that overflows":      {formatted, gpt(512, 2, 128, first, last+1<<55), false, false},
		"GPT that ends too early": {formatted, gpt(512, 2, 128, first+1<<55, last), false, false},
		"entries in the MBR":      {formatted, gpt(512, 0, 128, first, last), false, false},
		"entries far away":        {formatted, gpt(512, 2+1<<55, 128, first, last), false, false},
		"short entries":           {formatted, gpt(512, 2, 64, first, last), false, false},
		"long entries":            {formatted, gpt(512, 2, 8192, first, last), false, false},
	} {
		dev := c.dev.Clone(1)
		overwrite(dev, 0, c.table)
		found := store.FindNested(dev)
		if (len(found) == 1) != c.found ||
			(c.found && (found[0].Identity != ID || found[0].Partition != 2 || found[0].Used != c.used)) {
			t.Errorf("%s: %+v", name, found)
		}
	}
}

// salvageRig is a disk with the default layout, which is the only one that can be salvaged.
type salvageRig struct {
	*rig
	medium *Device
}

// keepMirrors returns a function that undoes later writes of the mirrors.
func (r salvageRig) keepMirrors() (restore func()) {
	areas := r.areas()
	front, back := areas.Pages.Offset+areas.Pages.Bytes, areas.Data.Offset+areas.Data.Bytes
	first, second := contents(r.medium, front, 256<<10), contents(r.medium, back, 256<<10)
	return func() {
		overwrite(r.medium, front, first)
		overwrite(r.medium, back, second)
	}
}

func (r salvageRig) eachMirror(harm func(off, n int64), at int64) {
	areas := r.areas()
	harm(areas.Pages.Offset+areas.Pages.Bytes+at, 1)
	harm(areas.Data.Offset+areas.Data.Bytes+at, 1)
}

func (r salvageRig) eraseMirrors() { r.eachMirror(r.medium.Erase, 0) }

func (r salvageRig) eraseImages() {
	images := r.areas().Image
	r.medium.Erase(images.Offset, 4096)
	r.medium.Erase(images.Offset+images.Bytes/2, 4096)
}

func (r salvageRig) damageJournal() {
	at := r.lastGroup()
	r.committed(1, 9, 1)
	r.medium.Rot(at, 1)
}

var salvageCases = map[string]struct {
	harm  func(r salvageRig)
	known store.Identity
	want  error
}{
	"mirrors":               {func(salvageRig) {}, store.Identity{}, nil},
	"mirrors, and no image": {salvageRig.eraseImages, store.Identity{}, nil},
	"no mirror":             {salvageRig.eraseMirrors, ID, nil},
	"unreadable mirrors":    {func(r salvageRig) { r.eachMirror(r.medium.Latent, 8192) }, ID, nil},
	"corrupt mirrors": {
		func(r salvageRig) { r.eachMirror(r.medium.Rot, 512) }, store.Identity{}, store.ErrUnknown},
	"mirrors of a huge length": {func(r salvageRig) {
		r.eachMirror(func(off, _ int64) { overwrite(r.medium, off, []byte{0xff, 0xff, 0xff, 0xff}) }, 12)
	}, ID, nil},
	"no mirror, no cluster":   {salvageRig.eraseMirrors, store.Identity{UUID: ID.UUID}, store.ErrUnknown},
	"no mirror, another disk": {salvageRig.eraseMirrors, store.Identity{Cluster: ID.Cluster}, store.ErrUnknown},
	"no mirror, no image":     {func(r salvageRig) { r.eraseMirrors(); r.eraseImages() }, ID, store.ErrSuperblock},
	"a damaged journal":       {salvageRig.damageJournal, ID, store.ErrJournal},
	"mirrors from before a downgrade": {func(r salvageRig) {
		defer r.keepMirrors()()
		r.reopen()
		r.committed(1, 9, 1)
		r.reopen()
	}, ID, nil},
	"no mirror, and nothing after the checkpoints": {func(r salvageRig) {
		r.open()
		r.open()
		r.eraseMirrors()
	}, ID, nil},
	"no mirror, and an uncommitted record from an earlier life": {func(r salvageRig) {
		r.all(r.prepare(1, 9, 1))
		r.open()
		r.reopen()
		r.all(r.prepare(1, 10, 1))
		r.eraseMirrors()
	}, ID, nil},
	"no mirror, and only an uncommitted record": {func(r salvageRig) {
		r.all(r.prepare(1, 9, 1))
		r.open()
		r.open()
		r.eraseMirrors()
	}, ID, nil},
	"no mirror, and an unreadable image": {func(r salvageRig) {
		r.eraseMirrors()
		r.medium.Latent(r.areas().Image.Offset, 1)
	}, ID, nil},
}

func TestWhatCanBeSalvagedWithoutSuperblocks(t *testing.T) {
	for name, c := range salvageCases {
		t.Run(name, func(t *testing.T) {
			r := salvageRig{medium: New(16<<20, 1)}
			r.rig = rigWith(t, r.medium, store.Config{})
			r.committed(1, 5, 1)
			r.rest()
			r.committed(1, 6, 1)
			c.harm(r)
			if store.FindRemains(r.medium) != nil {
				t.Fatal("a disk with superblocks is to be salvaged")
			}
			r.medium.Erase(0, 8192)
			remains := store.FindRemains(r.medium)
			repair, err := remains.Plan(r.medium, c.known)
			holdings, unknown := remains.Holdings(r.medium)
			if remains.Disk != 0 { // otherwise only the cluster knows which disk it is
				err = unknown
			}
			if (holdings == nil) != (unknown != nil) {
				t.Errorf("it holds %v: %v", holdings, unknown)
			}
			if !errors.Is(err, c.want) || remains.UUID != ID.UUID {
				t.Fatalf("%+v: %v, want %v", remains.Identity, err, c.want)
			}
			if c.want != nil {
				return
			}
			if err := repair.Write(r.medium); err != nil || !repair.Whole || repair.Identity != ID {
				t.Fatalf("%+v: %v", repair, err)
			}
			if len(r.medium.pending) > 0 {
				t.Error("the repair is not durable")
			}
			r.reopen()
			r.expect(1, 2, 5, 1)
			r.expect(1, 2, 6, 2)
		})
	}
}

func TestAWipeLeavesNothingToSalvage(t *testing.T) {
	for name, journalBytes := range map[string]int64{"another layout": 9 << 20, "no superblocks": 0} {
		dev := New(32<<20, 1)
		if err := store.Format(dev, ID, store.FormatOptions{JournalBytes: journalBytes}); err != nil {
			t.Fatal(err)
		}
		r := &rig{t: t, dev: dev}
		r.open()
		r.all(shardsOf())
		if journalBytes == 0 {
			dev.Erase(0, 1<<20)
			if remains := store.FindRemains(dev); remains.Damage() != "overwritten" {
				t.Errorf("the disk is %s", remains.Damage())
			}
			overwrite(dev, 0, gpt(512, 2, 128, 1, 2))
			if remains := store.FindRemains(dev); remains.Damage() != "overwritten by a partition table" {
				t.Errorf("the disk is %s", remains.Damage())
			}
		}
		if err := store.Wipe(dev); err != nil || bytes.Contains(contents(dev, 0, 32<<20), []byte("CLADESPR")) {
			t.Errorf("%s: a mirror is left: %v", name, err)
		}
	}
}

func TestAWipeReachesAJournalFarFromTheHead(t *testing.T) {
	r := &rig{t: t, dev: New(256<<30, 1)}
	if err := store.Format(r.dev, ID, store.FormatOptions{}); err != nil {
		t.Fatal(err)
	}
	overwrite(r.dev.(*Device), r.areas().Journal.Offset, append([]byte("CLGR...."), ID.UUID[:]...))
	if err := store.Wipe(r.dev); err != nil || store.FindRemains(r.dev) != nil {
		t.Errorf("the disk can be salvaged: %v", err)
	}
}

func TestOnlyWhatIsNotBlankIsCleared(t *testing.T) {
	blank, unreadable := memory(), memory()
	unreadable.Latent(3<<20, 1)
	if err := errors.Join(store.Wipe(blank), store.Wipe(unreadable)); err != nil || unreadable.Ops() != blank.Ops()+1 {
		t.Errorf("%d writes to a blank device, %d with a bad sector: %v", blank.Ops(), unreadable.Ops(), err)
	}
	r := newRig(t, blank)
	overwrite(blank, testBytes-512, []byte("no table"))
	if r.open(); string(contents(blank, testBytes-512, 8)) != "no table" {
		t.Error("opening the disk has cleared its last sector")
	}
}

// Writes to a part of a file that was never written are slower, and cannot be started.
func TestFormatPrewritesTheJournal(t *testing.T) {
	plain, prewriting := memory(), &flakyDevice{memory(), 1 << 30}
	err := errors.Join(store.Format(plain, ID, smallJournal), store.Format(prewriting, ID, smallJournal))
	if err != nil || prewriting.Ops() != plain.Ops()+1 {
		t.Errorf("%d operations, and %d without: %v", prewriting.Ops(), plain.Ops(), err)
	}
}

func TestFinishingAFormatDoesNotSearchTheJournal(t *testing.T) {
	var reads [2]int
	for i, finish := range []func(device.Device, store.Identity) error{store.FinishFormat, store.SetIdentity} {
		dev := &watchedDevice{Device: memory()}
		if err := errors.Join(store.Format(dev, ID, smallJournal), finish(dev, ID)); err != nil {
			t.Fatal(err)
		}
		reads[i] = dev.blocking
	}
	if reads[0] >= reads[1] {
		t.Errorf("%d reads, and %d with a search", reads[0], reads[1])
	}
}

func TestASurveyTellsWhatTheJournalKnows(t *testing.T) {
	list := &raid.InSyncList{Epoch: 1, No: 2, In: raid.NewDiskSet(diskID)}
	for name, c := range map[string]struct {
		then    func(r salvageRig)
		lastSeq raid.Seq
		damaged bool
	}{
		"a checkpoint":          {func(salvageRig) {}, 1, false},
		"a record":              {func(r salvageRig) { r.all(r.prepare(1, 6, 1)) }, 2, false},
		"a checkpointed record": {func(r salvageRig) { r.all(r.prepare(1, 6, 1)); r.rest() }, 2, false},
		"a lost fence":          {func(r salvageRig) { r.takeover(1, 2, endedAt(1), 1) }, 1, true},
		"a damaged journal":     {func(r salvageRig) { r.all(r.prepare(1, 6, 1)); r.damageJournal() }, 1, true},
		"an unreadable journal": {
			func(r salvageRig) { r.committed(1, 6, 1); r.medium.Latent(r.lastGroup(), 1) }, 2, true},
		"lost checkpoints": {func(r salvageRig) {
			head := contents(r.medium, 0, r.areas().Journal.Offset)
			for range 3 {
				r.committed(1, 6, 1)
				r.rest()
			}
			overwrite(r.medium, 0, head)
		}, 4, true},
		"a lost record": {func(r salvageRig) {
			r.all(r.prepare(1, 6, 1))
			at := r.lastGroup()
			r.rest()
			r.medium.Erase(at, 64<<10)
		}, 1, true},
	} {
		r := salvageRig{medium: New(16<<20, 1)}
		r.rig = rigWith(t, r.medium, store.Config{})
		r.committed(1, 5, 1)
		r.rest()
		r.want(&raid.ReqInSyncList{InSyncList: list}, raid.RepFilled)
		c.then(r)
		survey, err := store.ReadSurvey(r.medium)
		if err != nil {
			t.Fatal(err)
		}
		v := survey.Volumes[0]
		if v.LastSeq != c.lastSeq || v.Damaged != c.damaged || v.InSyncList.Compare(list) != 0 ||
			!slices.Equal(v.Shards, rigShards) {
			t.Errorf("%s: %+v", name, v)
		}
		if !store.IsDisk(contents(r.medium, 0, 8192)) || store.IsDisk(contents(r.medium, 8192, 8192)) {
			t.Error("the head of a disk is not told from other data")
		}
	}
}
