package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

// NewSiteCommand returns 'clade site'.
func NewSiteCommand() *cobra.Command {
	env := newCommandEnv()
	return env.group(&cobra.Command{
		Use:   "site",
		Short: "Shut down the whole cluster cleanly, and start it again",
		Long: `Shut down the whole cluster cleanly, and start it again.

  1. Unmount the volumes on all hosts.
  2. On any node: clade site off
  3. Power the machines off, in any order, over hours if necessary.
  4. Later, power them all on. On any node: clade site on

After step 2 no volume is served, and no failover happens. So all disks are
still in sync when the machines are back. A power cut in between does no harm:
'clade status' says whether the site is off.`,
	}, siteOffCommand(env), siteOnCommand(env))
}

// siteIsOff reports whether the site is switched off, as far as a node knows.
func siteIsOff(s *report.LocalStatus) bool {
	return slices.ContainsFunc(s.Problems, func(p report.Problem) bool { return p.Key == report.SiteOffKey })
}

// unswitched returns the volumes that still have to be switched off or on. After a power cut during
// site off, only some may be off.
func unswitched(s *report.LocalStatus, off bool) []*report.VolumeStatus {
	keys := map[string]bool{}
	for _, p := range s.Problems {
		keys[p.Key] = true
	}
	return volumesWhere(s, func(v *report.VolumeStatus) bool {
		return (keys[report.SiteOffKey] || keys[report.RestKey(v.ID)]) != off
	})
}

// siteSwitch switches the volumes of a whole site off or on.
type siteSwitch struct{ node *Target }

// switchVolumes switches volumes off or on. If the owner of a volume changes meanwhile, the request
// must be repeated.
func (sw siteSwitch) switchVolumes(ctx context.Context, volumes []*report.VolumeStatus, off bool) error {
	if len(volumes) == 0 {
		return nil
	}
	errs := slices.Repeat([]error{context.Canceled}, len(volumes)) // until a request is sent
	first := sw.node.do(func(c *client.Client) error {
		// After a request without an answer, the remaining ones would only wait for their timeouts.
		group, ctx := errgroup.WithContext(ctx)
		group.SetLimit(simultaneousChanges)
		send := func(i int) error {
			errs[i] = sendProposal(ctx, c, &membership.Handoff{Vol: volumes[i].ID, Epoch: volumes[i].Epoch, Rest: off})
			if e, ok := errors.AsType[*api.Error](errs[i]); ok && e.Refused && e.Code != api.CodeChanged {
				return nil
			}
			return errs[i]
		}
		// The first request goes alone, because it carries the confirmation of all.
		if err := send(0); err != nil {
			return err
		}
		for i := 1; i < len(volumes); i++ {
			group.Go(func() error { return send(i) })
		}
		return cmp.Or(group.Wait(), cmp.Or(errs...))
	})
	if first == nil {
		return nil
	}
	now, err := sw.node.Status(ctx)
	if err != nil {
		return first
	}
	for i, v := range volumes {
		if x := now.Volume(v.ID); errs[i] != nil && x != nil && x.Epoch == v.Epoch {
			if errors.Is(errs[i], context.Canceled) {
				return first
			}
			return sw.node.explain(errs[i])
		}
	}
	return nil
}

// siteWait is how long volumes may take to finish writes in flight, or to be served again.
func siteWait(s *report.LocalStatus) time.Duration {
	return 30*time.Second + time.Duration(len(s.Volumes))*25*time.Millisecond
}

type siteOffOptions struct {
	confirmation
	force       bool
	syncTimeout time.Duration
}

