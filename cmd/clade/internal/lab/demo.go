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
	demoSlot        = 1
	demoMax         = 20 * time.Minute // a demo that takes longer hangs

	limitKill = time.Second // where a guardian proves the death, so that no lease has to expire
)

// demo is one run.
type demo struct {
	story.Failover
	bar    bool // progress bars
	name   string
	keep   bool
	dead   string // the node that is left dead
	real   bool   // processes in namespaces, not goroutines
	host   *lab.Host
	dir    string // for the image
	image  string
	sum    [sha256.Size]byte
	probes probes

	interrupted <-chan struct{}
}

// probes implements story.Probes: library timing first, then Linux timing.
type probes struct{ lab.Probers }

func (ps *probes) await(ctx context.Context, writes int64) error {
	ctx, cancel := context.WithTimeout(ctx, story.WaitMax)
	defer cancel()
	return ps.Await(ctx, writes)
}

func (ps *probes) Longest(ctx context.Context) (library, linux time.Duration, err error) {
	err = ps.await(ctx, 50)
	return ps.Probers[0].Longest(), ps.Probers[1].Longest(), err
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

Without root the nodes run in a user namespace. Where that is forbidden, they run inside
this process, over a switch in memory; --keep then waits for Ctrl-C. On a busy machine,
stalls beyond their limit are marked SLOW, and are no failure.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			keep = keep || (os.Getenv("KEEP") != "" && os.Getenv("KEEP") != "0")
			if !memory {
				if err := enterLabs(true); err != nil {
					memory = true
					fmt.Fprintf(cmd.ErrOrStderr(), "Separate processes need root, because %v.\n", err)
				}
			}
			session, stop := labContext(cmd)
			defer stop()
			ctx, cancel := context.WithTimeout(session, demoMax)
			defer cancel()
			d := &demo{name: o.name, keep: keep, bar: cli.IsTerminal(cmd.ErrOrStderr()),
				real: !memory, interrupted: session.Done()}
			d.Story = story.Story{W: cmd.OutOrStdout(), Began: time.Now(), Rows: []story.Row{}}
			d.Ctx, d.Probes = ctx, &d.probes
			if d.bar {
				d.Progress = os.Stderr
			}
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
	d.NoteLoad()
	openHost, err := d.up()
	if err != nil {
		return err
	}
	defer func() {
		if d.host != nil {
			err = errors.Join(err, d.host.Close())
		}
		if d.keep && d.Ctx.Err() == nil {
			if d.dead != "" {
				err = errors.Join(err, d.Restart(d.dead))
			}
			if l, ok := d.Site.(*lab.Lab); ok {
				d.howToAttach(l)
				return
			}
			d.sayHowToLook("The cluster runs inside this process until you press Ctrl-C.")
			<-d.interrupted
		}
		err = errors.Join(err, d.Site.Down())
	}()
	if d.host, err = openHost(); err != nil {
		return err
	}
	for _, step := range []func() error{d.discover, d.makeImage, d.warmUp, d.writeWithDeath, d.MeasureKill,
		d.MeasurePause, d.MeasureDrain, d.readBack, d.race} {
		if err := step(); err != nil {
			if d.Ctx.Err() != nil {
				return fmt.Errorf("interrupted: %w", d.Ctx.Err())
			}
			return err
		}
	}
	d.NoteLoad()
	return d.SumUp()
}

// up creates the cluster, and returns the function that opens initiators on its SAN.
func (d *demo) up() (openHost func() (*lab.Host, error), err error) {
	spec := lab.Spec{Name: d.name, Held: !d.keep, Nodes: 3, Layout: "2+1", SizeBytes: demoVolumeBytes, MTU: 9000}
	if d.real {
		fmt.Fprintln(d.W, "Starting three nodes as real processes, on a private virtual Ethernet switch.")
		if old, oerr := lab.Open(d.name); oerr == nil && d.keep { // kept by a former run
			if err := old.Down(); err != nil {
				return nil, err
			}
		}
		l, err := lab.Up(d.Ctx, spec, nil)
		if err != nil {
			return nil, err
		}
		d.Site, openHost, d.Kill, d.KillLimit = l, l.OpenHost, "kill -9", limitKill
	} else {
		fmt.Fprintln(d.W, "Starting three nodes inside this process, on an Ethernet switch in memory.")
		spec.Dir = filepath.Join(d.dir, "lab")
		m, err := lab.NewMemory(d.Ctx, spec)
		if err != nil {
			return nil, err
		}
		d.Site, openHost, d.Kill, d.KillLimit = m, m.OpenHost, "crash", story.LeaseLimit
	}
	d.Slot = demoSlot
	d.Say("the cluster is up; its volume is erasure-coded (2 parts data, 1 parity), so any node may fail")
	if s, err := d.Site.AskCluster(d.Ctx); err == nil && s.Page != "" {
		d.Say("web UI: %s", s.Page)
	}
	return openHost, nil
}

