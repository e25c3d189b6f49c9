package lab

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/integration/manual"
	"clade/integration/need"
)

// A rehearsal runs the commands of docs/protect/disaster-recovery.md, in labs with names of their
// own.
type rehearsal struct {
	t      *testing.T
	binary string
	page   string
	suffix string // of the labs' names
	token  string // of the last invitation
	point  string // the last recovery point of a group that was listed
}

var (
	siteName   = regexp.MustCompile(`\b(prod|dr)\b`)
	siteOfStep = regexp.MustCompile("On `(prod|dr)`")
	peerToken  = regexp.MustCompile(`clade peer add (\S+) --capacity \S+ --slots \S+`)
	groupPoint = regexp.MustCompile(`point-\d{8}-\d{6}\S*`)
	// changingValue matches what varies: ages, times, and the columns POINTS and STATE.
	changingValue = regexp.MustCompile(`\b\d+s\b|\d{8}-\d{6}|\d+ +(idle|receiving.*)`)
)

func (r *rehearsal) section(heading string) []manual.Step {
	_, text, _ := strings.Cut(r.page, "\n## "+heading+"\n")
	text, _, _ = strings.Cut(text, "\n## ")
	steps := manual.StepsOf(text)
	if len(steps) == 0 {
		r.t.Fatalf("the page has no commands under %q", heading)
	}
	return steps
}

// play runs steps at the site that the text before each of them names, and compares their output.
func (r *rehearsal) play(steps ...manual.Step) {
	r.t.Helper()
	comparable := func(text string) string {
		return strings.Join(strings.Fields(changingValue.ReplaceAllString(text, "X")), " ")
	}
	for _, s := range steps {
		dir := ""
		if sites := siteOfStep.FindAllStringSubmatch(s.Prose, -1); sites != nil {
			dir = r.lab(sites[len(sites)-1][1]).nodeDir("n1")
		}
		for _, command := range s.Commands {
			command, _, _ = strings.Cut(command, " | ") // there is no Kubernetes here
			line := strings.Replace(siteName.ReplaceAllString(command, "${1}"+r.suffix), "TOKEN", r.token, 1)
			line = strings.Replace(line, "POINT", r.point, 1)
			line = strings.Replace(line, "TIME", time.Now().UTC().Format(time.RFC3339Nano), 1)
			cmd := exec.CommandContext(within(r.t, ample), r.binary, strings.Fields(line)[1:]...)
			cmd.Env = append(os.Environ(), "CLADE_DIR="+dir)
			raw, err := cmd.CombinedOutput()
			out := strings.ReplaceAll(string(raw), r.suffix, "")
			if r.t.Logf("%s\n%s", command, out); err != nil {
				r.t.Fatal(err)
			}
			if !strings.Contains(comparable(out), comparable(s.Output)) {
				r.t.Errorf("the page shows instead:\n%s", s.Output)
			}
			if strings.HasPrefix(command, "clade group snapshots") {
				r.point = groupPoint.FindString(out)
			}
			if m := peerToken.FindStringSubmatch(string(raw)); m != nil {
				r.token = m[1]
			}
		}
	}
}

func (r *rehearsal) lab(site string) *Lab {
	l, err := Open(site + r.suffix)
	must(r.t, err)
	return l
}

// TestDisasterRecoveryManual follows the page from set-up to failback, and compares every byte
// wherever the page tells its reader to check the data.
func TestDisasterRecoveryManual(t *testing.T) {
	t.Parallel()
	need.Root(t, "for network namespaces")
	page := manual.Page(t, "docs/protect/disaster-recovery.md").With("e9.20 web1", "e9.20 --everybody")
	r := &rehearsal{t: t, binary: need.Clade(t), page: page.String(), suffix: fmt.Sprint("-", os.Getpid())}
	t.Cleanup(func() {
		for _, site := range []string{"prod", "dr"} {
			if l, err := Open(site + r.suffix); err == nil { // only after a failure
				t.Log(l.withLogs(fmt.Errorf("lab %s", site)), l.Down())
			}
		}
	})
	labSteps := r.section("Rehearse on one machine")
	up, disaster, restart, down := labSteps[0], labSteps[1], labSteps[2], labSteps[3]
	r.play(up)
	prod, dr := newSite(t, r.lab("prod"), 1), newSite(t, r.lab("dr"), 20)
	data := newImage(prod.l.Spec.SizeBytes)

	data.change(prod, mib, 8*mib)
	r.play(r.section("Set up replication")...)
	prod.run("volume create logs --size 4MiB --slot 2")
	admin, err := client.New(client.Config{Addresses: []string{"unix:" + prod.l.adminSocket("n1")}})
	must(t, err)
	claim := map[string]string{"kubernetes.claim": "logs", "kubernetes.namespace": "shop"}
	_, err = admin.UpdateVolume(t.Context(), "logs", api.VolumeUpdate{Labels: claim})
	must(t, err)
	prod.run("replication start logs --to dr%s", r.suffix)
	prod.run("replication sync logs")
	prod.run("volume create vm1-os --size 4MiB --slot 3")
	prod.run("volume create vm1-data --size 4MiB --slot 4")
	r.play(r.section("Replicate a group")...)
	r.play(r.section("Verify and repair a replica")...)

	drill := r.section("Run a drill")
	r.play(drill[0])
	dr.holds(30, data.bytes, "the clone")
	r.play(drill[1:]...)

	data.change(prod, 4*mib, mib)
	switchover := r.section("Switch over as planned")
	r.play(switchover...)
	dr.holds(20, data.bytes, "after the switchover")
	data.change(dr, 20*mib, mib)
	r.play(r.section("Bring up Kubernetes claims")...)
	dr.run("replication demote --peer prod%s", r.suffix)
	prod.run("replication promote --peer dr%s", r.suffix)
	prod.holds(1, data.bytes, "after switching back")

	prod.run("replication set e7.1 --every 24h") // the next write must stay at prod
	prod.run("replication sync e7.1")
	diverged := &image{bytes.Clone(data.bytes), rand.NewChaCha8([32]byte{1})}
	diverged.change(prod, 30*mib, mib)
	r.play(disaster)
	r.play(r.section("Fail over after a disaster")...)
	dr.holds(20, data.bytes, "after the failover")
	data.change(dr, 40*mib, mib)

	r.play(restart)
	prod.awaitProblem("split brain")
	dr.awaitProblem("split brain")
	r.play(r.section("Fail back")...)
	prod.holds(1, data.bytes, "after the failback")
	prod.keepsDiverged(diverged.bytes)

	r.play(r.section("Recover from an attack")...)
	dr.holds(20, data.bytes, "after the peer was removed")

	r.play(down)
	if left := append(prod.l.leftOvers(), dr.l.leftOvers()...); len(left) > 0 {
		t.Errorf("the labs are down, but there are still %v", left)
	}
}
