package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cmd/clade/internal/cli"
)

// byID refers to a volume in a request. A name or an address might belong to another volume by the
// time that the user has confirmed.
func byID(v *report.VolumeStatus) string { return api.VolumeByID(uint64(v.ID)) }

// do runs requests of the resource API, and gives their error its exit code. A change that the
// cluster has not answered counts as refused, because scripts rely on that code.
func (t *Target) do(requests func(*client.Client) error) error {
	return t.doWith(cli.Refused, requests)
}

// doWith is do with the exit code for a change that the cluster has not answered.
func (t *Target) doWith(noAnswer int, requests func(*client.Client) error) error {
	c, err := t.client()
	if err != nil {
		return err
	}
	if t.cmd != nil {
		defer cli.SayIfSlow(t.cmd.ErrOrStderr(), "waiting for the cluster")()
	}
	err = requests(c)
	explained := t.explain(err)
	if e, ok := errors.AsType[*cli.Error](explained); ok && api.HasCode(err, api.CodeNoAnswer) {
		e.Code = noAnswer
	}
	return explained
}

// update changes a volume.
func (t *Target) update(ctx context.Context, v *report.VolumeStatus, change api.VolumeUpdate) error {
	return t.do(func(c *client.Client) error { return errorOf(c.UpdateVolume(ctx, byID(v), change)) })
}

// errorOf drops the result of a request. Commands print the status instead, whose JSON keys
// scripts know.
func errorOf[T any](_ T, err error) error { return err }

// ask is Target.do for one request and its response.
func ask[T any](t *Target, request func(*client.Client) (T, error)) (out T, _ error) {
	err := t.do(func(c *client.Client) (err error) {
		out, err = request(c)
		return err
	})
	return out, err
}

// printDryRun prints what the cluster says that a command would do.
func (t *Target) printDryRun(cmd *cobra.Command, result *api.Result) error {
	return t.Print(cmd, result, func(w io.Writer) {
		for _, text := range result.Effects {
			fmt.Fprintln(w, cli.Wrap(text, "  ", cli.Columns))
		}
		for _, text := range result.Warnings {
			fmt.Fprintln(w, cli.Wrap("warning: "+text, "  ", cli.Columns))
		}
		fmt.Fprintln(w, "this was a dry run: nothing was changed")
	})
}
