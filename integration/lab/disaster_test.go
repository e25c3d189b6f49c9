package lab

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"regexp"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"clade/aoe/initiator"
	"clade/aoe/initiator/load"
	"clade/cluster/api"
)

// disasterRun is a replicated volume under load.
type disasterRun struct {
	t        *testing.T
	prod, dr *site
	load     *verifyingLoad
	counted  atomic.Uint64 // see count
}

// TestReplicationUnderFaults replicates a volume under a verifying load, through one fault after
// the other. After each, a new recovery point must arrive, be of one moment, and leave the older
// ones intact. Then it fails over and back.
func TestReplicationUnderFaults(t *testing.T) {
	if !*long {
		t.Skip("takes about ten minutes: run it with -lab.long")
	}
	r := &disasterRun{t: t}
	r.prod, r.dr = pairedSites(t, Spec{SizeBytes: 256 * mib, DiskBytes: 2 * gib, VolatileCache: true})
	prod, dr := r.prod, r.dr
	newImage(256*mib).change(prod, 64*mib, 64*mib)
	prod.run("replication start e7.1 --to dr --every 10s --alert 30s --hourly 24")
	prod.run("replication sync e7.1")
	dr.run("volume attach e9.20 --everybody")
	first := dr.awaitLink("a point", func(x *api.Replication) bool { return x.CurrentPoint != "" }).CurrentPoint
	dr.run("snapshot export e9.20@%s --slot 9", first)
	history := dr.contents(9)

	r.load = startLoad(t, prod.host, prod.l, 1, func(c *load.RunConfig) { c.Clients, c.Depth = 1, 1 })
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var counter errgroup.Group
	c := clientOf(t, prod.host, prod.l, 1)
	counter.Go(func() error { return count(ctx, c, &r.counted) })

	r.killEachNode(prod)
	r.killEachNode(dr)
	r.cutLink()
	r.jumpClocks(prod)
	r.jumpClocks(dr)
	r.fillPrimarySite() // first, while the primary has little spare space of its own
	r.fillReplicaSite()

	stop()
	must(t, counter.Wait())
	must(t, c.EndUse(within(t, ample)))
	r.load.stop()
	r.failOverAndBack()
	dr.holds(9, history, "the first recovery point")
}

// replicates checks that a recovery point arrives that has all writes up to now, and is not torn.
func (r *disasterRun) replicates(after string) {
	r.t.Helper()
	r.load.progress(100)
	began, written := time.Now(), r.counted.Load()
	for seen := ""; ; {
		seen = r.dr.awaitLink("a new point after "+after, func(x *api.Replication) bool {
			return x.CurrentPoint != seen && x.CurrentPoint != ""
		}).CurrentPoint
		if out, err := r.dr.command("snapshot export e9.20@%s --slot 8", seen).CombinedOutput(); err != nil {
			r.t.Logf("point %s was replaced meanwhile: %s", seen, out)
		} else if r.exportedMoment() >= written {
			break
		}
		if time.Since(began) > ample {
			r.t.Fatalf("after %s, no point has write %d", after, written)
		}
	}
	r.t.Logf("after %s: replicated in %s", after, time.Since(began).Round(time.Second))
}

// exportedMoment returns the counter's last write in the replica site's slot 8, and unexports it.
func (r *disasterRun) exportedMoment() uint64 {
	data := make([]byte, numberBlocks*4096)
	r.dr.use(8, func(c *initiator.Client) error { return c.ReadAt(within(r.t, ample), data, numbersAt) })
	r.dr.run("snapshot unexport 8")
	return moment(r.t, data)
}

// inTransit makes a transfer long enough to be interrupted, and waits until it is running.
func (r *disasterRun) inTransit() {
	r.dr.run("peer set prod --mbps 4")
	(&image{make([]byte, 128*mib), rand.NewChaCha8([32]byte{byte(r.counted.Load()), 1})}).change(r.prod, 64*mib, 24*mib)
	r.dr.awaitLink("a transfer", func(x *api.Replication) bool { return x.Transfer != nil && x.Transfer.DoneBytes > 0 })
}

func (r *disasterRun) killEachNode(s *site) {
	for i, name := range s.l.Spec.nodeNames() {
		r.inTransit()
		s.node = s.l.Nodes[(i+1)%len(s.l.Nodes)].Name
		must(r.t, s.l.Do([]Fault{FaultPowerLoss, FaultKill}[i%2], name))
		r.dr.run("peer set prod --mbps 0")
		r.replicates(fmt.Sprintf("the death of %s on shelf %d", name, s.l.Spec.Shelf))
		must(r.t, s.l.Do(FaultRestart, name))
		s.awaitHealthy()
	}
}

func (s *site) awaitHealthy() {
	s.t.Helper()
	must(s.t, AwaitLeases(within(s.t, ample), s.l))
	s.await("health", func(st *NodeStatus) bool { return st.Health == "healthy" && allVote(st) })
}

