package initiator

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

// A target cannot be asked whether it would accept a change. These dry runs read its state, and
// apply the target's own rules to it: aoe.Control.Apply.

const (
	transferChecks = "check only that the volume answers and that an input file fits, not write access or free space"
	controlChecks  = "read the current value and predict the result; the target may still refuse the change"
)

func withDryRun(dryRun *bool, checks string, cmd *cobra.Command) *cobra.Command {
	cli.WithDryRun(dryRun, cmd).Flag("dry-run").Usage = "change nothing: " + checks
	return cmd
}

func (o *Options) printEffect(cmd *cobra.Command, format string, args ...any) error {
	return cli.PrintDryRun(cmd, o.JSON, cli.Effects(fmt.Sprintf(format, args...)))
}

func (v *connected) rehearseWrite(cmd *cobra.Command, size, from int64) error {
	if err := v.checkFit(size, from); err != nil {
		return err
	}
	amount := "up to " + humanize.IBytes(uint64(v.size-from))
	if size >= 0 {
		amount = humanize.IBytes(uint64(roundUp(size)))
	}
	return v.o.printEffect(cmd, "This overwrites %s of %s, from byte %d.", amount, v.at, from)
}

func (o *Options) rehearseConfig(cmd *cobra.Command, args []string, f *configFlags) error {
	given := cmd.Flags().Changed
	if !given("set") && !given("force-set") && !f.clear {
		return refusal.UsageError("--dry-run goes with --set, --force-set or --clear")
	}
	return o.withClient(args, func(_ *session, c *initiator.Client) error {
		ctx, cancel := o.within(cmd)
		defer cancel()
		now, err := c.Config(ctx, initiator.ConfigRead, nil)
		if err != nil {
			return err
		}
		change := aoe.ControlRequest{Kind: aoe.ControlConfigForce, Config: []byte(f.set + f.forceSet)}
		if given("set") {
			change.Kind = aoe.ControlConfigSet
		}
		after, err := predict(aoe.Control{Config: now}, change)
		if err != nil {
			return err
		}
		return o.printEffect(cmd, "The config string changes from %q to %q.", now, after.Config)
	})
}

func (o *Options) rehearseReserve(cmd *cobra.Command, c *initiator.Client, wanted []aoe.MAC, force bool) error {
	ctx, cancel := o.within(cmd)
	defer cancel()
	now, err := c.Reserve(ctx, initiator.ReserveRead)
	if err != nil {
		return err
	}
	change := aoe.ControlRequest{Kind: aoe.ControlReserveSet, Src: c.MAC(), MACs: wanted}
	if force {
		change.Kind = aoe.ControlReserveForce
	}
	if _, err := predict(aoe.Control{Reserved: now}, change); err != nil {
		return err
	}
	return o.printEffect(cmd, "Read and write access changes from %s to %s.", admitted(now), admitted(wanted))
}

func (o *Options) rehearseMask(ctx context.Context, cmd *cobra.Command, c *initiator.Client,
	edit []initiator.MaskDirective) error {
	now, err := c.Mask(ctx)
	if err != nil {
		return err
	}
	change := aoe.ControlRequest{Kind: aoe.ControlMaskEdit}
	for _, d := range edit {
		step := aoe.Directive{Command: aoe.MaskAdd, MAC: d.MAC}
		if d.Delete {
			step.Command = aoe.MaskDelete
		}
		change.Directives = append(change.Directives, step)
	}
	after, err := predict(aoe.Control{Mask: now}, change)
	if err != nil {
		return err
	}
	return o.printEffect(cmd, "If the target accepts edits, its mask changes from %s to %s.",
		admitted(now), admitted(after.Mask))
}

// predict returns a volume's settings after a change, or why a target would refuse the change.
func predict(now aoe.Control, change aoe.ControlRequest) (aoe.Control, error) {
	after, result := now.Apply(change)
	switch {
	case result.OK():
		return after, nil
	case result.AoEError == aoe.ErrorStringPresent:
		return now, fmt.Errorf("%w: %s", initiator.ErrConfigPresent, printable(string(now.Config)))
	case result.AoEError == aoe.ErrorReserved:
		return now, initiator.ErrReserved
	}
	return now, fmt.Errorf("a volume holds a config string of up to %d bytes, %d MACs in its mask, and %d in its "+
		"reservation", aoe.StringBytesMax, aoe.MaskMax, aoe.ReserveMax)
}

// admitted describes a mask or a reservation.
func admitted(list []aoe.MAC) string {
	return cmp.Or(strings.Join(cli.Texts(list, cli.MACText), ", "), "all hosts")
}
