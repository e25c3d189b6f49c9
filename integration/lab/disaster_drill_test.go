package lab

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
)

// A siteDrill is a pair of sites with a history, which suffers a disaster and a second failure.
// It knows what each volume must contain. With -lab.long, each site has three nodes and the default
// layout, and loses one of them too. The disks of dr are then nearly full.
type siteDrill struct {
	t        *testing.T
	prod, dr *site
	random   *rand.ChaCha8
	data     map[string][]byte // by the primary's name
}

const siteDrillBytes = 4 * mib

// newSiteDrill leaves the thick, snapshotted volume db and the group vm of the thin volume os
// replicated. On dr, hosts are also attached to abandoned replicas: of os and of a removed member,
// and of a deleted volume.
func newSiteDrill(t *testing.T) *siteDrill {
	spec := Spec{Nodes: 1, Layout: "1+0", Slots: -1}
	if *long {
		spec = Spec{Slots: -1}
	}
	d := &siteDrill{t: t, random: rand.NewChaCha8([32]byte{}), data: map[string][]byte{}}
	d.prod, d.dr = pairedSites(t, spec)
	for _, volume := range []string{"db", "os --thin", "removed --thin", "deleted --thin"} {
		d.prod.run("volume create %s --size %d", volume, siteDrillBytes)
	}
	d.data["db"] = make([]byte, siteDrillBytes)
	d.data["os"] = make([]byte, siteDrillBytes)
	d.write(d.prod, 0)
	d.prod.run("snapshot create db early")
	d.prod.run("group create vm os removed")
	for _, it := range []string{"--group vm", "deleted"} {
		d.prod.run("replication start %s --to dr --every 24h", it)
	}
	d.prod.run("replication sync --peer dr")
	d.prod.run("volume delete deleted --yes")
	d.prod.run("replication stop --group vm")
	d.prod.run("group remove vm removed")
	d.write(d.prod, mib/2)
	for _, it := range []string{"--group vm", "db"} {
		d.prod.run("replication start %s --to dr --every 24h", it)
	}
	d.prod.run("replication sync --peer dr")
	for _, name := range []string{"db", "os", "prod-os", "removed", "deleted"} {
		d.dr.run("volume attach %s --everybody", name)
	}
	if *long {
		fillDisks(t, d.dr.l, func(command string) { d.dr.run("%s", command) }, 9)
	}
	return d
}

// slot returns the slot of a site's current copy of a volume.
func (d *siteDrill) slot(s *site, name string) uint8 {
	if s == d.dr && name == "os" {
		name = "prod-os"
	}
	return d.volume(s, name).Slot.Minor()
}

func (d *siteDrill) volume(s *site, name string) (found report.VolumeStatus) {
	s.await("volume "+name, func(st *NodeStatus) bool {
		return slices.ContainsFunc(st.Volumes, func(v report.VolumeStatus) bool {
			found = v
			return v.Name == name
		})
	})
	return found
}

// write changes a MiB of each volume. Copies of d.data keep the previous contents.
func (d *siteDrill) write(s *site, at int) {
	for _, name := range slices.Sorted(maps.Keys(d.data)) {
		d.data[name] = bytes.Clone(d.data[name])
		s.slot = d.slot(s, name)
		(&image{d.data[name], d.random}).change(s, at, mib)
	}
}

// serves compares every byte, and checks that the abandoned replicas are still closed.
func (d *siteDrill) serves(s *site, when string) {
	d.t.Helper()
	for name, want := range d.data {
		s.holds(d.slot(s, name), want, when)
	}
	for _, name := range []string{"os", "removed", "deleted"} {
		if v := d.volume(d.dr, name); !v.IsReplica() {
			d.t.Fatalf("%s: the abandoned replica %s is open", when, name)
		}
	}
}

// says runs a command, whose output and exit code must match a pattern.
func (d *siteDrill) says(s *site, command, pattern string) string {
	d.t.Helper()
	cmd := s.command("%s", command)
	raw, _ := cmd.CombinedOutput() // the pattern has the exit code
	out := fmt.Sprintf("%sexit %d", raw, cmd.ProcessState.ExitCode())
	d.t.Logf("clade %s\n%s", command, out)
	if !regexp.MustCompile("(?s)" + pattern).MatchString(out) {
		d.t.Fatalf("the output does not match %q", pattern)
	}
	return out
}

// asPreviewed runs a replication command after its dry run, and expects the same of both.
func (d *siteDrill) asPreviewed(s *site, command, pattern string) string {
	d.t.Helper()
	d.says(s, "replication "+command+" --dry-run", pattern)
	return d.says(s, "replication "+command, pattern)
}

func (d *siteDrill) awaitState(s *site, state string) {
	for name := range d.data {
		s.slot = d.slot(s, name)
		s.awaitLink(state, func(x *api.Replication) bool { return x.State == state })
	}
}

func (d *siteDrill) loseANode(s *site) {
	if *long {
		must(d.t, s.l.Do(FaultPowerLoss, "n2"))
	}
}

