package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cmd/clade/internal/cli"
)

// How many volumes a command works on simultaneously. A peer accepts 16 connections, and its polls
// and transfers need some of them. A sync needs none of its own, and mostly waits for polls.
const siteParallelism, syncParallelism = 8, 64

// linkCall is a request about one replicated volume or group. r is it.client.
type linkCall func(ctx context.Context, r client.Replication, it replicated, dryRun bool) (*api.Result, error)

// skipped is the error of a volume to which a command for a whole site does not apply.
type skipped string

func (s skipped) Error() string { return string(s) }

// linkOutcome is what a command for a whole site has done with one volume or group.
type linkOutcome struct {
	Volume  string      `json:"volume"`
	Address string      `json:"address"`
	Group   string      `json:"group,omitempty"` // instead of a volume
	Result  *api.Result `json:"result,omitempty"`
	Skipped string      `json:"skipped,omitempty"`
	Error   string      `json:"error,omitempty"`
}

// name is what the outcome's line begins with, and label what a sentence calls its subject.
func (o *linkOutcome) name() string  { return cmp.Or(o.Group, o.Volume) }
func (o *linkOutcome) label() string { return cmp.Or(o.Address, "group "+o.Group) }

// siteWide is the flag --peer, which repeats a command for all volumes that are replicated with a
// peer. That is a loop and no transaction: it continues after a refusal, and can be repeated.
type siteWide struct {
	peer    string
	cluster string // this one's name, by which the peer knows it unless an operator has chosen another

	call        linkCall
	perVolume   bool // the call takes the members of a group one by one
	parallelism int  // 0: siteParallelism
	// brief returns a volume's line. Nil prints the first effect and all warnings.
	brief func(*api.Result) string
	// next returns what to do afterwards, and may be nil.
	next func(w *siteWide, volumes []*report.VolumeStatus) []string

	also func(*report.VolumeStatus) bool // selects further volumes, even if the peer is gone
}

// addTo lets a command take --peer instead of its VOLUME. run is called with the peer's volumes.
func (w *siteWide) addTo(t *Target, cmd *cobra.Command, run func(*cobra.Command, []*report.VolumeStatus) error) {
	one, oneArgs := cmd.RunE, cmd.Args
	optionalVolume(cmd)
	cmd.Flags().StringVar(&w.peer, "peer", "", "act on all volumes and groups that are replicated with this peer")
	completeFlag(cmd, "peer", "PEER")
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if !cmd.Flags().Changed("peer") || cmd.Flags().Changed("group") {
			return oneArgs(cmd, args)
		}
		if len(args) > 0 || w.peer == "" {
			return cli.WrongUsage(cmd, "give either a volume, or --peer with the name of a peer")
		}
		return nil
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if w.peer == "" {
			return one(cmd, args)
		}
		s, err := t.Status(cmd.Context())
		if err != nil {
			return err
		}
		volumes, err := volumesOfPeer(s, w.peer)
		if w.also != nil {
			volumes = append(volumes, volumesWhere(s, w.also)...)
		}
		if len(volumes) == 0 {
			return err
		}
		w.cluster = s.Name
		return run(cmd, volumes)
	}
}

func volumesOfPeer(s *report.LocalStatus, peer string) (volumes []*report.VolumeStatus, _ error) {
	if s.Peer(peer) == nil {
		return nil, cli.Refuse(api.CodeNotFound, "See: clade peer list", "there is no peer %.80q", peer)
	}
	volumes = volumesWhere(s, func(v *report.VolumeStatus) bool {
		return v.Replication != nil && v.Replication.Peer == peer
	})
	if len(volumes) == 0 {
		return nil, cli.Refuse(api.CodeNotFound, "See: clade replication status",
			"no volume is replicated with %s", peer)
	}
	return volumes, nil
}

// items returns what the call is made for: volumes, and groups in place of their members.
func (w *siteWide) items(volumes []*report.VolumeStatus) (items []replicated) {
	if !w.perVolume {
		return byGroup(volumes)
	}
	for _, v := range volumes {
		items = append(items, oneVolume(v))
	}
	return items
}

