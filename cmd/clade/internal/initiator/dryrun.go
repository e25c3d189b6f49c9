package initiator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

// A target cannot be asked whether it would accept a change. These dry runs read its state, and
// apply the rules of the protocol.

const (
	transferChecks = "check only that the volume answers and that an input file fits, not write access or free space"
	controlChecks  = "read the current value and predict the result; the target may still refuse the change"
)

func withDryRun(dryRun *bool, checks string, cmd *cobra.Command) *cobra.Command {
	cmd.Flags().BoolVar(dryRun, "dry-run", false, "change nothing: "+checks)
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
		if given("set") && len(now) > 0 && string(now) != f.set {
			return fmt.Errorf("%w: %s", initiator.ErrConfigPresent, printable(string(now)))
		}
		return o.printEffect(cmd, "The config string changes from %q to %q.", now, f.set+f.forceSet)
	})
}

func (o *Options) rehearseReserve(cmd *cobra.Command, c *initiator.Client, wanted []aoe.MAC, force bool) error {
	ctx, cancel := o.within(cmd)
	defer cancel()
	now, err := c.Reserve(ctx, initiator.ReserveRead)
	if err != nil {
		return err
	}
	if !force && len(now) > 0 && !slices.Contains(now, c.MAC()) {
		return initiator.ErrReserved
	}
	return o.printEffect(cmd, "Read and write access changes from %s to %s.", admitted(now), admitted(wanted))
}

func (o *Options) rehearseMask(ctx context.Context, cmd *cobra.Command, c *initiator.Client,
	edit []initiator.MaskDirective) error {
	now, err := c.Mask(ctx)
	if err != nil {
		return err
	}
	wanted := slices.Clone(now)
	for _, d := range edit {
		wanted = slices.DeleteFunc(wanted, func(m aoe.MAC) bool { return m == d.MAC })
		if !d.Delete {
			wanted = append(wanted, d.MAC)
		}
	}
	return o.printEffect(cmd, "If the target accepts edits, its mask changes from %s to %s.",
		admitted(now), admitted(wanted))
}

// admitted describes a mask or a reservation.
func admitted(list []aoe.MAC) string {
	return cmp.Or(strings.Join(cli.Texts(list, cli.MACText), ", "), "all hosts")
}
