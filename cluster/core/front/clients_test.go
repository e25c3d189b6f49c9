package front

import (
	"encoding/binary"
	"slices"
	"testing"

	"clade/aoe"
	"clade/cluster/core/mapped"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/owner"
)

func volumeAt(slot membership.Slot) *membership.Volume {
	return &membership.Volume{Slot: slot, Data: &raid.Volume{}}
}

// A driver that uses both halves of the tag space counts as one initiator, so a single IDENTIFY
// closes its volume.
func TestDriversThatUseAllTags(t *testing.T) {
	var c Clients
	v := &Volume{Volume: mapped.Volume{ID: 1, Conf: volumeAt(1)}}
	r := &aoe.Request{Src: aoe.MAC{2, 1}, Shelf: 7, Slot: 1}
	r.Frame = aoe.AppendATARequest(nil, aoe.Header{Src: r.Src, Shelf: 7, Slot: 1}, aoe.ATA{Sectors: 1, Command: aoe.ATAIdentify})
	for i := range uint32(500) {
		binary.LittleEndian.PutUint32(r.Tag[:], 1000+i)
		c.mayUse(v, r, 0, true, int64(i+1)*ms)
	}
	r.Tag = [4]byte{1}
	c.asked(v, r, second)
	if u := c.slots[1].find(r.Src).use; u.Open() {
		t.Errorf("the host still has the volume open: %+v", u)
	}
}

// The driver discovers the volume on each interface, but sends only one IDENTIFY.
func TestAHostClosesAVolumeByAllItsInterfaces(t *testing.T) {
	var c Clients
	v, s := &Volume{Volume: mapped.Volume{ID: 1, Conf: volumeAt(1)}}, c.slots.at(1)
	macs := []aoe.MAC{{2, 1}, {2, 2}, {2, 3}} // the third is another host
	request := func(mac aoe.MAC, command uint8) *aoe.Request {
		r := &aoe.Request{Src: mac, Shelf: 7, Slot: 1, Command: command}
		r.Frame = aoe.AppendATARequest(nil, aoe.Header{Src: mac, Shelf: 7, Slot: 1}, aoe.ATA{Sectors: 1, Command: aoe.ATAIdentify})
		return r
	}
	for _, m := range macs {
		c.mayUse(v, request(m, aoe.CommandATA), 0, true, second)
	}
	c.asked(v, request(macs[0], aoe.CommandConfig), 2*second)
	c.asked(v, request(macs[1], aoe.CommandConfig), 2*second)
	c.asked(v, request(macs[0], aoe.CommandATA), 2*second+ms)
	var open []bool
	for _, m := range macs {
		open = append(open, s.find(m).use.Open())
	}
	if !slices.Equal(open, []bool{false, false, true}) {
		t.Errorf("open: %v", open)
	}
}

// The tool must request that with aoe.FeatureForDriver.
func TestAToolCanCloseAVolumeForTheDriver(t *testing.T) {
	var c Clients
	v := &Volume{Volume: mapped.Volume{ID: 1, Conf: volumeAt(1)}}
	r := &aoe.Request{Src: aoe.MAC{2, 1}, Shelf: 7, Slot: 1}
	c.mayUse(v, r, 0, true, second)
	r.Tag = [4]byte{0x80}
	for _, feature := range []uint8{0, aoe.FeatureForDriver} {
		r.Frame = aoe.AppendATARequest(nil, aoe.Header{Src: r.Src, Shelf: 7, Slot: 1}, aoe.ATA{Sectors: 1, Command: aoe.ATAIdentify, Feature: feature})
		c.asked(v, r, 2*second)
		if u := c.slots[1].find(r.Src).use; u.Open() != (feature == 0) {
			t.Errorf("after an IDENTIFY with feature %#x: %+v", feature, u)
		}
	}
}

// Clients that have closed the volume are evicted first.
func TestClientsTakeBoundedMemory(t *testing.T) {
	var c Clients
	v, s := &Volume{Volume: mapped.Volume{ID: 1, Conf: volumeAt(1)}}, c.slots.at(1)
	for i := range 10 * clientsMax {
		r := &aoe.Request{Src: aoe.MAC{2, 0, 0, 0, byte(i >> 8), byte(i)}}
		c.mayUse(v, r, 0, false, int64(i+1)*ms)
		if i > 0 {
			s.find(r.Src).use.Driver = false
		}
	}
	if len(s.rows) != clientsMax || s.find(aoe.MAC{2}) == nil {
		t.Errorf("%d clients, the open one is known: %t", len(s.rows), s.find(aoe.MAC{2}) != nil)
	}
}

// The hosts of forgotten volumes are dropped, because the cluster reuses those volume IDs.
func TestARecoveredClusterKnowsItsHosts(t *testing.T) {
	former := KnownClients{Cluster: membership.UUID{1}, Clients: []KnownClient{
		{Slot: 1, MAC: aoe.MAC{2, 1}, Use: wire.ClientUse{Vol: 4, Epoch: 9, Turn: 1, Driver: true}},
		{Slot: 1, MAC: aoe.MAC{2, 2}, Use: wire.ClientUse{Vol: 5, Epoch: 9, Turn: 1, Driver: true}}}}
	for cluster, want := range map[membership.UUID]int{{1}: 2, {2}: 1} {
		var c Clients
		c.Load(&former, 5, cluster)
		if rows := c.slots[1].rows; len(rows) != want || rows[0].use.Vol != raid.VolumeID(4) {
			t.Errorf("cluster %x: %+v", cluster[:1], rows)
		}
	}
}

// With a host on each of 4,096 volumes, no change is lost, a change does not wait for routine
// reports, and these keep their period.
func TestClientReportsOfManyVolumes(t *testing.T) {
	const volumes, beatNs = 4096, 50 * ms
	var vols slotTable[*Volume]
	own := Clients{vols: &vols}
	nowNs := 10 * second
	open := func(slot membership.Slot, host byte) {
		own.mayUse(vols[slot], &aoe.Request{Src: aoe.MAC{2, host}}, 0, true, nowNs)
	}
	reportedSlots := func(ns int64) int {
		seen := map[membership.Slot]bool{}
		for range ns / beatNs {
			nowNs += beatNs
			reports := own.Reports(nowNs)
			if len(reports) > clientsTellMax {
				t.Fatalf("a heartbeat has %d reports", len(reports))
			}
			for _, r := range reports {
				seen[r.Slot] = true
			}
		}
		return len(seen)
	}
	for slot := range membership.Slot(volumes) {
		*vols.at(slot) = &Volume{Volume: mapped.Volume{ID: raid.VolumeID(slot) + 1,
			Conf: volumeAt(slot)}}
		open(slot, 1)
	}
	// The volumes have no owner here, so only the changes are reported.
	if n := reportedSlots(clientTellNs); n != volumes {
		t.Errorf("%d of %d changes were reported", n, volumes)
	}
	for _, v := range vols {
		v.Owner = &owner.Owner{}
	}
	nowNs += clientTellNs
	if n := reportedSlots(clientTellNs); n != volumes {
		t.Errorf("%d of %d clients were reported again in time", n, volumes)
	}
	nowNs += clientTellNs
	for _, slot := range []membership.Slot{0, volumes / 2, volumes - 1} {
		open(slot, 2)
		nowNs += beatNs
		if r := own.Reports(nowNs)[0]; r.Slot != slot || r.MAC != (aoe.MAC{2, 2}) {
			t.Errorf("a host has opened slot %d, but the first report is %+v", slot, r)
		}
	}
}