func TestSiteDrillSwitchoverWithAStalledLink(t *testing.T) {
	t.Parallel()
	d := newSiteDrill(t)
	d.says(d.dr, "group list", `\nvm +stopped`)
	d.dr.run("peer set prod --capacity 1MiB")
	d.write(d.prod, 2*mib)
	d.asPreviewed(d.prod, "demote --peer dr", "stays primary.*capacity.*stay at this site: removed.*2 of 2.*exit 4")
	d.serves(d.prod, "after the refusal")

	d.dr.run("peer set prod --capacity 1GiB")
	d.asPreviewed(d.prod, "demote --peer dr", "is demoted.*is demoted.*exit 0")
	d.loseANode(d.dr)
	d.asPreviewed(d.dr, "promote --peer prod", "is skipped.*No writes were lost.*exit 0")
	d.serves(d.dr, "after the switchover")
	d.write(d.dr, 3*mib)
	d.dr.run("replication sync --peer prod")
	d.dr.run("replication verify --peer prod")
}

func TestSiteDrillFailoverAndFailbackWithANewMember(t *testing.T) {
	t.Parallel()
	d := newSiteDrill(t)
	arrived := maps.Clone(d.data)
	d.write(d.prod, 2*mib)
	lost := d.data
	must(t, d.prod.l.Do(FaultPowerLoss, AllNodes))
	d.loseANode(d.dr)
	d.asPreviewed(d.dr, "promote --peer prod --force", "group prod-vm is a newer replica.*no snapshot schedule.*exit 0")
	d.data = arrived
	d.serves(d.dr, "after the failover")
	d.asPreviewed(d.dr, "promote --group vm --force", "group prod-vm is a newer replica.*exit 4")
	d.awaitState(d.dr, api.ReplicationUnreachable)
	d.says(d.dr, "status", "no snapshot schedule")
	d.asPreviewed(d.dr, "promote --peer prod --force --schedule", "now have a snapshot schedule.*exit 0")
	d.says(d.dr, "group show prod-vm", "24 hourly")
	d.says(d.dr, "snapshot schedule db", "24 hourly")

	d.dr.run("volume create new --thin --size %d", siteDrillBytes)
	d.says(d.dr, "group add prod-vm new", "clade peer set .* --capacity SIZE --slots.*exit 0")
	d.data["new"] = make([]byte, siteDrillBytes)
	d.write(d.dr, 3*mib)

	must(t, d.prod.l.Do(FaultRestart, AllNodes))
	d.prod.awaitProblem("split brain")
	d.prod.run("peer set dr --capacity 1GiB --slots 20-29")
	d.asPreviewed(d.prod, "resync --peer dr", "a replica.*a replica.*exit 0")
	d.dr.run("replication sync --peer prod")
	d.asPreviewed(d.dr, "demote --peer prod", "exit 0")
	d.asPreviewed(d.prod, "promote --peer dr", "No writes were lost.*No writes were lost.*exit 0")
	d.prod.run("volume attach new --everybody")
	d.serves(d.prod, "after the failback")
	for name, want := range lost {
		d.prod.slot = d.slot(d.prod, name)
		d.prod.keepsDiverged(want)
	}
}

func TestSiteDrillTheSecondSiteIsLostDuringTheFailback(t *testing.T) {
	t.Parallel()
	d := newSiteDrill(t)
	d.write(d.prod, 2*mib)
	d.dr.run("replication promote --peer prod --force")
	d.prod.run("replication resync --peer dr")
	must(t, d.dr.l.Do(FaultPowerLoss, AllNodes))
	d.loseANode(d.prod)
	preview := d.says(d.prod, "replication promote --peer dr --force --dry-run", "diverged-.*vm: .*diverged-")
	for _, advice := range regexp.MustCompile(`instead: clade (.*)`).FindAllStringSubmatch(preview, -1) {
		d.says(d.prod, advice[1], "exit 0")
	}
	for name, want := range d.data {
		d.prod.holds(d.slot(d.prod, name), want, "after following the advice")
	}
	d.write(d.prod, 3*mib)
	d.prod.run("group snapshot vm afterwards")
}

func TestSiteDrillAttackOnThePrimary(t *testing.T) {
	t.Parallel()
	d := newSiteDrill(t)
	good := maps.Clone(d.data)
	attack := time.Now().UTC().Format(time.RFC3339Nano)
	d.write(d.prod, 0)
	d.prod.run("replication sync --peer dr")
	d.loseANode(d.dr)
	d.dr.run("peer remove prod")
	d.asPreviewed(d.dr, "promote --peer prod --force --schedule --before "+attack, "is primary.*is primary.*exit 0")
	d.data = good
	d.serves(d.dr, "after going back")
	d.write(d.dr, 3*mib)
	d.asPreviewed(d.dr, "promote --peer prod --force", "already the primary.*exit 0")
	d.dr.run("group snapshot prod-vm afterwards")
	d.serves(d.dr, "after repeating the failover")
}

func newLongSiteDrill(t *testing.T) *siteDrill {
	if !*long {
		t.Skip("takes a minute: -lab.long")
	}
	t.Parallel()
	return newSiteDrill(t)
}

