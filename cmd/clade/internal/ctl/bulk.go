package ctl

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

// simultaneousChanges is how many requests a command for many volumes has in flight. In a large
// cluster each waits for a fresh status, which simultaneous requests share.
const simultaneousChanges = 32

// labelSelector is the flag --label of the commands that select volumes.
type labelSelector []string

func (l *labelSelector) add(cmd *cobra.Command) {
	cmd.Flags().StringArrayVarP((*[]string)(l), "label", "l", nil,
		"select the volumes with all of these labels: KEY=VALUE or KEY, separated by commas (repeatable)")
}

// args requires either volumes or labels.
func (l *labelSelector) args(cmd *cobra.Command, args []string) error {
	if (len(args) == 0) == (len(*l) == 0) {
		return cli.WrongUsage(cmd, "either name one or more volumes, or select them with --label")
	}
	return nil
}

func (l labelSelector) filter(cmd *cobra.Command, volumes []report.VolumeStatus) ([]report.VolumeStatus, error) {
	selected, err := service.SelectStatus(volumes, api.ListOptions{Label: l})
	if err != nil {
		return nil, cli.WrongUsage(cmd, "--%w", err)
	}
	return selected, nil
}

// volumes returns the volumes that the arguments name or the labels select, each once.
func (l labelSelector) volumes(cmd *cobra.Command, t *Target, args []string) (out []report.VolumeStatus, err error) {
	var s currentStatus
	if len(args) == 0 {
		if s, err = t.current(cmd.Context()); err != nil {
			return nil, err
		}
		live, _ := report.SplitTrash(s.Volumes)
		if out, err = l.filter(cmd, live); err == nil && len(out) == 0 {
			err = refusal.Refuse(refusal.NotFound, "See: clade volume list --wide", "no volume has the labels %s",
				refusal.Names(l))
		}
		return out, err
	}
	if s, _, err = lookUp(cmd.Context(), t, args[0], findVolume); err != nil {
		return nil, err
	}
	for _, arg := range args {
		v, err := findVolume(s, arg)
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(out, func(x report.VolumeStatus) bool { return x.ID == v.ID }) {
			out = append(out, *v)
		}
	}
	return out, nil
}

// outcome is what a command has done to one object.
type outcome struct {
	json any
	text string
}

// forEach acts on each object, and continues after a failure. With --json it prints a list of the
// results, or the only result if the command line has named one object.
func forEach[T any](cmd *cobra.Command, env *commandEnv, objects []T, act func(*T) (outcome, error)) error {
	return forEachOf(cmd, env, objects, cmd.Flags().NArg() == 1, act)
}

// forEachOf is forEach for a command with further arguments. one says that it names one object.
func forEachOf[T any](cmd *cobra.Command, env *commandEnv, objects []T, one bool, act func(*T) (outcome, error)) error {
	results := []any{}
	var firstFailure error
	for i := range objects {
		done, err := act(&objects[i])
		switch {
		case len(objects) == 1 && err != nil:
			return err
		case one:
			return env.out.print(cmd, done.json, func(w io.Writer) { fmt.Fprintln(w, done.text) })
		case err != nil:
			firstFailure = cmp.Or(firstFailure, err)
			fmt.Fprintln(cmd.ErrOrStderr(), "clade:", err)
			continue
		case !env.out.json:
			fmt.Fprintln(cmd.OutOrStdout(), done.text)
		}
		results = append(results, done.json)
	}
	if err := env.out.print(cmd, results, func(io.Writer) {}); err != nil || firstFailure == nil {
		return err
	}
	return fmt.Errorf("%d of %d have failed, the first with: %w", len(objects)-len(results), len(objects), firstFailure)
}

// byAddress returns a sorted copy of volumes. A status has them by id, on which its methods rely.
func byAddress(volumes []report.VolumeStatus) []report.VolumeStatus {
	sorted, _ := service.SelectStatus(volumes, api.ListOptions{}) // only options can be wrong
	return sorted
}
