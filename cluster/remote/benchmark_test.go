package remote

import (
	"io"
	"testing"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/wire"
	"clade/cluster/snapcopy"
	"clade/raid"
)

// BenchmarkTransfer copies incompressible data by turns through a pipe, as snapshot send and
// receive do, and by replication. The metric is the rate of the second, relative to the first.
func BenchmarkTransfer(b *testing.B) {
	const size = 64 * mib
	prod, dr := newSite(b, "prod", 1), newSite(b, "dr", 1)
	pair(prod, dr, 0)
	vol := prod.create(1, size, true)
	prod.write(1, make([]byte, size), 0, randomBytes(size, 1))
	from, to := prod.any(), dr.any()
	_, err := from.local.control.Ask(prod.ctx(), wire.AdminRequest{Kind: "snapshot", Vol: vol,
		Snapshot: &wire.SnapshotRequest{Op: wire.SnapshotCreate, Name: "s"}})
	check(b, err)
	header, err := from.data.Describe(prod.ctx(), snapcopy.Source{Vol: vol, Name: "s"})
	check(b, err)
	remove := func(vol raid.VolumeID) {
		_, err := to.local.control.Ask(dr.ctx(), wire.AdminRequest{Kind: "delete", Vol: vol})
		check(b, err)
	}
	var piped, replicated time.Duration
	for b.Loop() {
		copied := dr.create(1, size, true)
		dr.awaitHealthy()
		stream, w := io.Pipe()
		began := time.Now()
		go func() { _ = w.CloseWithError(from.data.Send(b.Context(), vol, header, w)) }()
		_, err := to.data.Receive(dr.ctx(), copied, stream)
		check(b, err)
		piped += time.Since(began)
		remove(copied)

		prod.start(vol, "dr")
		dr.awaitState(20, api.ReplicationReceiving)
		began = time.Now()
		replica := dr.awaitLink(20, "a point", func(r *api.Replication) bool { return r.CurrentPoint != "" })
		replicated += time.Since(began)
		check(b, from.Stop(prod.ctx(), volume(vol)))
		remove(replica.ID)
	}
	b.ReportMetric(piped.Seconds()/replicated.Seconds(), "of-pipe")
	b.ReportMetric(float64(b.N)*size/1e6/replicated.Seconds(), "MB/s")
}
