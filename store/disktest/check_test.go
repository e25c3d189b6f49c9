package disktest

import (
	"errors"
	"strings"
	"testing"

	"clade/raid"
	"clade/store"
)

// checkRig is a disk with two volumes. Blocks 5 and 6 of volume 1 are in place.
type checkRig struct {
	*rig
	medium *Device
}

func (r checkRig) rotBlock()           { r.medium.Rot(r.blockOffset(5), 1) }
func (r checkRig) tearPage()           { r.medium.Rot(r.pageOf(0)+4096+512, 1) }
func (r checkRig) groupAt(i int) int64 { return r.areas().Journal.Offset + int64(i)*4096 }

// pinTail writes a record that keeps later groups in the journal, and returns its offset.
func (r checkRig) pinTail() int64 {
	r.want(r.prepare(2, 0, 1), raid.RepAck)
	return r.lastGroup()
}

// rotLongWrite damages a block that is stored outside the journal, in the first free chunk.
func (r checkRig) rotLongWrite(commit bool) {
	r.want(r.prepare(1, 0, 8), raid.RepAck)
	if commit {
		r.commit(1, r.prev[1])
	} else {
		r.rest()
	}
	r.medium.Rot(r.blockOffset(10*whole+1), 1)
}

func (r checkRig) wipe(vol raid.VolumeID) {
	r.want(&raid.ReqWipe{Envelope: raid.Envelope{Vol: vol}, Shards: rigShards}, raid.RepWiped)
	r.prev[vol] = 0
}

const (
	rottenBlock    = "block: checksum"
	damagedJournal = "journal: group"
)

var checkCases = map[string]struct {
	harm func(r checkRig)
	want []string
}{
	"intact":               {func(checkRig) {}, nil},
	"an erased superblock": {func(r checkRig) { r.medium.Erase(0, 4096) }, nil},
	"a corrupt superblock": {
		func(r checkRig) { r.medium.Rot(512, 1) }, []string{"superblock: superblock checksum"}},
	"an unreadable superblock": {func(r checkRig) { r.medium.Latent(0, 1) }, []string{"superblock: read"}},
	"a corrupt page":           {checkRig.tearPage, []string{"page: no intact page"}},
	"a torn page of a region in the journal": {func(r checkRig) {
		r.committed(1, 9, 1)
		r.tearPage()
	}, nil},
	"a corrupt block":     {checkRig.rotBlock, []string{rottenBlock}},
	"an unreadable block": {func(r checkRig) { r.medium.Latent(r.blockOffset(5), 1) }, []string{rottenBlock}},
	"a lost block": {func(r checkRig) {
		fill := fillOf(1, 1, 1, 0, 5, 1)
		fill.Blocks[0].No |= raid.LostBlock
		r.want(fill, raid.RepFilled)
		r.rest()
	}, []string{"block: marked as lost"}},
	"a lost block in the journal": {
		func(r checkRig) { r.group(blockRun{first: 9, count: 1, lost: true}) }, nil},
	"a torn block that the journal has":   {func(r checkRig) { r.committed(1, 5, 1); r.rotBlock() }, nil},
	"a corrupt block of a wiped volume":   {func(r checkRig) { r.wipe(1); r.rotBlock() }, nil},
	"a corrupt block of a deleted volume": {func(r checkRig) { r.all(&raid.ReqDelete{}); r.rotBlock() }, nil},
	"a corrupt block that was written after a wipe": {func(r checkRig) {
		r.pinTail()
		r.wipe(1)
		r.want(refillOf(1, 1, 0), raid.RepFilled)
		r.rest()
		r.rotBlock()
	}, []string{rottenBlock}},
	"a corrupt block of a recreated volume": {func(r checkRig) {
		r.pinTail()
		r.all(&raid.ReqDelete{})
		r.create(1)
		r.want(refillOf(1, 1, 0), raid.RepFilled)
		r.rest()
		r.rotBlock()
	}, []string{rottenBlock}},
	"a corrupt group before another": {func(r checkRig) {
		at := r.pinTail()
		r.committed(1, 9, 1)
		r.medium.Rot(at, 1)
	}, []string{damagedJournal}},
	"an unreadable last group": {func(r checkRig) {
		r.medium.Latent(r.pinTail(), 1)
	}, []string{"journal: 1 pages cannot be read", damagedJournal}},
	"a lost group that the checkpoint needs": {func(r checkRig) {
		at := r.pinTail()
		r.rest()
		r.medium.Erase(at, 64<<10)
	}, []string{damagedJournal, "journal: 1 records that the checkpoint depends on"}},
	"an unreadable free page": {func(r checkRig) {
		r.medium.Latent(r.groupAt(1000), 1)
	}, []string{"journal: 1 pages cannot be read"}},
	"a corrupt long write":                   {func(r checkRig) { r.rotLongWrite(true) }, []string{rottenBlock}},
	"a corrupt long write in the checkpoint": {func(r checkRig) { r.rotLongWrite(false) }, []string{rottenBlock}},
	"a corrupt long write that is wiped":     {func(r checkRig) { r.rotLongWrite(true); r.wipe(1) }, nil},
	"a corrupt long write beside a wipe": {func(r checkRig) {
		r.rotLongWrite(true)
		r.wipe(2)
	}, []string{rottenBlock}},
	"a corrupt long write to a deleted shard": {func(r checkRig) {
		r.rotLongWrite(true)
		r.all(&raid.ReqShards{Shards: []raid.ShardRef{otherExtent}, Gen: 2})
	}, nil},
	"a corrupt long write beside deleted shards": {func(r checkRig) {
		r.rotLongWrite(true)
		r.all(shardsOf())
	}, []string{rottenBlock}},
}

func TestWhatACheckReports(t *testing.T) {
	for name, c := range checkCases {
		t.Run(name, func(t *testing.T) {
			r := checkRig{medium: New(24<<20, 1)}
			r.rig = rigWith(t, r.medium, longFormat)
			r.create(2)
			r.want(shardsOf(otherExtent, otherGeneration), raid.RepShards)
			r.committed(1, 5, 2)
			r.rest()
			c.harm(r)
			var checked uint64
			report, err := store.Check(r.medium, func(done, _ uint64) { checked = done })
			if err != nil || len(report.Damage) != len(c.want) || checked != report.Regions {
				t.Fatalf("%+v, %v, after %d regions; want %q", report, err, checked, c.want)
			}
			for i, damage := range report.Damage {
				if !strings.HasPrefix(damage.Place+": "+damage.Text, c.want[i]) {
					t.Errorf("%+v, want %q", damage, c.want[i])
				}
			}
		})
	}
}

func TestACheckNeedsASuperblock(t *testing.T) {
	report, err := store.Check(memory(), nil)
	if !errors.Is(err, store.ErrNotFormatted) || len(report.Damage) != 1 || report.Damage[0].Place != "superblock" {
		t.Errorf("%+v, %v", report, err)
	}
}
