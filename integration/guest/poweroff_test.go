package guest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"clade/integration/lab"
	"clade/integration/need"
)

// slowClock makes a guest's clock run about four times slower, by overstating the TSC's frequency.
// In real time, three emulated nodes on a busy host cannot hold even the longest lease. The tick is
// periodic, because one-shot timers would fire early.
const slowClock = " tsc=reliable tsc_early_khz=8000000 nohz=off highres=off"

// convergedSite has three Debian guests. Each is a node under the packaged unit, and a host.
type convergedSite struct {
	t        *testing.T
	specs    []Spec
	machines [3]*Machine
}

func newConvergedSite(t *testing.T, transport string) *convergedSite {
	need.Root(t, "for network namespaces")
	needPrograms(t, tools)
	imageWith(t, Features{}) // it builds the agent
	ctx := within(t, 25*time.Minute)
	system, err := BuildDebian(ctx, cacheDir(t))
	must(t, err)
	dir := need.ShortDir(t, "cg-")
	space := filepath.Base(dir)
	_, err = output(ctx, "", "sh", "-ec", "ip netns add $0; ip -n $0 link add lan up mtu 9000 type bridge", space)
	must(t, err)
	t.Cleanup(func() { must(t, exec.Command("ip", "netns", "del", space).Run()) })
	s := &convergedSite{t: t}
	for i := range s.machines {
		name := fmt.Sprint("n", i+1)
		root, data := filepath.Join(dir, name+".root"), filepath.Join(dir, name+".data")
		must(t, system.CopyTo(ctx, root, filepath.Join(cacheDir(t), "agent")))
		s.specs = append(s.specs, Spec{Image: &system.Image, Dir: dir, Name: name, Space: space, MiB: 1024,
			Nics: []Nic{{"lan", 9000}}, Disk: "cache=unsafe,file=" + root, Disks: []string{data},
			Append: LeanArgs(slowClock)})
	}
	program := built(t)
	s.together([]int{0, 1, 2}, func(i int) error {
		_, err := output(within(t, 2*time.Minute), "", "unshare", "--mount", "--net", "--pid", "--kill-child",
			"sh", "testdata/converged.sh", dir, fmt.Sprint(i+1), transport, program)
		return err
	})
	t.Cleanup(func() {
		for i, m := range s.machines {
			if m != nil {
				s.release(i)
			}
		}
	})
	return s
}

// together runs a function for several machines simultaneously.
func (s *convergedSite) together(machines []int, do func(i int) error) {
	s.t.Helper()
	var all errgroup.Group
	for _, i := range machines {
		all.Go(func() error { return do(i) })
	}
	must(s.t, all.Wait())
}

// boot returns before the machines have started their nodes.
func (s *convergedSite) boot(machines ...int) {
	s.t.Helper()
	s.together(machines, func(i int) (err error) {
		s.machines[i], err = Boot(within(s.t, 10*time.Minute), s.specs[i])
		return err
	})
}

// sh runs a script on several machines, with their number in $N.
func (s *convergedSite) sh(script string, machines ...int) {
	s.t.Helper()
	s.together(machines, func(i int) error {
		began := time.Now()
		out, err := s.machines[i].Run(within(s.t, 5*time.Minute), fmt.Sprintf("N=%d\n%s", i+1, script))
		s.t.Logf("n%d, %.0f s: %.60q\n%s", i+1, time.Since(began).Seconds(), script, out)
		return err
	})
}

// release ends a machine, and returns its console's output.
func (s *convergedSite) release(i int) string {
	m := s.machines[i]
	s.machines[i] = nil
	must(s.t, m.Close())
	console, err := os.ReadFile(m.ConsolePath())
	must(s.t, err)
	s.t.Logf("console of n%d:\n%s", i+1, console)
	must(s.t, lab.CheckLog(console))
	return string(console)
}

// powerOff shuts all machines down, the last one 30 s late. It returns the one that was off first.
func (s *convergedSite) powerOff() (first int) {
	const writeAndPowerOff = `head -c 1M /dev/urandom | split -b 64K - /srv/file; md5sum /srv/file* > /root/sums
		(sleep 1; systemctl poweroff) > /dev/null 2>&1 &`
	s.sh(writeAndPowerOff, 0, 1)
	s.sh("sleep 30", 2)
	deadline := within(s.t, 10*time.Minute).Done()
	select {
	case <-s.machines[0].exit:
	case <-s.machines[1].exit:
		first = 1
	case <-deadline:
		s.t.Fatal("no machine has powered off")
	}
	s.sh("until clade status | grep 'was told to stop'; do sleep 2; done", 2)
	s.sh(writeAndPowerOff, 2)
	for i, m := range s.machines {
		select {
		case <-m.exit:
		case <-deadline:
			s.t.Fatalf("n%d does not power off", i+1)
		}
		console := s.release(i)
		logged := func(text string) bool { return strings.Contains(console, text) }
		if slices.ContainsFunc([]string{"I/O error", "no longer waiting"}, logged) {
			s.t.Errorf("n%d has had an I/O error, or has waited until its limit", i+1)
		}
	}
	return first
}

// TestMachinesPowerOffTogether does what a UPS does. No host may lose the files in its page cache.
func TestMachinesPowerOffTogether(t *testing.T) {
	if !*debian {
		t.Skip("takes twenty minutes: -guest.debian")
	}
	for _, transport := range []string{"aoe", "nvme"} {
		t.Run(transport, func(t *testing.T) {
			const mounted = "until mountpoint -q /srv; do sleep 1; done; "
			const healthy = "clade status --wait --nodes 3 --timeout 2m"
			s := newConvergedSite(t, transport)
			s.boot(0, 1, 2)
			s.sh("systemctl start multi-user.target", 0, 1, 2)
			if transport == "nvme" {
				s.sh(healthy, 0)
				s.sh("clade host connect v$N --nvme 10.77.0.$N --persistent --timeout 1m", 0, 1, 2)
			}
			// Without background write-back, only the unmount saves the files.
			s.sh(mounted+"echo 0 > /proc/sys/vm/dirty_writeback_centisecs", 0, 1, 2)
			s.sh(healthy, 0)

			// The first two have a quorum, but one of them has missed the late host's writes.
			first := s.powerOff()
			s.boot(first, 2)
			s.boot(1 - first)
			s.sh(mounted+"md5sum --quiet -c /root/sums", 0, 1, 2)
			s.sh(healthy, 0)
		})
	}
}
