package ctl

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/local/diskformat"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

func diskWipeCommand(env *commandEnv) *cobra.Command {
	var f confirmation
	var destroy []string
	var quick bool
	cmd := &cobra.Command{
		Use:   "wipe PATH",
		Short: "Erase a device",
		Long: `Erase all data and keys on a device, by discarding its blocks or writing zeros. On a
hard disk that takes hours. To reuse the device in Clade, --quick is enough: it erases
only signatures and keys, and the data of volumes remains readable.

If a cluster may still need the disk, the command refuses, and names the volumes that
would be lost. To destroy them anyway, repeat their names with --destroy. If no volume
uses the disk, but this node's cluster still lists it, remove it first: clade disk remove.`,
		Example: "  clade disk wipe /dev/sdc",
		Args:    cli.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			path, err := filepath.Abs(args[0])
			if err != nil {
				return refusal.Fail(refusal.Usage, "", "%w", err)
			}
			effect := func(holds string) string { return fmt.Sprintf("This DESTROYS what %s holds: %s.", path, holds) }
			bar := cli.NewRegionProgress(cmd.ErrOrStderr(), "erasing")
			opt := diskformat.WipeOptions{Dir: env.node.Dir, Path: path, Destroy: destroy, DryRun: f.dryRun,
				Quick: quick, Progress: func(done, total int64) { bar.SetRegions(uint64(done>>20), uint64(total>>20)) },
				Agreed: func(holds string) error { return cli.Confirm(cmd, f.yes, "%s", effect(holds)) }}
			if s, err := env.node.Status(cmd.Context()); err == nil { // most disks are wiped where no node runs
				opt.Ask = func(q diskformat.UseRequest) (*diskformat.Use, error) {
					if !hasLeft(s) {
						if err := env.node.needQuorum(cmd); err != nil {
							return nil, err
						}
					}
					u := &diskformat.Use{}
					return u, env.node.post(cmd.Context(), lowlevel.PathDiskUse, q, u) // the device may be no disk
				}
			}
			held, err := diskformat.Wipe(opt)
			bar.Finish()
			if err != nil {
				return SayDestroy(cmd, args, err)
			}
			if f.dryRun {
				return env.out.effects(cmd, effect(held))
			}
			done := struct {
				Path      string `json:"path"`
				Destroyed string `json:"destroyed"`
				Erased    bool   `json:"data_erased"`
			}{path, held, !quick}
			return env.out.print(cmd, done, func(w io.Writer) {
				fmt.Fprintf(w, "%s is blank; destroyed there: %s\n", path, held)
				if quick {
					fmt.Fprintf(w, "only signatures and keys were erased, so the data remains readable; "+
						"to erase it: %s\n", refusal.Command("disk", "wipe", path))
				}
			})
		},
	}
	DestroyFlag(cmd, &destroy)
	cmd.Flags().BoolVar(&quick, "quick", false, "erase only signatures and keys, not the data")
	return f.add(cmd)
}

// DestroyFlag adds the flag that names the data which a command may destroy.
func DestroyFlag(cmd *cobra.Command, names *[]string) {
	cmd.Flags().StringSliceVar(names, "destroy", nil,
		"volumes whose data on the device may be overwritten, as in db,logs, or its UUID")
}

// SayDestroy gives a refusal its exit code. If the refusal can be overridden, it prints the complete command to copy.
func SayDestroy(cmd *cobra.Command, args []string, err error) error {
	var refused *refusal.Error
	if !errors.As(err, &refused) || len(refused.Destroy) == 0 {
		return LocalError(err)
	}
	next := "Next: " + refused.Next + "."
	return refusal.Fail(refusal.Refused, next+"\nTo destroy that data permanently: "+typed(cmd, args, refused.Destroy),
		"%s", refused.What)
}

// typed returns a command line as it was given, with what it destroys.
func typed(cmd *cobra.Command, args, destroy []string) string {
	others, _ := cmd.Flags().GetStringSlice("destroy") // of another disk
	line, destroy := cli.Words(cmd, args, "destroy"), slices.Concat(others, destroy)
	return refusal.Command(append(line, "--destroy", strings.Join(destroy, ","))...)
}
