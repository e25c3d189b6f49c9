package upgrade

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"clade/aoe/initiator"
	"clade/cluster/core/report"
	"clade/cluster/poll"
	"clade/integration/lab"
	"clade/integration/need"
	"clade/integration/torture"
	"clade/membership"
)

// keptSlot is the slot of a volume that nothing is written to while the cluster is upgraded.
const keptSlot = 4

// TestUpgradeUnderLoad upgrades one node from the last two releases, downgrades it again, and then
// performs a full rolling upgrade. Meanwhile initiators read, write, reserve, set masks and race
// for config strings. Package torture describes the checks.
func TestUpgradeUnderLoad(t *testing.T) {
	t.Parallel()
	for _, r := range rolling {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			before, now := programs(t, r.program)
			upgradeUnderLoad(t, before, now, r.level)
		})
	}
}

func upgradeUnderLoad(t *testing.T, before, now string, level int) {
	need.Root(t, "for network namespaces")
	dir := need.ShortDir(t, "up-")
	cfg := torture.Config{Seed: need.Seed(t), Slice: 4 * time.Second, KeepDir: filepath.Join(t.TempDir(), "evidence"),
		Spec: lab.Spec{Name: filepath.Base(dir), Dir: filepath.Join(dir, "lab"), Binary: before, Nodes: 3, Witnesses: 1,
			Slots: keptSlot, DiskBytes: lab.SmallDiskBytes}}
	res, err := torture.Operate(t.Context(), cfg, func(ctx context.Context, o *torture.Operator) error {
		u := &upgrading{t: t, o: o, before: before, now: now, level: level}
		return u.work(ctx)
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range res.Events {
		t.Logf("%s: %s: healthy after %d ms, longest stall %d ms, with the Linux driver's timing %d ms", e.Node, e.Kind, e.HealthyMs, e.StallMs, e.LinuxStallMs)
	}
	t.Logf("%+v", res.Counts)
	if c := &res.Counts; c.Writes == 0 || c.Reads == 0 || c.Controls == 0 || c.Checked == 0 {
		t.Errorf("there was no load: %+v", c)
	}
	for _, v := range res.Violations {
		t.Errorf("after %d ms: %s: %s", v.AtMs, v.What, v.Text)
	}
	if t.Failed() {
		logs, _ := filepath.Glob(filepath.Join(cfg.KeepDir, "*.log"))
		for _, f := range logs {
			raw, _ := os.ReadFile(f)
			t.Logf("--- %s\n%s", f, raw[max(0, len(raw)-8000):])
		}
	}
}

// upgrading is an upgrade under way.
type upgrading struct {
	t           *testing.T
	o           *torture.Operator
	before, now string
	level       int // of the previous release
	kept        *kept
}

func (u *upgrading) work(ctx context.Context) error {
	host, err := u.o.Lab.OpenHost()
	if err != nil {
		return err
	}
	defer host.Close()
	if u.kept, err = newKept(ctx, host, u.o.Lab.Spec.Shelf); err != nil {
		return err
	}
	for _, step := range []func(context.Context) error{
		u.snapshotWithPreviousRelease,
		func(ctx context.Context) error { return u.install(ctx, "n1", u.now) },
		u.halfWay,
		func(ctx context.Context) error { return u.install(ctx, "n1", u.before) },
		u.without3,
		func(ctx context.Context) error { return u.install(ctx, "n3", u.now) },
		u.checkNewFeaturesAreRefused,
		u.finish,
		u.useNewFeatures,
		func(ctx context.Context) error { return u.install(ctx, "n2", u.now) },
	} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return u.kept.check(ctx)
}

// install stops a node gracefully, and restarts it with the given program.
func (u *upgrading) install(ctx context.Context, node, program string) error {
	return u.o.Step(ctx, torture.Kind("to the "+u.releaseOf(program)+" release"), node, func() error {
		if err := u.kept.close(ctx); err != nil {
			return err
		}
		if err := u.swap(node, program); err != nil {
			return err
		}
		return u.kept.open(ctx)
	})
}

func (u *upgrading) swap(node, program string) error {
	l := u.o.Lab
	if err := l.Stop(node); err != nil {
		return err
	}
	if err := l.Install(node, program); err != nil {
		return err
	}
	return l.Do(lab.FaultRestart, node)
}

// without3 upgrades the other nodes while n3 is down. n3 then returns with the previous release.
func (u *upgrading) without3(ctx context.Context) error {
	l := u.o.Lab
	return u.o.Step(ctx, "away while the others are upgraded", "n3", func() error {
		if err := u.kept.close(ctx); err != nil {
			return err
		}
		if err := l.Stop("n3"); err != nil {
			return err
		}
		for _, node := range []string{"n4", "n2", "n1"} {
			if err := u.swap(node, u.now); err != nil {
				return err
			}
			err := lab.Await(ctx, l, "volumes that lack only the disk of n3", func(s *lab.NodeStatus) bool {
				if own, err := l.AskNode(ctx, node); err != nil || !own.LeaseValid {
					return false // the others may not have noticed the restart yet
				}
				return !slices.ContainsFunc(s.Nodes, func(n report.NodeStatus) bool { return n.State != "up" && n.Name != "n3" }) &&
					!slices.ContainsFunc(s.Volumes, func(v report.VolumeStatus) bool { return v.Health != "degraded" })
			})
			if err != nil {
				return err
			}
		}
		if err := l.Do(lab.FaultRestart, "n3"); err != nil {
			return err
		}
		return u.kept.open(ctx)
	})
}

// halfWay adds a disk with the new release, which the previous release must then use. It also runs
// each release's commands against the other's nodes.
func (u *upgrading) halfWay(ctx context.Context) error {
	for _, args := range [][]string{{"status"}, {"volume", "list"}, {"volume", "show", "e7.1"}, {"disk", "list"}, {"node", "list"}} {
		for _, x := range []struct{ program, node string }{{u.before, "n1"}, {u.now, "n1"}, {u.now, "n2"}} {
			var missing map[string]bool
			// Reservations and problems come and go under the load, and their keys with them.
			for tries := 0; tries == 0 || (len(missing) > 0 && tries < 50); tries++ {
				got, err := u.ask(ctx, x.program, x.node, args)
				if err != nil {
					return err
				}
				if missing, err = u.ask(ctx, u.before, "n2", args); err != nil {
					return err
				}
				// A node remembers events, and the commands of operators, only since its own start.
				maps.DeleteFunc(missing, func(key string, _ bool) bool {
					remembered := key == ".past[].by_hand" || key == ".past[].failure"
					return got[key] || strings.Contains(key, ".events[]") || remembered
				})
			}
			for key := range missing {
				u.t.Errorf("clade %s: the %s program, asked at %s, prints no %s", strings.Join(args, " "), u.releaseOf(x.program), x.node, key)
			}
		}
	}
	dir := u.o.Lab.DataDir("n1")
	spare := filepath.Join(filepath.Dir(dir), "spare")
	if err := errors.Join(os.WriteFile(spare, nil, 0o600), os.Truncate(spare, lab.SmallDiskBytes)); err != nil {
		return err
	}
	_, err := u.o.Lab.Run(ctx, 0, []string{"disk", "add", spare, "--dir", dir})
	return err
}

func (u *upgrading) releaseOf(program string) string {
	if program == u.before {
		return "former"
	}
	return "new"
}

// ask runs a command of program against a node, and returns the JSON keys of its output.
func (u *upgrading) ask(ctx context.Context, program, node string, args []string) (map[string]bool, error) {
	var out []byte
	for tries := 0; ; tries++ {
		cmd := exec.CommandContext(ctx, program, append(slices.Clone(args), "--json", "--dir", u.o.Lab.DataDir(node))...)
		var err error
		// Exit code 4 means an unhealthy cluster, which is checked elsewhere.
		if out, err = cmd.Output(); err == nil || cmd.ProcessState.ExitCode() == 4 {
			break
		}
		if tries == 10 { // a busy machine may be late with an answer
			return nil, fmt.Errorf("%s %v at %s: %w\n%s", program, args, node, err, out)
		}
	}
	var v any
	if err := json.Unmarshal(out, &v); err != nil {
		return nil, fmt.Errorf("%s %v at %s: %w\n%s", program, args, node, err, out)
	}
	keys := map[string]bool{}
	keysOf(v, "", keys)
	return keys, nil
}

func keysOf(v any, path string, into map[string]bool) {
	switch x := v.(type) {
	case map[string]any:
		for k, e := range x {
			into[path+"."+k] = true
			keysOf(e, path+"."+k, into)
		}
	case []any:
		for _, e := range x {
			keysOf(e, path+"[]", into)
		}
	}
}

// finish completes the upgrade. Nodes of the previous release are rejected from then on.
func (u *upgrading) finish(ctx context.Context) error {
	l := u.o.Lab
	var err error
	poll.Until(ctx, time.Minute, func() bool { // n2 may learn of the last restart later than the leader
		_, err = l.Run(ctx, 1, []string{"upgrade", "finish", "--yes", "--dir", l.DataDir("n2")})
		return err == nil || !strings.Contains(err.Error(), "cannot be finished yet")
	})
	if err != nil {
		return err
	}
	return lab.Await(ctx, l, "the new feature level", func(s *lab.NodeStatus) bool { return s.FeatureLevel == membership.MaxFeatureLevel })
}

// kept is a volume whose data, config string, mask and reservation must survive every step.
type kept struct {
	in, out *initiator.Client // with and without the reservation
	sum     [sha256.Size]byte
	oldSum  [sha256.Size]byte // of the snapshot that the previous release took
}

const keptBytes = 8 << 20

func newKept(ctx context.Context, host *lab.Host, shelf uint16) (*kept, error) {
	k := &kept{}
	for _, c := range []**initiator.Client{&k.in, &k.out} {
		var err error
		if *c, err = host.NewClient(initiator.Config{MAC: initiator.NewMAC(), Shelf: shelf, Slot: keptSlot}); err != nil {
			return nil, err
		}
	}
	data := make([]byte, keptBytes)
	for i := range data {
		data[i] = byte(i*i>>9 + i>>16)
	}
	k.sum = sha256.Sum256(data)
	if err := k.in.WriteAt(ctx, data, 0); err != nil {
		return nil, err
	}
	_, err := k.in.Config(ctx, initiator.ConfigForceSet, []byte("kept"))
	return k, err
}

// close lets only one initiator use the volume.
func (k *kept) close(ctx context.Context) error {
	if _, err := k.in.Mask(ctx, initiator.MaskDirective{MAC: k.in.MAC()}, initiator.MaskDirective{MAC: k.out.MAC()}); err != nil {
		return err
	}
	_, err := k.in.Reserve(ctx, initiator.ReserveSet, k.in.MAC())
	return err
}

// open checks that the mask and reservation set by close have survived, and removes them.
func (k *kept) open(ctx context.Context) error {
	if err := k.out.WriteAt(ctx, make([]byte, 4096), 0); err == nil {
		return fmt.Errorf("a write was answered although another initiator has reserved the volume")
	}
	mask, err := k.in.Mask(ctx)
	if err != nil {
		return err
	}
	if len(mask) != 2 || !slices.Contains(mask, k.in.MAC()) || !slices.Contains(mask, k.out.MAC()) {
		return fmt.Errorf("the mask is %v", mask)
	}
	if err := k.check(ctx); err != nil {
		return err
	}
	if _, err := k.in.Reserve(ctx, initiator.ReserveSet); err != nil {
		return err
	}
	_, err = k.in.Mask(ctx, initiator.MaskDirective{Delete: true, MAC: k.out.MAC()}, initiator.MaskDirective{Delete: true, MAC: k.in.MAC()})
	return err
}

// check verifies the config string and the data.
func (k *kept) check(ctx context.Context) error {
	text, err := k.in.Config(ctx, initiator.ConfigRead, nil)
	if err != nil {
		return err
	}
	if !bytes.Equal(text, []byte("kept")) {
		return fmt.Errorf("the config string is %q", text)
	}
	data := make([]byte, keptBytes)
	if err := k.in.ReadAt(ctx, data, 0); err != nil {
		return err
	}
	if sha256.Sum256(data) != k.sum {
		return fmt.Errorf("the volume's data is not what was written with the previous release")
	}
	return nil
}
