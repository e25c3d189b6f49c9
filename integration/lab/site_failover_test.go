package lab

import (
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
)

// TestFailoverOfAHundredVolumes logs how long each step of a site's failover and failback takes.
func TestFailoverOfAHundredVolumes(t *testing.T) {
	if !*long {
		t.Skip("measures, with -lab.long")
	}
	const volumes = 100
	prod, dr := pairedSites(t, Spec{SizeBytes: 4 * mib, DiskBytes: 4 * gib})
	timed := func(s *site, command, eachSays string) {
		t.Helper()
		began := time.Now()
		out := s.run("replication %s", command)
		if t.Logf("%s: %.2f s", command, time.Since(began).Seconds()); strings.Count(out, eachSays) != volumes {
			t.Fatalf("not every line says %q:\n%s", eachSays, out)
		}
	}
	dr.run("peer set prod --slots 20-%d", 20+volumes)
	data := newImage(4 * mib)
	data.change(prod, 0, mib)
	prod.run("replication start 1 --to dr --every 1h") // first, so that its replica is in slot 20
	prod.run("replication sync 1")
	var starts errgroup.Group
	starts.SetLimit(10)
	for slot := 2; slot <= volumes; slot++ {
		prod.run("volume create v%d --slot %d --size 4MiB", slot, slot)
		starts.Go(prod.command("replication start %d --to dr --every 1h", slot).Run)
	}
	must(t, starts.Wait())
	timed(prod, "sync --peer dr", "has arrived")

	must(t, prod.l.Do(FaultPowerLoss, AllNodes))
	timed(dr, "promote --peer prod --force --dry-run", "is primary")
	timed(dr, "promote --peer prod --force", "is primary")
	dr.run("volume attach e9.20 --everybody")
	dr.holds(20, data.bytes, "after the failover")
	data.change(dr, mib, mib)

	must(t, prod.l.Do(FaultRestart, AllNodes))
	prod.awaitProblem("split brain")
	timed(prod, "resync --peer dr", "is now a replica")
	timed(dr, "sync --peer prod", "has arrived")
	timed(dr, "demote --peer prod", "is demoted")
	timed(prod, "promote --peer dr", "No writes were lost")
	prod.holds(1, data.bytes, "after the failback")
}
