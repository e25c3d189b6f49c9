package lab

import (
	"math/rand/v2"
	"testing"
	"time"

	"clade/aoe/initiator"
	"clade/cluster/api"
)

const replicatedBytes = 512 * mib

// replicationBench is a volume full of incompressible data, and its replica.
type replicationBench struct {
	prod, dr *site
	data     *image
}

func timed(do func()) time.Duration {
	began := time.Now()
	do()
	return time.Since(began)
}

// BenchmarkReplication measures replication between two labs. Each metric's name ends in its goal.
//
//	go test ./integration/lab -run - -bench Replication -benchtime 1x
func BenchmarkReplication(b *testing.B) {
	r := &replicationBench{data: newImage(replicatedBytes)}
	r.prod, r.dr = pairedSites(b, Spec{SizeBytes: replicatedBytes, DiskBytes: 8 * gib})
	r.data.change(r.prod, 0, replicatedBytes)
	r.prod.run("replication start e7.1 --to dr --every 24h")
	r.prod.run("replication sync e7.1")
	r.dr.run("volume attach e9.20 --everybody")
	run := func(name string, measure func(*testing.B)) {
		b.Run(name, func(sub *testing.B) {
			for sub.Loop() {
				measure(sub)
			}
			sub.ReportMetric(0, "ns/op")
		})
	}
	run("transfer", r.transfer)
	run("host-writes", r.hostWrites)
	run("resume", r.resume)
	run("lag", r.lag)
	must(b, r.dr.l.DelayLink(50*time.Millisecond))
	run("lag-with-50ms-delay", r.lag)
	must(b, r.dr.l.HealLink())
	run("failover", r.failover)
}

// transfer sends the same changes by replication and by send | receive.
func (r *replicationBench) transfer(b *testing.B) {
	r.data.change(r.prod, 0, replicatedBytes)
	replicated := timed(func() { r.prod.run("replication sync e7.1") })
	r.prod.run("snapshot create e7.1 piped")
	piped := timed(func() {
		send, receive := r.prod.command("snapshot send e7.1@piped"), r.dr.command("snapshot receive e9.2")
		var err error
		receive.Stdin, err = send.StdoutPipe()
		must(b, err)
		must(b, send.Start())
		must(b, receive.Run())
		must(b, send.Wait())
	})
	r.prod.run("snapshot delete e7.1@piped --yes")
	r.dr.run("volume delete e9.2 --yes")
	b.ReportMetric(replicatedBytes/1e6/replicated.Seconds(), "MB/s")
	b.ReportMetric(piped.Seconds()/replicated.Seconds(), "of-send|receive(>0.8)")
}

// hostWrites overwrites the replicated volume after a new point, and a plain volume, by turns.
func (r *replicationBench) hostWrites(b *testing.B) {
	r.prod.run("volume create --slot 2 --size 512MiB")
	fill := func(slot uint8) (took time.Duration) {
		r.prod.use(slot, func(c *initiator.Client) (err error) {
			must(b, c.ReadAt(b.Context(), make([]byte, 512), 0)) // discovery is not measured
			took = timed(func() { err = c.WriteAt(b.Context(), r.data.bytes, 0) })
			return err
		})
		return took
	}
	fill(2)
	var plain, replicated time.Duration
	for range 3 {
		r.prod.run("replication sync e7.1")
		plain, replicated = plain+fill(2), replicated+fill(1)
	}
	r.prod.run("volume delete e7.2 --yes")
	b.ReportMetric(plain.Seconds()/replicated.Seconds(), "of-a-plain-volume(>0.5)")
}

// resume kills the leader of the receiving cluster in the middle of a transfer.
func (r *replicationBench) resume(b *testing.B) {
	r.data.change(r.prod, 0, replicatedBytes)
	r.dr.run("peer set prod --mbps 40")
	before, sync := r.dr.linkBytes(), r.prod.command("replication sync e7.1")
	must(b, sync.Start())
	leader := r.dr.await("half a transfer", func(*NodeStatus) bool {
		return r.dr.linkBytes()-before > replicatedBytes/2
	}).LeaderName
	took := timed(func() {
		must(b, r.dr.l.Do(FaultPowerLoss, leader))
		atDeath := r.dr.linkBytes()
		r.dr.await("the transfer to resume", func(*NodeStatus) bool { return r.dr.linkBytes()-atDeath > 4*mib })
	})
	must(b, sync.Wait())
	b.ReportMetric(took.Seconds(), "s-to-resume(<15)")
	b.ReportMetric((float64(r.dr.linkBytes()-before)-replicatedBytes)/mib, "MiB-repeated(<64)")
	must(b, r.dr.l.Do(FaultRestart, leader))
	r.dr.awaitHealthy()
	r.dr.run("peer set prod --mbps 0")
}

// lag writes 1 MB/s in random 4 KiB blocks for a minute, with a point every 10 s.
func (r *replicationBench) lag(b *testing.B) {
	const block, blocksPerTick, tick = 4096, 25, 100 * time.Millisecond
	r.prod.run("replication set e7.1 --every 10s")
	r.prod.run("replication sync e7.1")
	r.dr.awaitLink("a fresh point", func(x *api.Replication) bool { return x.LagSeconds < 5 })
	worst := map[*site]float64{}
	r.prod.use(1, func(c *initiator.Client) error {
		for end, ticks := time.Now().Add(time.Minute), time.Tick(tick); time.Now().Before(end); <-ticks {
			for range blocksPerTick {
				at := rand.IntN(replicatedBytes/block) * block
				_, _ = r.data.random.Read(r.data.bytes[at:][:block])
				must(b, c.WriteAt(b.Context(), r.data.bytes[at:][:block], int64(at)))
			}
			for _, s := range []*site{r.prod, r.dr} {
				st, err := s.l.AskNode(b.Context(), s.node)
				must(b, err)
				worst[s] = max(worst[s], s.linkIn(st).LagSeconds)
			}
		}
		return nil
	})
	r.prod.run("replication set e7.1 --every 24h")
	b.ReportMetric(worst[r.dr], "s-worst-on-replica(<15)")
	b.ReportMetric(worst[r.prod], "s-worst-on-primary")
}

// failover promotes the replica by force, and fails back.
func (r *replicationBench) failover(b *testing.B) {
	const changed = 64 * mib
	r.prod.run("replication sync e7.1")
	forced := timed(func() { r.dr.run("replication promote e9.20 --force") })
	r.data.change(r.dr, 100*mib, changed)
	r.prod.awaitProblem("split brain")
	before := r.dr.linkBytes()
	r.prod.run("replication resync e7.1")
	r.dr.run("replication sync e9.20")
	sent := r.dr.linkBytes() - before
	switchover := timed(func() {
		r.dr.run("replication demote e9.20")
		r.prod.run("replication promote e7.1")
	})
	r.prod.holds(1, r.data.bytes, "after the failback")
	b.ReportMetric(forced.Seconds(), "s-forced-promotion(<2)")
	b.ReportMetric(switchover.Seconds(), "s-switchover(<10)")
	b.ReportMetric(float64(sent)/changed, "failback-bytes-per-changed(<1.1)")
}
