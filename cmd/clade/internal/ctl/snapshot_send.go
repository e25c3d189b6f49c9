package ctl

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/local/config"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

func snapshotSendCommand(t *Target) *cobra.Command {
	var from, at string
	cmd := &cobra.Command{
		Use: "send VOLUME@NAME", Short: "Write a snapshot to standard output, for clade snapshot receive", Args: cli.ExactArgs(1),
		Long: `Write a snapshot to standard output, for clade snapshot receive in this or another
cluster, or for a file. Blocks of zeros take no space in the stream.

With --from, the stream is incremental: it contains only the changes since an older
snapshot, which the receiver must have. To resume an interrupted transfer, repeat the
same --from, and pass the offset that clade snapshot receive --where prints as --at.`,
		Example: `  clade snapshot send e7.1@monday | ssh far clade snapshot receive e9.3
  clade snapshot send e7.1@tuesday --from monday | ssh far clade snapshot receive e9.3
  clade snapshot send e7.1@monday | zstd > monday.zst`,
		RunE: func(cmd *cobra.Command, args []string) error {
			offset, err := parseOffset(cmd, at)
			switch {
			case err != nil:
				return err
			case cmd.Flags().Changed("from") && from == "":
				return cli.WrongUsage(cmd, "--from needs the name of an older snapshot")
			case cli.IsTerminal(cmd.OutOrStdout()):
				return refusal.Fail(refusal.Usage, "Add: | ssh HOST clade snapshot receive VOLUME, or: > FILE", "a snapshot is not written to a terminal")
			}
			v, x, err := t.snapshots().find(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			if volume, name, ok := strings.Cut(from, "@"); ok {
				from = name
				if volume != "" {
					if of, err := t.volumes().find(cmd.Context(), volume); err != nil || of.ID != v.ID {
						return cli.WrongUsage(cmd, "--from %s@%s: name a snapshot of %s", volume, name, v.Address)
					}
				}
			}
			defer t.notices.onInterrupt("The stream is incomplete. To resume it, see: clade snapshot send --help")()
			return sendSnapshot(cmd, t, v, x, from, offset)
		},
	}
	cmd.Flags().StringVar(&from, "from", "", "send an incremental stream: only the changes since this snapshot")
	cmd.Flags().StringVar(&at, "at", "0", "resume at this byte offset of the volume")
	return cmd
}

// parseOffset reads --at: bytes, or a size with its unit.
func parseOffset(cmd *cobra.Command, text string) (uint64, error) {
	n, err := strconv.ParseUint(strings.TrimSpace(text), 10, 64)
	if err != nil {
		n, err = config.ParseSize(text)
	}
	if err != nil || text == "" {
		return 0, cli.WrongUsage(cmd, "--at %q: write the number that clade snapshot receive --where prints", text)
	}
	return n, nil
}

// counted counts what is read for a progress bar.
type counted struct {
	io.Reader
	bar *cli.Progress
	err error // of the reader
}

func (c *counted) Read(p []byte) (n int, err error) {
	n, c.err = c.Reader.Read(p)
	c.bar.Add(n)
	return n, c.err
}

func sendSnapshot(cmd *cobra.Command, t *Target, v *report.VolumeStatus, x *wire.Snapshot, from string,
	at uint64) error {
	query := url.Values{"volume": {fmt.Sprint(v.ID)}, "name": {x.Name}, "from": {from}, "at": {fmt.Sprint(at)}}
	resp, err := t.open(cmd.Context(), http.MethodGet, lowlevel.PathSend+"?"+query.Encode(), nil)
	if err != nil {
		return t.explain(err)
	}
	defer resp.Body.Close() //nolint:errcheck // it was read to its end, or is of no use
	stderr := cmd.ErrOrStderr()
	in := &counted{Reader: resp.Body, bar: cli.NewProgress(stderr, cli.IsTerminal(stderr), "sent", -1)}
	_, err = io.CopyBuffer(struct{ io.Writer }{cmd.OutOrStdout()}, in, make([]byte, 256<<10))
	in.bar.Finish()
	switch why := resp.Trailer.Get(lowlevel.TrailerError); {
	case err != nil && in.err != nil && in.err != io.EOF: //nolint:errorlint // readers return it as it is
		return refusal.Fail(refusal.Unreachable, resumeSend, "the node has stopped sending: %w", err)
	case err != nil:
		return cli.NoReader(err)
	case why != "":
		has, unknown := t.snapshots().list(cmd.Context(), v)
		return refusal.Fail(refusal.Failed, afterSend(has, unknown, x.ID, from), "the stream is incomplete: %s", why)
	}
	return nil
}

const resumeSend = "To resume, send it again with --at and the offset that clade snapshot receive --where prints."

// afterSend says what to do after a stream has broken off, given the source's snapshots now, or the
// error from listing them.
func afterSend(has *wire.SnapshotReply, listErr error, id, from string) string {
	exists := func(is func(wire.Snapshot) bool) bool { return slices.ContainsFunc(has.Snapshots, is) }
	gone := refusal.CodeOf(listErr) == refusal.NotFound
	if listErr == nil {
		hasSnapshot := exists(func(s wire.Snapshot) bool { return s.ID == id })
		hasBase := from == "" || exists(func(s wire.Snapshot) bool { return s.Name == from })
		gone = !hasSnapshot || !hasBase
	}
	if gone {
		return "This transfer cannot be resumed. On the receiver, discard it: clade snapshot receive VOLUME --abort"
	}
	return resumeSend
}