// callAll makes the call for each item.
func (w *siteWide) callAll(ctx context.Context, t *Target, items []replicated, dryRun bool) ([]linkOutcome, error) {
	return replicate(t, func(r client.Replication) ([]linkOutcome, error) {
		outcomes := make([]linkOutcome, len(items))
		var calls errgroup.Group
		calls.SetLimit(cmp.Or(w.parallelism, siteParallelism))
		for i, it := range items {
			calls.Go(func() error {
				result, err := w.call(ctx, it.client(r), it, dryRun)
				outcomes[i] = linkOutcome{Volume: it.volumes[0].Name, Address: it.volumes[0].Address, Result: result}
				if it.isGroup {
					outcomes[i] = linkOutcome{Group: it.ref, Result: result}
				}
				if errors.As(err, new(skipped)) {
					outcomes[i].Skipped = err.Error()
				} else if err != nil {
					outcomes[i].Error = cli.ForPeople(err.Error())
				}
				return nil
			})
		}
		err := calls.Wait()
		return outcomes, err
	})
}

// run executes the command for all volumes, and fails unless it has worked wherever it applies.
func (w *siteWide) run(ctx context.Context, cmd *cobra.Command, t *Target, volumes []*report.VolumeStatus,
	dryRun bool) error {
	items, noun := w.items(volumes), "volumes"
	if slices.ContainsFunc(items, func(it replicated) bool { return it.isGroup }) {
		noun = "volumes and groups"
	}
	outcomes, err := w.callAll(ctx, t, items, dryRun)
	if err != nil {
		return err
	}
	var failed []string
	var done []*report.VolumeStatus
	for i, o := range outcomes {
		if o.Error != "" {
			failed = append(failed, o.label())
		} else if o.Skipped == "" {
			done = append(done, items[i].volumes...)
		}
	}
	err = t.Print(cmd, outcomes, func(out io.Writer) {
		if dryRun {
			fmt.Fprintln(out, "Dry run. After this command:")
		}
		if w.print(out, outcomes); w.next != nil && len(done) > 0 {
			printSentences(out, w.next(w, done)...)
		}
	})
	switch {
	case err != nil:
		return err
	case len(failed) > 0:
		return cli.Fail(cli.Refused, "Correct that, and repeat the command; finished volumes stay as they are.",
			"%d of %d %s failed: %s", len(failed), len(outcomes), noun, strings.Join(failed, ", "))
	case len(done) == 0:
		return cli.Fail(cli.Refused, "Is this the right site? See: clade replication status",
			"the command applies to none of the %d %s", len(outcomes), noun)
	}
	return nil
}

// print prints one line for each volume or group.
func (w *siteWide) print(out io.Writer, outcomes []linkOutcome) {
	for _, o := range outcomes {
		var line string
		switch {
		case o.Error != "":
			line = o.label() + " FAILED: " + o.Error
		case o.Skipped != "":
			line = o.label() + " is skipped: " + o.Skipped
		case w.brief != nil:
			line = w.brief(o.Result)
		default:
			line = strings.Join(slices.Concat(o.Result.Effects[:1], o.Result.Warnings), " ")
		}
		fmt.Fprintf(out, "%s: %s\n", o.name(), line)
	}
}

// onSite adds --peer to an action on a volume. At a terminal it asks once, for all volumes.
func (a *action) onSite(t *Target, cmd *cobra.Command, w *siteWide) {
	w.addTo(t, cmd, func(cmd *cobra.Command, volumes []*report.VolumeStatus) error {
		if !a.dryRun && a.mayAsk(cmd) {
			plan, err := w.callAll(cmd.Context(), t, w.items(volumes), true)
			if err != nil {
				return err
			}
			fmt.Fprintln(cmd.ErrOrStderr(), "After this command:")
			w.print(cmd.ErrOrStderr(), plan)
			if err := cli.Confirm(cmd, false, "Nothing has changed yet."); err != nil {
				return err
			}
		}
		return w.run(cmd.Context(), cmd, t, volumes, a.dryRun)
	})
}
