//go:build linux

package lab

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/aoe/initiator"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/integration/lab"
	"clade/integration/story"
)

// What the demo works with, and what it lets pass.
const (
	demoVolumeBytes = 512 << 20
	demoImageBytes  = 160 << 20
	demoChunkBytes  = 256 << 10
	demoDepth       = 8
	demoRacers      = 8
	demoMax         = 20 * time.Minute // a demo that takes longer hangs
	demoWaitMax     = 5 * time.Minute  // for any one thing, on a machine that does much else
	demoPause       = 3 * time.Second  // how long a stopped node stands still

	limitKill  = time.Second
	limitPause = 1500 * time.Millisecond
	limitDrain = 150 * time.Millisecond
)

// demo is one run.
type demo struct {
	story.Story
	ctx    context.Context
	bar    bool // progress bars
	site   lab.Site
	name   string
	keep   bool
	dead   string // the node that is left dead
	real   bool   // processes in namespaces, not goroutines
	host   *lab.Host
	slot   uint8
	dir    string // for the image
	image  string
	sum    [sha256.Size]byte
	probes [2]*lab.Prober // library timing, Linux timing
}

func (o *labOptions) demoCommand() *cobra.Command {
	var keep, memory bool
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Show what Clade does in two minutes: real data, and node failures",
		Long: `Show what Clade does in two minutes: real data, and node failures.

It creates a cluster of three nodes, writes a file system to it over ATA over Ethernet,
and kills the node that serves it meanwhile. It measures how long the volume stalls when
a node is killed, paused or drained. Then it reads everything back while another node is
dead, compares it, and removes the cluster. The exit code is not 0 if any check failed.

Without root it does the same with nodes in this process and a switch in memory.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			keep = keep || os.Getenv("KEEP") != "" && os.Getenv("KEEP") != "0"
			ctx, cancel := labContext(cmd)
			defer cancel()
			ctx, cancel = context.WithTimeout(ctx, demoMax)
			defer cancel()
			d := &demo{Story: story.Story{W: cmd.OutOrStdout(), Began: time.Now(), Rows: []story.Row{}}, ctx: ctx,
				bar: cli.IsTerminal(cmd.ErrOrStderr()), slot: 1, real: lab.CheckPrivileges() == nil && !memory}
			d.name, d.keep = o.name, keep
			if !cmd.Flags().Changed("name") {
				d.name = fmt.Sprintf("demo-%d", os.Getpid()) // beside any other demo
				if keep {
					d.name = "demo" // easy to type
				}
			}
			if !o.json {
				return d.run()
			}
			d.W = cmd.ErrOrStderr()
			err := d.run()
			return errors.Join(err, cli.PrintJSON(cmd.OutOrStdout(), map[string]any{"checks": d.Rows}))
		},
	}
	cmd.Flags().BoolVar(&keep, "keep", false, "leave the lab up (also KEEP=1)")
	cmd.Flags().BoolVar(&memory, "memory", false, "nodes in this process and a switch in memory, also as root")
	return cmd
}

// run does everything, and takes everything away but what is to be kept.
func (d *demo) run() (err error) {
	if d.dir, err = os.MkdirTemp("", "clade-demo-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(d.dir)) }()
	if err := d.up(); err != nil {
		return err
	}
	defer func() {
		if d.host != nil {
			err = errors.Join(err, d.host.Close())
		}
		if l, ok := d.site.(*lab.Lab); ok && d.keep && d.ctx.Err() == nil {
			if d.dead != "" {
				err = errors.Join(err, d.restart(d.dead))
			}
			d.howToAttach(l)
			return
		}
		err = errors.Join(err, d.site.Down())
	}()
	for _, step := range []func() error{d.discover, d.makeImage, d.warmUp, d.writeWithDeath, d.comeBack, d.measureKill,
		d.measurePause, d.measureDrain, d.readBack, d.race} {
		if err := step(); err != nil {
			if d.ctx.Err() != nil {
				return fmt.Errorf("interrupted: %w", d.ctx.Err())
			}
			return err
		}
	}
	return d.SumUp()
}

func (d *demo) up() error {
	spec := lab.Spec{Name: d.name, Held: !d.keep, Nodes: 3, Layout: "2+1", SizeBytes: demoVolumeBytes, MTU: 9000}
	var err error
	if d.real {
		fmt.Fprintln(d.W, "Three real processes, each in its own network namespace, on an Ethernet switch with MTU 9000.")
		var l *lab.Lab
		if old, oerr := lab.Open(d.name); oerr == nil && d.keep { // kept by a former run
			if err := old.Down(); err != nil {
				return err
			}
		}
		if l, err = lab.Up(d.ctx, spec, nil); err == nil {
			d.site = l
		}
	} else {
		fmt.Fprintln(d.W, "Three nodes in this process, on an Ethernet switch in memory. As root: real processes and links.")
		spec.Dir = filepath.Join(d.dir, "lab")
		var m *lab.Memory
		if m, err = lab.NewMemory(d.ctx, spec); err == nil {
			d.site = m
		}
	}
	if err != nil {
		return err
	}
	d.Say("cluster is up: layout 2+1, so any one node may be lost")
	if s, err := d.site.AskCluster(d.ctx); err == nil && s.Page != "" {
		d.Say("web UI: %s", s.Page)
	}
	d.host, err = d.site.OpenHost()
	return err
}

func (d *demo) shelf() uint16 { return d.site.Shape().Shelf }

func (d *demo) discover() error {
	var found []initiator.Found
	for began := time.Now(); len(found) == 0 && time.Since(began) < demoWaitMax; { // a busy machine may answer late
		ctx, cancel := context.WithTimeout(d.ctx, time.Second)
		var err error
		found, err = d.host.Discover(ctx, initiator.NewMAC(), d.shelf(), 0xFF)
		if cancel(); err == nil {
			err = d.ctx.Err()
		}
		if err != nil {
			return err
		}
	}
	volumes := map[uint8]int{}
	for _, f := range found {
		if volumes[f.Slot]++; volumes[f.Slot] == 1 {
			d.Say("an initiator discovers e%d.%d, served from %s, %d sectors a frame", f.Shelf, f.Slot, cli.MACText(f.MAC), f.SectorCount)
		}
	}
	d.Check("shelf discovered", fmt.Sprintf("%d volume", len(volumes)), "1", len(volumes) == 1)
	return nil
}

func (d *demo) owner() (string, error) {
	ctx, cancel := context.WithTimeout(d.ctx, demoWaitMax)
	defer cancel()
	return lab.OwnerOf(ctx, d.site, d.slot)
}

func (d *demo) healthy() error {
	ctx, cancel := context.WithTimeout(d.ctx, demoWaitMax)
	defer cancel()
	return lab.AwaitHealthy(ctx, d.site)
}

// warmUp starts two initiators that write a block at a time, beside everything else that happens.
func (d *demo) warmUp() error {
	for i, mode := range []initiator.Mode{initiator.ModeLibrary, initiator.ModeLinux} {
		off := int64(demoVolumeBytes - (i+1)<<20)
		p, err := lab.StartProber(d.ctx, d.host, d.shelf(), d.slot, off, mode)
		if err != nil {
			return err
		}
		d.probes[i] = p
	}
	ctx, cancel := context.WithTimeout(d.ctx, demoWaitMax)
	defer cancel()
	for _, p := range d.probes {
		if err := p.Await(ctx, lab.WarmUpWrites); err != nil {
			return err
		}
	}
	d.Say("two initiators are warm after %d writes each; one has the Linux driver's timing", lab.WarmUpWrites)
	return nil
}

// stall lets something happen and returns the longest write that each prober saw from then until it went on well.
func (d *demo) stall(happen func() error, settled func() error) (library, linux time.Duration, err error) {
	for _, p := range d.probes {
		p.Reset()
	}
	if err := happen(); err != nil {
		return 0, 0, err
	}
	if err := settled(); err != nil {
		return 0, 0, err
	}
	ctx, cancel := context.WithTimeout(d.ctx, demoWaitMax)
	defer cancel()
	for _, p := range d.probes {
		if err := p.Await(ctx, 50); err != nil {
			return 0, 0, err
		}
	}
	return d.probes[0].Longest(), d.probes[1].Longest(), nil
}

// movedFrom waits until another node serves.
func (d *demo) movedFrom(node string) func() error {
	return func() error {
		ctx, cancel := context.WithTimeout(d.ctx, demoWaitMax)
		defer cancel()
		return lab.Await(ctx, d.site, "another owner than "+node, func(s *lab.NodeStatus) bool {
			for i := range s.Volumes {
				if v := &s.Volumes[i]; v.Slot == d.slot {
					return v.Active && v.OwnerName != "" && v.OwnerName != node
				}
			}
			return false
		})
	}
}

func (d *demo) kill(node string) func() error {
	return func() error { return d.site.Do(lab.FaultKill, node) }
}

// killing says how nodes die here.
func (d *demo) killing() string {
	if d.real {
		return "kill -9"
	}
	return "sudden end"
}

// killLimit is a second where a guardian proves the death; nodes in one process have none, so the lease must run out.
func (d *demo) killLimit() time.Duration {
	if d.real {
		return limitKill
	}
	return limitPause
}

func (d *demo) measureKill() error {
	node, err := d.owner()
	if err != nil {
		return err
	}
	lib, linux, err := d.stall(d.kill(node), d.movedFrom(node))
	if err != nil {
		return err
	}
	d.Say("%s of %s, the owner: I/O stalled for %s (Linux timing: %s)",
		d.killing(), node, story.InMs(lib), story.InMs(linux))
	d.Stall("stall: "+d.killing()+" of the owner", lib, linux, d.killLimit())
	if err := d.restart(node); err != nil {
		return err
	}
	return d.healthy()
}

func (d *demo) measurePause() error {
	node, err := d.owner()
	if err != nil {
		return err
	}
	lib, linux, err := d.stall(func() error { return d.site.Do(lab.FaultStop, node) }, d.movedFrom(node))
	if err != nil {
		return errors.Join(err, d.site.Do(lab.FaultCont, node))
	}
	select {
	case <-time.After(demoPause):
	case <-d.ctx.Done():
	}
	if err := d.site.Do(lab.FaultCont, node); err != nil {
		return err
	}
	if err := d.healthy(); err != nil {
		return err
	}
	lib, linux = max(lib, d.probes[0].Longest()), max(linux, d.probes[1].Longest()) // its return must not disturb either
	d.Say("%s, the owner, was paused for over %s: %s (Linux timing: %s)",
		node, demoPause, story.InMs(lib), story.InMs(linux))
	d.Stall("stall: owner paused, and back", lib, linux, limitPause)
	return nil
}

// measureDrain drains three times and judges the median: what else runs on the machine easily costs more than a handoff.
func (d *demo) measureDrain() error {
	var lib, linux []time.Duration
	for range 3 {
		node, err := d.owner()
		if err != nil {
			return err
		}
		a, b, err := d.stall(func() error { return d.site.Drain(d.ctx, node, false) }, d.movedFrom(node))
		if err != nil {
			return err
		}
		lib, linux = append(lib, a), append(linux, b)
		if err := d.site.Drain(d.ctx, node, true); err != nil {
			return err
		}
		if err := d.healthy(); err != nil {
			return err
		}
	}
	d.Say("clade drain, three times: %s (Linux timing: %s)", story.AllInMs(lib), story.AllInMs(linux))
	slices.Sort(lib)
	slices.Sort(linux)
	d.Time("stall: owner drained, median of 3", fmt.Sprintf("%s (Linux timing: %s)", story.InMs(lib[1]), story.InMs(linux[1])), limitDrain,
		lib[1] < limitDrain)
	return nil
}

func (d *demo) restart(node string) error {
	if l, ok := d.site.(*lab.Lab); ok {
		if err := l.AwaitExit(node, demoWaitMax); err != nil {
			return err
		}
	}
	return d.site.Do(lab.FaultRestart, node)
}

func (d *demo) race() error {
	ctx, cancel := context.WithTimeout(d.ctx, demoWaitMax)
	defer cancel()
	res, err := d.host.Race(ctx, d.shelf(), d.slot, demoRacers, "host-")
	if err != nil {
		return err
	}
	winner := ""
	for _, c := range res.Contenders {
		if c.Won {
			winner = c.Wanted
		}
	}
	err = res.Check()
	d.Say("%d initiators set their config strings simultaneously; winners: %d (%s)", demoRacers, res.Winners, winner)
	if err != nil {
		d.Say("the race had a wrong result: %v", err)
	}
	d.Check("config string race of 8", fmt.Sprintf("%d winner: %s", res.Winners, winner), "1", err == nil)
	return nil
}

func (d *demo) howToAttach(l *lab.Lab) {
	fmt.Fprintf(d.W, `
The lab stays up. See it:         %[1]s
Talk to it from the initiator's namespace:
    ip netns exec %[2]s clade initiator discover -i san0
Attach a real initiator, for instance a virtual machine with a tap:
    ip -n %[3]s tuntap add tap0 mode tap
    ip -n %[3]s link set tap0 mtu 9000 master %[4]s up
    ip netns exec %[3]s qemu-system-x86_64 ... -netdev tap,id=n,ifname=tap0,script=no,downscript=no -device virtio-net-pci,netdev=n,host_mtu=9000
  and in the guest: ip link set eth0 mtu 9000 up; modprobe aoe aoe_iflist=eth0; ls /dev/etherd
Take it down:                     %[5]s
`, refusal.Command("lab", "status", "--name", l.Spec.Name), l.InitiatorNamespace(), l.SANNamespace(), l.SANBridge(0),
		refusal.Command("lab", "down", "--name", l.Spec.Name))
}

// sizeText is for people.
func sizeText(n int64) string { return humanize.IBytes(uint64(n)) }

// tool runs a program and returns what it printed.
func (d *demo) tool(name string, args ...string) (string, error) {
	path, err := lookTool(name)
	if err != nil {
		return "", err
	}
	out, err := exec.CommandContext(d.ctx, path, args...).CombinedOutput() //nolint:gosec // mkfs.ext4 and e2fsck
	return string(out), err
}