func siteOffCommand(env *commandEnv) *cobra.Command {
	var opt siteOffOptions
	cmd := &cobra.Command{
		Use:   "off",
		Short: "Stop all volumes, so that every machine can be powered off",
		Long: `Stop all volumes, so that every machine can be powered off, in any order.

This is refused while hosts use volumes: they would lose data that they have not
written yet. --force stops the volumes anyway, for instance before a UPS is empty.

Replicated volumes first send a last recovery point, for up to --sync-timeout.
The command names those whose replicas may still lack writes.`,
		Example: "  clade site off\n  clade site off --yes --force   # from a UPS's script",
		Args:    cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, err := statusForSiteOff(cmd, env.node, opt.dryRun)
			if err != nil {
				return err
			}
			if opt.dryRun {
				return confirmSiteOff(cmd, env, s, opt)
			}
			out := struct {
				Site    string            `json:"site"`
				Lagging []api.SiteOutcome `json:"lagging,omitempty"`
			}{Site: "off"}
			if len(s.Volumes) > 0 && !siteIsOff(s) {
				err := confirmSiteOff(cmd, env, s, opt)
				if err == nil {
					out.Lagging, err = lastTransfer(cmd.Context(), env.node, opt.syncTimeout)
				}
				if err == nil {
					err = siteSwitch{env.node}.stop(cmd, siteWait(s))
				}
				if err != nil {
					return err
				}
			}
			return env.out.print(cmd, out, func(w io.Writer) {
				fmt.Fprintln(w, "the site is off: no volume is served, and all data is on disk")
				for _, o := range out.Lagging {
					fmt.Fprintf(w, "warning: the replica of %s (%s) may lack the last writes: %s\n",
						o.Address, o.Volume, o.Error)
				}
				fmt.Fprintf(w, "now power the machines off, in any order: %s\n",
					strings.Join(cli.Texts(s.Nodes, func(n report.NodeStatus) string { return n.Name }), ", "))
				fmt.Fprintln(w, "when they all run again: clade site on")
			})
		},
	}
	opt.add(cmd)
	cmd.Flags().BoolVar(&opt.force, "force", false, "stop the volumes even if hosts use them")
	cmd.Flags().DurationVar(&opt.syncTimeout, "sync-timeout", 30*time.Second,
		"how long replicated volumes may take for a last transfer")
	return cmd
}

// statusForSiteOff lets every node run site off before it powers down, although the last ones have
// no quorum.
func statusForSiteOff(cmd *cobra.Command, t *Target, dryRun bool) (*report.LocalStatus, error) {
	current, err := t.current(cmd.Context())
	if refusal.CodeOf(err) != refusal.NoAnswer || dryRun {
		return current.LocalStatus, err
	}
	s, unknown := t.Status(cmd.Context())
	if unknown != nil || s.Leader != 0 || (len(s.Volumes) > 0 && !siteIsOff(s)) {
		return nil, err
	}
	warn(cmd, "this node has no quorum, so it reports the last state that it knows")
	return s, nil
}

// confirmSiteOff checks that the volumes may stop, and asks. A dry run prints the effect instead.
func confirmSiteOff(cmd *cobra.Command, env *commandEnv, s *report.LocalStatus, opt siteOffOptions) error {
	if used := siteUsers(s); len(used) > 0 && !opt.force && !siteIsOff(s) {
		return refusal.Refuse(refusal.InUse, "Unmount them there, stop any 'clade initiator nbd', and disconnect "+
			"NVMe/TCP hosts. Then try again. To stop the volumes anyway: clade site off --force",
			"hosts still use volumes: %s", strings.Join(used, "; "))
	}
	effect := fmt.Sprintf(
		"The volumes of cluster %s stop (%d), and hosts cannot use them until 'clade site on'.", s.Name, len(s.Volumes))
	if opt.dryRun {
		return env.out.effects(cmd, effect)
	}
	served := unswitched(s, true)
	if len(served) == 0 {
		return nil
	}
	v := served[0] // the node describes the whole site for any volume
	return opt.ask(cmd, env, &membership.Handoff{Vol: v.ID, Epoch: v.Epoch, Rest: true}, effect)
}