func (d *demo) shelf() uint16 { return d.Site.Shape().Shelf }

func (d *demo) discover() error {
	var found []initiator.Found
	for began := time.Now(); len(found) == 0 && time.Since(began) < story.WaitMax; {
		ctx, cancel := context.WithTimeout(d.Ctx, time.Second)
		var err error
		found, err = d.host.Discover(ctx, initiator.NewMAC(), d.shelf(), 0xFF)
		if cancel(); err == nil {
			err = d.Ctx.Err()
		}
		if err != nil {
			return err
		}
	}
	volumes := map[uint8]int{}
	for _, f := range found {
		if volumes[f.Slot]++; volumes[f.Slot] == 1 {
			d.Say("a host finds the volume on the network, at the AoE address e%d.%d", f.Shelf, f.Slot)
		}
	}
	d.Check("a host finds the volume", fmt.Sprintf("%d volume", len(volumes)), "1", len(volumes) == 1)
	return nil
}

// warmUp starts two initiators that write a block at a time, beside everything else that happens.
func (d *demo) warmUp() error {
	for i, mode := range []initiator.Mode{initiator.ModeLibrary, initiator.ModeLinux} {
		off := int64(demoVolumeBytes - (i+1)<<20)
		p, err := lab.StartProber(d.Ctx, d.host, d.shelf(), demoSlot, off, mode)
		if err != nil {
			return err
		}
		d.probes.Probers = append(d.probes.Probers, p)
	}
	if err := d.probes.await(d.Ctx, lab.WarmUpWrites); err != nil {
		return err
	}
	d.Say(story.ProbesText)
	return nil
}

func (d *demo) race() error {
	ctx, cancel := context.WithTimeout(d.Ctx, story.WaitMax)
	defer cancel()
	res, err := d.host.Race(ctx, d.shelf(), demoSlot, demoRacers, "host-")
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
	d.Say("%d hosts try to lock the volume simultaneously, and only one may win; winners: %d (%s)",
		demoRacers, res.Winners, winner)
	if err != nil {
		d.Say("the race had a wrong result: %v", err)
	}
	d.Check("8 hosts race for one lock", fmt.Sprintf("%d winner: %s", res.Winners, winner), "1", err == nil)
	return nil
}

// sayHowToLook tells where the cluster that is kept can be seen.
func (d *demo) sayHowToLook(headline string) {
	fmt.Fprintf(d.W, "\n%s\n", headline)
	s, err := d.Site.AskCluster(d.Ctx)
	if err != nil {
		fmt.Fprintln(d.W, err)
		return
	}
	if s.Page != "" {
		fmt.Fprintln(d.W, "  web UI:       ", s.Page)
	}
	fmt.Fprintln(d.W, "  its health:   ", refusal.Command("status", "--dir", s.Dir))
}

func (d *demo) howToAttach(l *lab.Lab) {
	d.sayHowToLook("The cluster stays up.")
	fmt.Fprintf(d.W, `  act as a host: %[1]s clade initiator discover -i san0
  remove it:     %[3]s
To attach a virtual machine, open a shell at the switch: %[1]s --on san sh
  ip tuntap add tap0 mode tap && ip link set tap0 mtu 9000 master %[2]s up
  qemu-system-x86_64 ... -netdev tap,id=n,ifname=tap0,script=no,downscript=no \
    -device virtio-net-pci,netdev=n,host_mtu=9000
`, refusal.Command("lab", "exec", "--name", l.Spec.Name), l.SANBridge(0),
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
	out, err := exec.CommandContext(d.Ctx, path, args...).CombinedOutput() //nolint:gosec // mkfs.ext4 and e2fsck
	return string(out), err
}
