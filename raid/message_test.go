package raid

import "testing"

func TestADiskRemembersTheNewestAcknowledgementOfEachPeer(t *testing.T) {
	for name, c := range map[string]struct {
		more    PeerAck
		want    Seq
		changed bool
	}{
		"another disk": {PeerAck{3, 4}, 4, true},
		"a newer one":  {PeerAck{2, 9}, 9, true},
		"a late one":   {PeerAck{2, 6}, 7, false},
	} {
		merged, changed := MergeAcks([]PeerAck{{1, 5}, {2, 7}}, []PeerAck{c.more})
		report := Report{PeerAcks: merged}
		expect(t, name, report.AckOf(c.more.Disk), c.want)
		expect(t, name+": changed", changed, c.changed)
		expect(t, name+": an unknown disk", report.AckOf(9), 0)
	}
}

func TestMalformedRunsOfBadBlocksAreIgnored(t *testing.T) {
	toRegionEnd := BadRun{Extent: 1, Gen: 2, First: 2*BlocksPerRegion - 3, Count: 3}
	acrossRegions, empty := BadRun{First: BlocksPerRegion - 3, Count: 4}, BadRun{First: 5}
	var reply DiskReply
	for _, run := range []BadRun{acrossRegions, toRegionEnd, empty} {
		reply.AddBadRun(run)
	}
	expect(t, "runs", reply.BadRuns(), []BadRun{toRegionEnd})
}

// Computing the checksum again would make a block that was corrupted in memory look intact.
func TestABlockKeepsTheChecksumOfItsSender(t *testing.T) {
	b := Block{Data: []byte("data")}
	sent := b.Checksum()
	b.Sum, b.Data = sent, []byte("dada")
	expect(t, "checksum", b.Checksum(), sent)
}

func TestARequestForRegionsWithoutAListWantsAll(t *testing.T) {
	some := ReqRegions{Only: []uint32{2, 5}}
	expect(t, "a listed region", some.Wants(5), true)
	expect(t, "another region", some.Wants(3), false)
	expect(t, "without a list", new(ReqRegions).Wants(3), true)
}

func TestWhichActivityReportsAFailingDisk(t *testing.T) {
	for name, c := range map[string]struct {
		disk    DiskHealth
		failing bool
	}{
		"on probation":        {DiskHealth{Probation: true}, false},
		"hung":                {DiskHealth{Verdict: DiskHung}, true},
		"after a long period": {DiskHealth{Persistent: true}, true},
	} {
		expect(t, name, (&Activity{Disks: []DiskHealth{{}, c.disk}}).ReportsFailingDisk(), c.failing)
	}
	expect(t, "no report", (*Activity)(nil).ReportsFailingDisk(), false)
}
