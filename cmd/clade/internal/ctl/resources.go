package ctl

import (
	"context"
	"errors"
	"io"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
)

// byID refers to a volume in a request. A name or an address might belong to another volume by the
// time that the user has confirmed.
func byID(v *report.VolumeStatus) string { return api.VolumeByID(uint64(v.ID)) }

// request calls the client, and gives the error its exit code.
func (t *Target) request(requests func(*client.Client) error) error {
	c, err := t.client()
	if err != nil {
		return err
	}
	defer t.notices.sayIfSlow()()
	defer t.notices.sayIfInterrupted()()
	return t.explain(requests(c))
}

// do is request for the commands whose scripts rely on exit code 4, refused, for a change that the
// cluster has not answered.
func (t *Target) do(requests func(*client.Client) error) error {
	err := t.request(requests)
	if e, ok := errors.AsType[*refusal.Failure](err); ok && refusal.CodeOf(err) == refusal.NoAnswer {
		e.Code = refusal.Refused
	}
	return err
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

// run sends an operation about the named objects.
func (t *Target) run(ctx context.Context, op api.Op, body any, names ...string) error {
	return t.do(func(c *client.Client) error { return errorOf(c.Run(ctx, op, nil, body, names...)) })
}

// show sends one request, and prints its response: as JSON, or with text.
func show[T any](cmd *cobra.Command, env *commandEnv, text func(io.Writer, T),
	request func(*client.Client) (T, error)) error {
	out, err := ask(env.node, request)
	if err != nil {
		return err
	}
	return env.out.print(cmd, out, func(w io.Writer) { text(w, out) })
}