func (r *disasterRun) cutLink() {
	r.inTransit()
	must(r.t, r.dr.l.CutLink())
	lagging := regexp.MustCompile(`(?m)^clade_replication_lag_seconds\{.*\} ([3-9]\d|\d{3,})\b`)
	for _, s := range []*site{r.prod, r.dr} {
		s.awaitProblem("the replication lag of")
		for _, name := range s.l.Spec.nodeNames() {
			s.await("the lag in the metrics of "+name, func(*NodeStatus) bool {
				metrics, err := s.l.Metrics(r.t.Context(), name)
				return err == nil && lagging.Match(metrics)
			})
		}
	}
	r.dr.run("peer set prod --mbps 0")
	must(r.t, r.dr.l.HealLink())
	r.replicates("a cut link")
}

func (r *disasterRun) jumpClocks(s *site) {
	const year = 365 * 24 * time.Hour
	for _, shift := range []time.Duration{year, 0, -year, 0} {
		must(r.t, s.l.JumpClock(AllNodes, shift))
		r.replicates(fmt.Sprintf("a clock shift of %s on shelf %d", shift, s.l.Spec.Shelf))
		r.prod.awaitHealthy()
		r.dr.awaitHealthy()
	}
}

// fill takes all free space with thick volumes, and returns what frees it again.
func (s *site) fill() (free func()) {
	slot := 100
	for size := 2048; size >= 4; {
		if s.command("volume create --slot %d --size %dMiB --no-wait", slot, size).Run() == nil {
			slot++
		} else {
			size /= 2
		}
	}
	return func() {
		for ; slot > 100; slot-- {
			s.run("volume delete %d --yes", slot-1)
		}
	}
}

// fillReplicaSite keeps every point until the replica stalls. It must not delete any of them.
func (r *disasterRun) fillReplicaSite() {
	free, data, kept := r.dr.fill(), newImage(256*mib), map[string]bool{}
	for stalled := false; !stalled; {
		data.change(r.prod, 64*mib, 192*mib)
		x := r.dr.awaitLink("a point or a stall", func(x *api.Replication) bool {
			return !kept[x.CurrentPoint] || x.State == api.ReplicationStalled
		})
		if stalled = x.State == api.ReplicationStalled; !stalled {
			kept[x.CurrentPoint] = true
			r.dr.run("snapshot keep e9.20@%s", x.CurrentPoint)
		}
	}
	r.dr.awaitProblem("replication")
	r.prod.awaitProblem("replication")
	r.load.progress(100)
	free()
	r.replicates("full disks at the replica")
	current := r.dr.awaitLink("a newer point", func(x *api.Replication) bool { return !kept[x.CurrentPoint] })
	r.t.Logf("the replica has %d points", current.Points)
	for name := range kept {
		r.dr.run("snapshot delete e9.20@%s --yes", name)
	}
}

// fillPrimarySite rewrites the volume while its points cannot leave. Hosts must not notice.
func (r *disasterRun) fillPrimarySite() {
	r.prod.run("snapshot schedule e7.1 --when-full delete")
	must(r.t, r.dr.l.CutLink())
	free, data := r.prod.fill(), newImage(256*mib)
	data.change(r.prod, 64*mib, 192*mib)
	r.prod.await("the points to give way", func(st *NodeStatus) bool {
		return st.Volumes[0].Space.Known && st.Volumes[0].Space.Snapshots == 0
	})
	r.prod.awaitProblem("replication")
	must(r.t, r.dr.l.HealLink())
	r.load.progress(100)
	free()
	r.replicates("full disks at the primary")
}

func (r *disasterRun) failOverAndBack() {
	prod, dr := r.prod, r.dr
	prod.run("replication sync e7.1")
	data := &image{prod.contents(1), rand.NewChaCha8([32]byte{2})}
	must(r.t, dr.l.CutLink())
	diverged := &image{bytes.Clone(data.bytes), rand.NewChaCha8([32]byte{3})}
	diverged.change(prod, 100*mib, 8*mib)
	must(r.t, prod.l.Do(FaultPowerLoss, AllNodes))
	r.t.Log(dr.run("replication promote e9.20 --force"))
	dr.holds(20, data.bytes, "after the failover")
	data.change(dr, 104*mib, 8*mib)

	must(r.t, prod.l.Do(FaultRestart, AllNodes))
	must(r.t, dr.l.HealLink())
	prod.awaitProblem("split brain")
	dr.awaitProblem("split brain")
	r.t.Log(prod.run("replication resync e7.1 --force")) // the load has never closed the volume
	data.change(dr, 200*mib, mib)
	dr.run("replication demote e9.20")
	r.t.Log(prod.run("replication promote e7.1"))
	prod.holds(1, data.bytes, "after the failback")
	prod.keepsDiverged(diverged.bytes)
	prod.awaitHealthy()
	dr.awaitHealthy()
}