// The replica's site loses power while a volume joins the group. The failover is then that for a
// group which has lost a member, and the first site is replaced by a new cluster.
func TestSiteDrillRegroupAndReplaceTheFirstSite(t *testing.T) {
	d := newLongSiteDrill(t)
	before := d.dr.linkBytes()
	d.prod.run("group add vm db")
	must(t, d.dr.l.Do(FaultPowerLoss, AllNodes))
	must(t, d.dr.l.Do(FaultRestart, AllNodes))
	d.awaitState(d.dr, api.ReplicationIdle)
	d.awaitState(d.prod, api.ReplicationIdle)
	d.prod.run("replication sync --group vm")
	if sent := d.dr.linkBytes() - before; sent > 3*mib/2 { // that much of db is written
		t.Errorf("adding a replicated volume has transferred %d bytes", sent)
	}
	d.write(d.prod, 2*mib)
	d.prod.run("replication sync --group vm")
	spec := d.prod.l.Spec
	must(t, d.prod.l.Down())

	point := slices.Max(groupPoint.FindAllString(d.dr.run("group snapshots prod-vm"), -1))
	d.dr.run("replication stop --group prod-vm")
	d.dr.run("group delete prod-vm --yes")
	for _, name := range []string{"db", "prod-os"} {
		d.asPreviewed(d.dr, "promote "+name+" --force --at "+point, "is primary.*exit 0")
	}
	d.serves(d.dr, "after the failover")
	d.write(d.dr, 3*mib)

	d.dr.run("peer remove prod")
	fresh := newSite(t, newLab(t, Spec{Shelf: spec.Shelf, Slots: -1, Connect: d.dr.l.Spec.Name}), 20)
	fresh.run("%s --name dr", strings.TrimPrefix(d.dr.run("peer invite --name prod"), "clade "))
	d.dr.run("replication start db --to prod")
	d.dr.run("replication sync db")
	d.loseANode(d.dr)
	d.asPreviewed(d.dr, "demote db", "exit 0")
	d.asPreviewed(fresh, "promote --peer dr", "No writes were lost.*exit 0")
	fresh.run("volume attach db --everybody")
	fresh.holds(20, d.data["db"], "in the new cluster")
}

// The replicas are resynced, verified and cloned while their site lacks a node.
func TestSiteDrillRepairVerifyAndClone(t *testing.T) {
	d := newLongSiteDrill(t)
	d.write(d.prod, 2*mib)
	d.asPreviewed(d.dr, "resync db", "exit 0")
	d.loseANode(d.dr)
	d.awaitState(d.dr, api.ReplicationIdle)
	d.prod.run("replication sync --peer dr")
	d.says(d.dr, "replication verify --peer prod", "identical.*identical.*exit 0")
	must(t, d.dr.l.Do(FaultRestart, "n2"))
	awaitRedundancy(t, d.dr.l)
	cloned := maps.Clone(d.data)
	point := slices.Max(groupPoint.FindAllString(d.dr.run("group snapshots prod-vm"), -1))
	d.dr.run("group clone prod-vm@%s drill", point)
	d.dr.run("volume clone db drill-db")
	d.write(d.prod, 0)
	d.prod.run("replication sync --peer dr")
	d.dr.holds(d.slot(d.dr, "drill-db"), cloned["db"], "the clone")
	d.dr.holds(d.slot(d.dr, "drill-prod-os"), cloned["os"], "the group's clone")
	d.asPreviewed(d.dr, "promote --peer prod --force", "exit 0")
	d.serves(d.dr, "after the drill")
}

// A switchover is cancelled, and prod then loses its metadata. After the next switchover, the group
// returns to an older point.
func TestSiteDrillCancelRecoverAndGoBack(t *testing.T) {
	d := newLongSiteDrill(t)
	d.asPreviewed(d.prod, "demote --peer dr", "exit 0")
	d.asPreviewed(d.prod, "promote --peer dr", "is primary.*is primary.*exit 0")
	d.write(d.prod, 2*mib)
	must(t, d.prod.l.AwaitCopies(within(t, ample)))
	must(t, d.prod.l.LoseDirectories("n1", "n2", "n3"))
	_, err := d.prod.l.Recover(within(t, ample), "n1")
	must(t, err)
	d.serves(d.prod, "after the recovery")
	d.says(d.prod, "status", "clade peer resume dr")
	d.prod.run("peer resume dr")
	d.prod.run("replication sync --peer dr")
	d.loseANode(d.dr)
	d.asPreviewed(d.prod, "demote --peer dr", "exit 0")
	d.asPreviewed(d.dr, "promote --peer prod", "No writes were lost.*No writes were lost.*exit 0")
	d.serves(d.dr, "after the switchover")

	point := slices.Max(groupPoint.FindAllString(d.dr.run("group snapshots prod-vm"), -1))
	older := d.data["os"]
	d.write(d.dr, 0)
	d.asPreviewed(d.dr, "demote --group prod-vm", "exit 0")
	d.asPreviewed(d.dr, "promote --group prod-vm --force --at "+point, "is primary.*exit 0")
	d.data["os"] = older
	d.serves(d.dr, "after going back")
	d.write(d.dr, 3*mib)
	d.serves(d.dr, "afterwards")
}
