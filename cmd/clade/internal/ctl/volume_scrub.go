package ctl

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/core/report"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/raid"
)

// scrubSilence is how long the status may show no progress of a pass before the command asks for it again.
var scrubSilence = 10 * time.Second

// scrubTries is how often a pass is started if the volume keeps moving to other nodes.
const scrubTries = 4

// scrubHeld is how long a scrub may wait for a missing disk before that is printed.
const scrubHeld = 2 * time.Second

func volumeScrubCommand(env *commandEnv) *cobra.Command {
	var noWait bool
	cmd := &cobra.Command{
		Use: "scrub VOLUME", Short: "Verify a volume against its parity, and repair corrupt blocks",
		Args: cli.ExactArgs(1),
		Long: `Verify all data of a volume against its parity now, and repair corrupt blocks.

Hosts can use the volume meanwhile, and their I/O has priority. The scrub pauses while
one of the volume's disks is missing. If you interrupt this command, the scrub
continues. Nodes also scrub all volumes periodically: see scrub in config.toml.

Exit codes: 0 no block is lost, 1 the scrub is incomplete, 4 some blocks are lost.`,
		RunE: about(env, findVolume, func(cmd *cobra.Command, _ []string, _ *report.LocalStatus,
			v *report.VolumeStatus) error {
			if err := env.node.volumes().startScrub(cmd.Context(), v); err != nil {
				return err
			}
			if noWait {
				return env.out.print(cmd, v, func(w io.Writer) {
					fmt.Fprintf(w, "volume %s is being scrubbed: %s\n", named(v),
						refusal.Command("volume", "show", v.Address))
				})
			}
			v, err := awaitScrub(cmd.Context(), env.node, cmd.ErrOrStderr(), v)
			if err != nil {
				return err
			}
			err = env.out.print(cmd, v,
				func(w io.Writer) { fmt.Fprintf(w, "volume %s: %s\n", named(v), scrubText(&v.Scrub)) })
			if err != nil {
				return err
			}
			if dependsOnParent(*v) {
				warn(cmd, "the blocks that the clone inherits were not verified. To verify them: "+
					refusal.Command("volume", "scrub", v.Origin.Address))
			}
			if v.HasLostData() {
				return refusal.Fail(refusal.Refused, "See: clade status", "some blocks are lost: they can be neither read nor rebuilt from the other disks")
			}
			if v.Scrub.Skipped > 0 {
				return refusal.Fail(refusal.Failed, "Look for a slow or failing disk: clade status",
					"the scrub is incomplete")
			}
			return nil
		}),
	}
	cli.WaitFlags(cmd, &noWait, "the scrub is complete")
	return cmd
}

// awaitScrub shows the progress of a requested pass until it ends. before is the volume's status
// when the pass was requested. It reads the status, because that is what the command prints.
func awaitScrub(ctx context.Context, t *Target, w io.Writer, before *report.VolumeStatus) (
	v *report.VolumeStatus, err error) {
	defer t.notices.onInterrupt("The scrub continues. See: " + refusal.Command("volume", "show", before.Address))()
	p := cli.NewRegionProgress(w, "scrub")
	defer p.Finish()
	progressed := time.Now()
	healthy := time.Now()
	warned := false
	tries := 1
	poll.Until(ctx, poll.Forever, func() bool {
		if v, err = t.volumes().reread(ctx, before); err != nil { // perhaps a node is restarting
			return refusal.CodeOf(err) == refusal.NotFound || time.Since(progressed) > scrubSilence
		}
		if v.Health == "healthy" {
			healthy = time.Now()
		} else if !warned && time.Since(healthy) > scrubHeld {
			warned = true
			fmt.Fprintf(w, "scrub: volume %s is %s, and waits until it is healthy again: see clade status\n",
				named(v), v.Health)
		}
		switch {
		case v.Scrub.Left > 0: // checked first, because Asked may count an earlier, overlapping scrub
			progressed = time.Now()
			p.SetRegions(v.Scrub.Total-v.Scrub.Left, v.Scrub.Total)
		case v.Scrub.Asked > before.Scrub.Asked: // a new owner counts from 0
			return true
		case time.Since(progressed) <= scrubSilence:
		case tries == scrubTries:
			err = refusal.Fail(refusal.Failed,
				"Try again when it stays on one node: "+refusal.Command("volume", "scrub", v.Address),
				"the volume keeps failing over between nodes, and each node restarts the scrub")
		default:
			fmt.Fprintf(w, "scrub: volume %s has moved to another node, which restarts the scrub\n", named(v))
			err = t.volumes().startScrub(ctx, v)
			before, progressed, tries = v, time.Now(), tries+1
		}
		return err != nil
	})
	return v, cmp.Or(ctx.Err(), err)
}

// scrubText describes the progress and the findings of scrubbing.
func scrubText(s *raid.ScrubStatus) string {
	switch {
	case s.Left > 0:
		return fmt.Sprintf("%d %% done; %s so far", 100*(s.Total-s.Left)/s.Total, s.Found())
	case s.Asked == 0:
		return "in the background; " + s.Found() + " so far"
	}
	return s.Found()
}