func (sw siteSwitch) stop(cmd *cobra.Command, limit time.Duration) error {
	defer sw.node.notices.onInterrupt("Some volumes may still be served. " +
		"Before you power off, repeat: clade site off")()
	var refused error
	last, err := sw.node.WaitFor(cmd.Context(), limit, func(s *report.LocalStatus) bool {
		if !siteIsOff(s) {
			refused = sw.switchVolumes(cmd.Context(), unswitched(s, true), true)
			return refused != nil
		}
		return !slices.ContainsFunc(s.Volumes, func(v report.VolumeStatus) bool { return v.Owner != 0 })
	})
	if refused != nil {
		return refused
	}
	if err != nil && last != nil {
		var still []string
		for i := range last.Volumes {
			if v := &last.Volumes[i]; v.Owner != 0 {
				still = append(still, fmt.Sprintf("%s on %s", v.Address, v.OwnerName))
			}
		}
		return refusal.Fail(refusal.Failed,
			"They stop automatically: run this command again. To keep the site on: clade site on",
			"volumes that have not stopped yet: %s", membership.ShortList(still))
	}
	return err
}

type siteOnOptions struct {
	without    []string
	wait       time.Duration
	unattended bool
}

// unattendedWait allows for servers that boot at different speeds.
const unattendedWait = 3 * time.Minute

func siteOnCommand(env *commandEnv) *cobra.Command {
	var opt siteOnOptions
	cmd := &cobra.Command{
		Use:   "on",
		Short: "Wait until all nodes are back, then let hosts use the volumes again",
		Long: `Wait until all nodes are back, then let hosts use the volumes again.

It waits for every node and its disks, so that no disk has to be resynced. You can
run it at boot, on all nodes: if the site is on already, it does nothing.

With --unattended, it continues after --timeout (then 3 minutes by default) without the
nodes and disks that are still missing, if a majority of the nodes runs. The package's
clade-site-on.service runs that at boot, and repeats it until it succeeds.`,
		Example: "  clade site on\n  clade site on --without n3\n  clade site on --unattended",
		Args:    cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			defer env.node.notices.onInterrupt("Some volumes may still be switched off. Repeat: clade site on")()
			site := siteSwitch{env.node}
			if opt.unattended && !cmd.Flags().Changed("timeout") {
				opt.wait = unattendedWait
			}
			s, err := site.awaitHardware(cmd, opt)
			if err != nil {
				return err
			}
			var refused error
			s, err = env.node.WaitFor(cmd.Context(), siteWait(s), func(s *report.LocalStatus) bool {
				if off := unswitched(s, false); len(off) > 0 {
					refused = site.switchVolumes(cmd.Context(), off, false)
					return refused != nil
				}
				return !slices.ContainsFunc(s.Volumes, func(v report.VolumeStatus) bool { return v.Health == "down" })
			})
			if refused != nil {
				return refused
			}
			isOn := s != nil && len(unswitched(s, false)) == 0
			if err != nil && opt.unattended && isOn && cmd.Context().Err() == nil {
				// A failure would be repeated indefinitely, and might undo a later site off.
				warn(cmd, "some volumes are not served; see: clade status")
			} else if err != nil {
				return refusal.Fail(refusal.Failed, "See: clade status", "the site is on, but not all volumes are served yet: %w", err)
			}
			return env.out.print(cmd, map[string]any{"site": "on"}, func(w io.Writer) {
				served := volumesWhere(s, func(v *report.VolumeStatus) bool { return v.Health != "down" })
				fmt.Fprintf(w, "the site is on; volumes served: %d\n", len(served))
			})
		},
	}
	cmd.Flags().StringSliceVar(&opt.without, "without", nil, "do not wait for this node (repeat for several)")
	cmd.Flags().BoolVar(&opt.unattended, "unattended", false, "after the timeout, continue without what is missing")
	cli.TimeoutFlag(cmd, &opt.wait, 10*time.Minute, "how long to wait for nodes and disks")
	return cmd
}

