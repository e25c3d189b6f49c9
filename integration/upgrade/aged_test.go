package upgrade

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"clade/aoe/initiator"
	"clade/cluster/core/report"
	"clade/integration/lab"
	"clade/integration/need"
	"clade/integration/wait"
	"clade/membership"
)

var agedMiB = flag.Int("upgrade.aged", 0, "MiB that TestAnAgedVolumeIsRepairedAfterTheUpgrade ages; 0: skip it")

const agedPageBytes = 8 << 10

// agedVolume is the volume db of a lab, with its expected contents.
type agedVolume struct {
	t      *testing.T
	lab    *lab.Lab
	host   *lab.Host
	client *initiator.Client
	random *rand.ChaCha8
	image  []byte

	snapshots [][]byte
}

// The last release without defragmenting overwrites a volume twice, under rotating snapshots.
// Today's program repairs the volume while a host writes, and while its owner loses power.
func TestAnAgedVolumeIsRepairedAfterTheUpgrade(t *testing.T) {
	if *agedMiB == 0 {
		t.Skip("no -upgrade.aged given")
	}
	need.Root(t, "for network namespaces")
	last := slices.IndexFunc(releases, func(r release) bool { return r.level == 12 })
	before, now := programs(t, releases[last].program)
	for name, flags := range map[string]string{"thick": "", "thin": "--thin"} {
		t.Run(name, func(t *testing.T) {
			v := newAgedVolume(t, before, flags)
			v.upgrade(now)
			v.await("high fragmentation", func(f *report.Fragmentation) bool { return *f.Percent >= 90 })
			incremental := v.run("snapshot send db@s3 --from s2")
			v.defragment()
			if v.run("snapshot send db@s3 --from s2") != incremental {
				t.Error("the incremental stream has changed")
			}
			v.expect(1, v.image)
			for n := uint8(2); n <= 3; n++ {
				v.run("snapshot export db@s%d --slot %d", n, n)
				v.expect(n, v.snapshots[n])
			}
			v.must(v.lab.CheckLogs())
		})
	}
}

func newAgedVolume(t *testing.T, program, flags string) *agedVolume {
	v := &agedVolume{t: t, random: rand.NewChaCha8([32]byte{}), image: make([]byte, *agedMiB<<20)}
	dir := need.ShortDir(t, "up-")
	var err error
	v.lab, err = lab.Up(context.Background(), lab.Spec{Name: filepath.Base(dir), Dir: filepath.Join(dir, "lab"),
		Binary: program, Slots: -1, VolatileCache: true}, nil)
	v.must(err)
	t.Cleanup(func() { v.must(v.lab.Down()) })
	v.host, err = v.lab.OpenHost()
	v.must(err)
	t.Cleanup(func() { v.must(v.host.Close()) })
	v.run("volume create db --slot 1 --size %dMiB %s", *agedMiB, flags)
	v.client = v.open(1)
	for round := range 4 {
		v.run("snapshot create db s%d", round)
		v.snapshots = append(v.snapshots, bytes.Clone(v.image))
		if round >= 2 {
			v.run("snapshot delete db@s%d --yes", round-2)
		}
		v.scatter(len(v.image) / agedPageBytes / 2)
	}
	return v
}

func (v *agedVolume) must(err error) {
	v.t.Helper()
	if err != nil {
		v.t.Fatal(err)
	}
}

func (v *agedVolume) open(slot uint8) *initiator.Client {
	c, err := v.host.NewClient(initiator.Config{MAC: initiator.NewMAC(), Shelf: v.lab.Spec.Shelf, Slot: slot})
	v.must(err)
	return c
}

func (v *agedVolume) expect(slot uint8, want []byte) {
	got := make([]byte, len(want))
	v.must(v.open(slot).ReadAt(v.t.Context(), got, 0))
	if !bytes.Equal(got, want) {
		v.t.Errorf("slot %d has wrong data", slot)
	}
}

func (v *agedVolume) try(command string) (string, error) {
	return v.lab.Run(v.t.Context(), 0, append(strings.Fields(command), "--dir", v.lab.DataDir("n1")))
}

func (v *agedVolume) run(format string, args ...any) string {
	v.t.Helper()
	out, err := v.try(fmt.Sprintf(format, args...))
	v.must(err)
	return out
}

// scatter overwrites n different pages.
func (v *agedVolume) scatter(n int) {
	var writes errgroup.Group
	writes.SetLimit(32)
	for _, page := range rand.New(v.random).Perm(len(v.image) / agedPageBytes)[:n] {
		data := v.image[page*agedPageBytes:][:agedPageBytes]
		_, _ = v.random.Read(data) // it never fails
		writes.Go(func() error { return v.client.WriteAt(v.t.Context(), data, int64(page)*agedPageBytes) })
	}
	v.must(writes.Wait())
}

func (v *agedVolume) restart(node string) {
	v.must(v.lab.Do(lab.FaultRestart, node))
	wait.NoError(v.t, func() error {
		_, err := v.try("status")
		return err
	})
}

func (v *agedVolume) upgrade(program string) {
	for _, node := range v.lab.NodeNames() {
		v.must(v.lab.Stop(node))
		v.must(v.lab.Install(node, program))
		v.restart(node)
	}
	if _, err := v.try("volume defragment db"); err == nil || !strings.Contains(err.Error(), "clade upgrade finish") {
		v.t.Errorf("defragmenting at the previous feature level: %v", err)
	}
	wait.NoError(v.t, func() error { // a restarted node may not have reported its release yet
		_, err := v.try("upgrade finish --yes")
		return err
	})
	v.must(lab.Await(v.t.Context(), v.lab, "the new feature level", func(s *lab.NodeStatus) bool {
		return s.FeatureLevel == membership.MaxFeatureLevel
	}))
}

// await waits until the fragmentation is measured, and meets a condition.
func (v *agedVolume) await(what string, holds func(*report.Fragmentation) bool) *report.Fragmentation {
	return wait.For(v.t, what, func() *report.Fragmentation {
		s, err := v.lab.AskNode(v.t.Context(), "n1")
		v.must(err)
		return s.Volumes[0].Fragmentation()
	}, func(f *report.Fragmentation) bool { return f != nil && f.Percent != nil && holds(f) })
}

func (v *agedVolume) defragment() {
	v.run("handoff db n3")
	v.run("volume defragment db --no-wait")
	v.scatter(*agedMiB)
	v.must(v.lab.Do(lab.FaultPowerLoss, "n3"))
	v.scatter(*agedMiB)
	v.restart("n3")
	f := v.await("the end of the run", func(f *report.Fragmentation) bool { return f.Requests == 1 && !f.Running })
	if f.Outcome != "" || *f.Percent > 10 {
		v.t.Errorf("%d %% are still fragmented: %+v", *f.Percent, f)
	}
}
