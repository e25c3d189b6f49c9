package remote

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"clade/cluster/api"
	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/cluster/snapcopy"
	"clade/raid"
	"clade/raid/blockmap"
)

// rot overwrites every copy of a block of data in a site's disks.
func (s *site) rot(block []byte) {
	s.t.Helper()
	for _, n := range s.nodes {
		f, err := os.OpenFile(filepath.Join(n.dir, "disk"), os.O_RDWR, 0)
		check(s.t, err)
		chunk := make([]byte, 4*mib)
		for at := int64(0); err == nil; at += int64(len(chunk)) {
			_, err = f.ReadAt(chunk, at)
			for i := bytes.Index(chunk, block[:64]); i >= 0; i = bytes.Index(chunk, block[:64]) {
				clear(chunk[i : i+64])
				_, failed := f.WriteAt(chunk[i:i+64], at+int64(i))
				check(s.t, failed)
			}
		}
		check(s.t, f.Close())
	}
}

// lose makes a site with one node and one volume lose a block. The block must have left the journal
// first: damage there either affects the whole disk, or looks like a write that a crash has torn.
func (s *site) lose(block []byte) {
	s.t.Helper()
	vol := s.status().Volumes[0].ID
	restart := func(whileDown func()) {
		s.nodes[0].kill()
		whileDown()
		s.nodes[0].start()
		s.snapshots(vol) // needs the disk, whereas the status may still show the previous epoch
	}
	restart(func() {}) // the new epoch commits all records
	restart(func() {}) // opening the disk writes committed records in place
	restart(func() { s.rot(block) })
}

// loseMap makes the owners answer as if a snapshot's block map were lost. Damage to the disk would
// not do: the journal restores recent blocks of a map.
func (s *site) loseMap(lost replication.ID) {
	s.inject(func(q *wire.SnapshotRequest) error {
		if q.Transfer != nil && (q.Transfer.Stream.ID == lost || q.Transfer.Stream.Base == lost) {
			return refusal.WithCode(refusal.Damaged, blockmap.ErrLost)
		}
		return nil
	})
}

// linkedSites returns two sites, with a volume in slot 1 whose image has arrived in slot 20.
func linkedSites(t *testing.T) (prod, dr *site, vol, replica raid.VolumeID, image []byte) {
	t.Helper()
	prod, dr = newSite(t, "prod", 1), newSite(t, "dr", 1)
	pair(prod, dr, 0)
	vol, image = prod.create(1, 4*mib, false), make([]byte, 4*mib)
	prod.write(1, image, mib, randomBytes(2*mib, 1))
	prod.start(vol, "dr")
	return prod, dr, vol, dr.awaitState(20, api.ReplicationIdle).ID, image
}

func TestAnUnreadablePointIsReplaced(t *testing.T) {
	waitsLong(t)
	prod, dr, vol, _, image := linkedSites(t)
	prod.write(1, image, 0, randomBytes(mib, 2))
	prod.lose(image[8192:])
	expectError(t, prod.any().Sync(prod.ctx(), volume(vol)), "has lost blocks")
	prod.write(1, image, 0, randomBytes(mib, 3))
	check(t, prod.any().Sync(prod.ctx(), volume(vol)))
	dr.expectCurrent(20, image)

	// Without the base's map, the changes since the base are unknown.
	view, err := prod.any().local.view(prod.ctx(), vol)
	check(t, err)
	prod.write(1, image, 0, randomBytes(mib, 4))
	prod.loseMap(view.Base.ID)
	check(t, prod.any().Sync(prod.ctx(), volume(vol)))
	dr.expectCurrent(20, image)
}

func TestADamagedReplicaIsRepaired(t *testing.T) {
	waitsLong(t)
	prod, dr, vol, replica, image := linkedSites(t)
	if size, err := prod.any().Verify(prod.ctx(), vol); err != nil || size != 4*mib {
		t.Fatalf("a thick volume and its thin replica: %d bytes, %v", size, err)
	}
	dr.lose(image[2*mib:])
	_, err := dr.any().local.control.Ask(dr.ctx(), wire.AdminRequest{Kind: "scrub", Vol: replica})
	check(t, err)
	prod.awaitState(1, api.ReplicationNeedsResync)
	dr.awaitState(20, api.ReplicationNeedsResync)
	_, err = prod.any().Verify(prod.ctx(), vol)
	expectError(t, err, "the replica is damaged: it has lost blocks after byte 2097152")

	check(t, prod.any().Demote(prod.ctx(), volume(vol), true))
	expectError(t, dr.promote(replica, api.PromoteOptions{DryRun: true}), "the replica is damaged")
	expectError(t, dr.promote(replica, api.PromoteOptions{}), "the replica is damaged")
	check(t, prod.promote(vol, api.PromoteOptions{}))

	damaged, err := dr.any().local.view(dr.ctx(), replica)
	check(t, err)
	_, err = dr.any().Resync(dr.ctx(), volume(replica), false)
	check(t, err)
	dr.awaitLink(20, "repaired", func(r *api.Replication) bool {
		if strings.Contains(r.Message, "are lost") {
			t.Fatalf("the repair needs the lost blocks: %s", r.Message)
		}
		return !r.Damaged && r.State == api.ReplicationIdle
	})
	for at, id := range map[*site]raid.VolumeID{prod: vol, dr: replica} {
		st, err := at.any().local.latest(at.ctx())
		check(t, err)
		late := verification{s: at.any().Service, st: st, row: st.Replication.Link(id), replica: at == dr}
		late.point.ID = damaged.Current
		expectError(t, late.record(at.ctx(), true), errOutdated.Error())
	}
	_, err = dr.any().Verify(dr.ctx(), replica)
	check(t, err)
	dr.expectCurrent(20, image)
	prod.awaitHealthy()
	dr.awaitHealthy() // although its older points still have the lost block
}

// The replica receives other data than the primary later hashes.
func TestVerifyFindsADifference(t *testing.T) {
	waitsLong(t)
	dr := newSite(t, "dr", 1)
	m := newMock(dr, 100*mib)
	m.offer(1, "db", 1, randomBytes(mib, 1))
	v := dr.awaitState(20, api.ReplicationIdle)
	_, err := dr.any().Verify(dr.ctx(), v.ID)
	expectError(t, err, "a release that cannot verify")

	m.change(func() { m.hashed = &hashed{Digest: snapcopy.Digest{ToBytes: mib, Sum: []byte{1}}} })
	_, err = dr.any().Verify(dr.ctx(), v.ID)
	expectError(t, err, "differs from the primary between bytes 0 and 1048576")
	dr.awaitState(20, api.ReplicationNeedsResync)
}