// awaitHardware waits for all nodes and disks of a site that is off, and prints what is missing
// when that changes. A node that does not answer may be booting.
func (sw siteSwitch) awaitHardware(cmd *cobra.Command, opt siteOnOptions) (s *report.LocalStatus, err error) {
	ctx, cancel := context.WithTimeout(cmd.Context(), opt.wait)
	defer cancel()
	var said, next string
	var quorate *report.LocalStatus // the last observation, if a majority ran
	if poll.Until(ctx, poll.Forever, func() bool {
		lacking, nodes := "this node to answer", []string(nil)
		if s, err = sw.node.Status(ctx); err == nil && !siteIsOff(s) && s.Leader != 0 {
			s, err = sw.node.refreshed(ctx, s) // the node may have missed site off
		}
		if err == nil {
			if !siteIsOff(s) && s.Leader != 0 {
				return true
			}
			if nodes, lacking, err = siteLacks(s, opt.without); lacking == "" {
				return true
			}
		}
		if ctx.Err() != nil && said != "" { // the timeout interrupted the request, so it says nothing about the node
			return false
		}
		switch quorate = nil; {
		case err != nil:
			next = "Is the node running? systemctl status clade"
		case s.Leader == 0:
			next = "Power them on: a majority of the nodes must run."
		default:
			quorate = s
			next = "Power them on. To continue without them: " +
				refusal.Command("site", "on", "--without", strings.Join(nodes, ","))
		}
		if lacking != said {
			said = lacking
			fmt.Fprintln(cmd.ErrOrStderr(), cli.Wrap("waiting for "+lacking, "  ", cli.Columns))
		}
		return false
	}) {
		return s, err
	}
	if opt.unattended && quorate != nil && cmd.Context().Err() == nil {
		warn(cmd, "continuing without "+said)
		return quorate, nil
	}
	return nil, cmp.Or(cmd.Context().Err(),
		refusal.Fail(refusal.Unreachable, next, "the site stays off: after %s it still waits for %s", opt.wait, said))
}

// siteLacks says which nodes and disks of the site are not there yet.
func siteLacks(s *report.LocalStatus, without []string) (nodes []string, text string, _ error) {
	var parts []string
	excused := map[string]bool{}
	for _, name := range without {
		n, err := findNode(forDisplay(s), name)
		if err != nil {
			return nil, "", err
		}
		excused[n.Name] = true
	}
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.State != "up" && !excused[n.Name] && (n.ID != s.Self || s.Leader != 0) {
			nodes = append(nodes, n.Name)
			parts = append(parts, "node "+n.Name)
		}
	}
	for i := range s.Disks {
		d := &s.Disks[i]
		if d.State == "missing" && !excused[d.NodeName] && !slices.Contains(nodes, d.NodeName) && d.UsedMiB > 0 {
			parts = append(parts, fmt.Sprintf("disk %d (%s on node %s)", d.ID, d.Label, d.NodeName))
			nodes = append(nodes, d.NodeName)
		}
	}
	if s.Leader == 0 && len(parts) == 0 {
		parts = append(parts, "a majority of the voters")
	}
	return nodes, strings.Join(parts, ", "), nil
}

// siteUsers names the volumes and exported snapshots that hosts have open, and these hosts.
func siteUsers(s *report.LocalStatus) (out []string) {
	for i := range s.Volumes {
		v := &s.Volumes[i]
		if hosts := connectedOverNVMe(v); len(hosts) > 0 {
			out = append(out, v.Address+" by "+strings.Join(hosts, ", ")+" (connected over NVMe/TCP)")
		}
		for _, target := range append([]report.ShownStatus{{Address: v.Address, Clients: v.Clients}}, v.Shown...) {
			var hosts []string
			for _, c := range target.Clients {
				if why := service.Silence(c.HeardAgeNs); c.Open && why != "" {
					hosts = append(hosts, fmt.Sprintf("%s (%s)", c.MAC, why))
				} else if c.Open {
					hosts = append(hosts, c.MAC.String())
				}
			}
			if len(hosts) > 0 {
				out = append(out, target.Address+" by "+strings.Join(hosts, ", "))
			}
		}
	}
	return out
}
