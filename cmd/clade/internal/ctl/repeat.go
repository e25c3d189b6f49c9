package ctl

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

// repetition is the state of a command that has --if-not-exists. The command looks its object up
// first. For most objects it then sends the request all the same, and the cluster compares the two.
type repetition struct {
	allowed  bool   // the flag was given
	existing string // what the lookup has found, as in "volume db"
}

// repeatable gives a command --if-not-exists.
func (t *Target) repeatable(cmd *cobra.Command) *cobra.Command {
	cli.RepeatFlag(cmd, &t.repeat.allowed)
	return cmd
}

func (r *repetition) found() bool { return r.existing != "" }

// note records that the command's object exists already.
func (r *repetition) note(object string, exists bool) {
	if r.allowed && exists {
		r.existing = object
	}
}

func (r *repetition) print(w io.Writer) {
	fmt.Fprintf(w, "%s already exists; nothing changed\n", r.existing)
}

// existing looks up the object of a command with --if-not-exists. It returns nil if there is no
// such object, or if the flag was not given.
func existing[T any](t *Target, object string, get func(*client.Client) (*T, error)) (*T, error) {
	if !t.repeat.allowed {
		return nil, nil
	}
	found, err := askCurrent(t.cmd.Root().Context(), t, get)
	if refusal.CodeOf(err) == refusal.NotFound {
		return nil, nil
	}
	t.repeat.note(object, err == nil && found != nil)
	return found, err
}

func firstOf[T any](list []T, matches func(T) bool) *T {
	if i := slices.IndexFunc(list, matches); i >= 0 {
		return &list[i]
	}
	return nil
}

// allowExistingVolume applies --if-not-exists to the request for a volume or a clone.
func (t *Target) allowExistingVolume(ctx context.Context, spec *api.VolumeSpec) error {
	if t.repeat.allowed && strings.Contains(spec.Name, api.SlotPlaceholder) {
		return refusal.UsageError("--if-not-exists needs the name of the volume")
	}
	spec.Exclusive = !t.repeat.allowed
	return errorOf(existing(t, "volume "+spec.Name, func(c *client.Client) (*api.Volume, error) {
		v, err := c.Volume(ctx, spec.Name)
		if err != nil || v.Name != spec.Name { // the name may also be the slot of another volume
			return nil, err
		}
		return v, nil
	}))
}

// printExisting ends a repeated command that has compared its object itself.
func (t *Target) printExisting(cmd *cobra.Command, result any, d cli.Differences, change ...any) error {
	if err := d.Refusal(t.repeat.existing, "To change it, see: "+refusal.Command(change...)+" --help"); err != nil {
		return err
	}
	return t.Print(cmd, result, nil)
}
