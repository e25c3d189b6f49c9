package ctl

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/cluster/admin"
	"clade/cluster/refusal"
	"clade/cluster/report"
	"clade/cluster/runtime"
	"clade/cluster/transfers"
	"clade/cluster/wire"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
	"clade/raid/blockmap/transfer"
)

// received is the result of snapshot receive.
type received struct {
	Volume string `json:"volume"`
	transfers.Received
	Created bool     `json:"created"`          // the volume
	Layout  string   `json:"layout,omitempty"` // of the volume, if it was created
	Deleted []string `json:"deleted"`          // snapshots, by --keep

	Before []transfers.Received `json:"before,omitempty"` // of several streams, all but the last
}

func snapshotReceiveCommand(t *Target) *cobra.Command {
	var where bool
	var keep int
	cmd := &cobra.Command{
		Use: "receive VOLUME", Short: "Read a snapshot that clade snapshot send has written from standard input", Args: cli.ExactArgs(1),
		Long: `Read a snapshot that clade snapshot send has written from standard input. If there is
no such volume, a thin one is made; one that is too small grows.

A whole snapshot needs a new volume, or a thin one that was never written. Changes
(send --from) need the older snapshot here, and no writes since. No host may have the
volume open, and none can write to it until the whole stream has come. Only then the
volume gets the snapshot. Several streams may follow each other.

What has come of an interrupted stream is kept: --where prints the number to give to
clade snapshot send --at, 0 if there is nothing to go on with.`,
		Example: "  ssh near clade snapshot send e7.1@monday | clade snapshot receive e9.3 --keep 30\n  clade snapshot receive e9.3 --where",
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case cmd.Flags().Changed("keep") && keep < 1:
				return cli.WrongUsage(cmd, "--keep %d: keep 1 or more; the next transfer goes by the newest one", keep)
			case where:
				return t.printWhere(cmd, args[0])
			case atTerminal(cmd.InOrStdin()):
				return cli.Fail(cli.Usage, "Put before it: clade snapshot send VOLUME@NAME |, or add: < FILE", "a snapshot is not read from a terminal")
			}
			return t.receive(cmd, args[0], keep)
		},
	}
	cmd.Flags().BoolVar(&where, "where", false, "only print the byte at which an interrupted transfer goes on")
	cmd.Flags().IntVar(&keep, "keep", 0, "afterwards delete all snapshots of the volume but so many of the newest (default: keep all)")
	return cmd
}

// receiver returns the volume that an argument names; nil: it can be made.
func (t *Target) receiver(ctx context.Context, arg string) (*report.VolumeStatus, error) {
	s, v, err := lookUp(ctx, t, arg, findVolume)
	if s == nil || refusal.CodeOf(err) != refusal.NotFound {
		return v, err
	}
	if at, err := cli.ParseAddress(arg); err == nil && at.Shelf != s.Shelf {
		return nil, cli.Refuse(refusal.NotFound, fmt.Sprintf("Is this the right cluster? Then write e%d.%d.", s.Shelf, at.Slot),
			"%s is not on this cluster's shelf, which is %d", arg, s.Shelf)
	}
	return nil, nil //nolint:nilnil // no volume is no error here
}

func (t *Target) printWhere(cmd *cobra.Command, arg string) error {
	v, err := t.receiver(cmd.Context(), arg)
	if err != nil {
		return err
	}
	var part wire.Receiving
	if v != nil {
		has, err := t.snapshots(cmd.Context(), v)
		if err != nil {
			return err
		}
		if has.Receiving != nil {
			part = *has.Receiving
		}
	}
	return t.Print(cmd, part, func(w io.Writer) { fmt.Fprintln(w, part.AtBytes) })
}

func (t *Target) receive(cmd *cobra.Command, arg string, keep int) error {
	ctx := cmd.Context()
	v, err := t.receiver(ctx, arg)
	if err != nil {
		return err
	}
	stdin := bufio.NewReader(cmd.InOrStdin())
	if _, err := stdin.Peek(1); errors.Is(err, io.EOF) {
		return cli.Fail(cli.Refused, "Has clade snapshot send failed?", "nothing has come on standard input")
	}
	stream, err := transfer.NewCutter(stdin)
	if err != nil {
		return cli.Fail(cli.Refused, "Nothing was changed.", "standard input: %w", err)
	}
	out := received{Created: v == nil, Deleted: []string{}}
	if v == nil {
		if v, err = t.createFor(ctx, arg, stream.Header()); err != nil {
			return err
		}
		out.Layout = v.Layout
	}
	out.Volume = v.Address
	if out.Received, err = t.pour(ctx, v, stream); err != nil {
		return err
	}
	if err := t.receiveRest(ctx, v, stdin, &out); err != nil {
		return fmt.Errorf("snapshot %s@%s is received, but not what follows it on standard input: %w", v.Address, out.Name, err)
	}
	if keep > 0 {
		if out.Deleted, err = t.prune(cmd, v, keep, out.ID); err != nil {
			return fmt.Errorf("snapshot %s@%s is received, but --keep has failed: %w", v.Address, out.Name, err)
		}
	}
	return t.Print(cmd, out, out.print)
}

// receiveRest receives the streams that follow the first one, as when files are given to cat.
func (t *Target) receiveRest(ctx context.Context, v *report.VolumeStatus, stdin *bufio.Reader, out *received) error {
	for {
		if _, err := stdin.Peek(1); errors.Is(err, io.EOF) {
			return nil
		}
		stream, err := transfer.NewCutter(stdin)
		if err != nil {
			return err
		}
		got, err := t.pour(ctx, v, stream)
		if err != nil {
			return err
		}
		out.Before, out.Received = append(out.Before, out.Received), got
	}
}

// lockedReader may be read by two goroutines: the HTTP client goes on reading a body for a moment after an early answer.
type lockedReader struct {
	mu sync.Mutex
	r  io.Reader
}

func (l *lockedReader) Read(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.r.Read(p)
}

func (r *received) print(w io.Writer) {
	if r.Created {
		fmt.Fprintf(w, "created thin volume %s, layout %s\n", r.Volume, r.Layout)
		if strings.HasSuffix(r.Layout, "+0") {
			fmt.Fprintln(w, "warning: this layout has no redundancy: if a disk fails, the volume loses data")
		}
	}
	for _, x := range append(slices.Clone(r.Before), r.Received) {
		if x.Had {
			fmt.Fprintf(w, "snapshot %s@%s was there already\n", r.Volume, x.Name)
		} else {
			fmt.Fprintf(w, "snapshot %s@%s is received, with %s of data\n", r.Volume, x.Name, humanize.IBytes(x.Bytes))
		}
	}
	for _, name := range r.Deleted {
		fmt.Fprintf(w, "snapshot %s@%s is deleted\n", r.Volume, name)
	}
}

// likeAddress matches what was meant as an address, and must not become the name of a volume.
var likeAddress = regexp.MustCompile(`^e\d+\.\d*$`)

// createFor makes the volume for a stream. The argument is its address, its slot, or its name.
func (t *Target) createFor(ctx context.Context, arg string, h *transfer.Header) (*report.VolumeStatus, error) {
	if h.Base != [16]byte{} || h.From > 0 {
		return nil, cli.Refuse(refusal.NotFound, "Send all of it, without --from and --at.",
			"there is no volume %q, and the stream has only a part of snapshot %q", arg, h.Name)
	}
	s, err := t.settled(ctx)
	if err != nil {
		return nil, err
	}
	c := &membership.Create{Name: arg, SizeBytes: h.Size, Thin: true}
	if c.Layout, c.Domain, err = chooseLayout(s, nil, true); err != nil {
		return nil, err
	}
	c.Layout.UnitBytes = 64 << 10
	slot, noSlot := strconv.Atoi(arg)
	if at, err := cli.ParseAddress(arg); err == nil {
		slot, noSlot = int(at.Slot), nil
	}
	switch {
	case noSlot == nil && (slot < 0 || slot > membership.MaxSlot):
		return nil, cli.UsageError("slot %d: 0 to %d", slot, membership.MaxSlot)
	case noSlot == nil:
		c.Name = fmt.Sprint("vol", slot)
	case likeAddress.MatchString(arg):
		_, err = cli.ParseAddress(arg)
	default:
		slot, err = chooseSlot(s)
	}
	if c.Slot = uint8(slot); err != nil {
		return nil, err
	}
	if err := c.Valid(); err != nil {
		return nil, cli.UsageError("%w", err)
	}
	reply, err := t.propose(ctx, c)
	if err != nil {
		return nil, err
	}
	var v *report.VolumeStatus
	_, err = t.WaitFor(ctx, appliedMax, func(s *runtime.Status) bool {
		v, _ = findVolume(s, cli.Address{Shelf: s.Shelf, Slot: c.Slot}.String()) // none yet
		return v != nil && v.ID == reply.Volume
	})
	return v, err
}

// pour sends a stream to a volume. If it succeeds, all of the stream has been read, also if the volume had it: so its sender succeeds, too.
func (t *Target) pour(ctx context.Context, v *report.VolumeStatus, one *transfer.Cutter) (got transfers.Received, err error) {
	stream := &lockedReader{r: one}
	resp, err := t.stream(ctx, http.MethodPost, admin.PathReceive, url.Values{"volume": {fmt.Sprint(v.ID)}}, stream)
	if err != nil {
		return got, fmt.Errorf("%s keeps what has come, see --where: %w", v.Address, err)
	}
	defer resp.Body.Close() //nolint:errcheck // it was read to its end, or is of no use
	if resp.StatusCode == http.StatusOK {
		err := json.NewDecoder(resp.Body).Decode(&got)
		if _, _ = io.Copy(io.Discard, stream); err == nil && one.Broken() != nil {
			err = cli.Fail(cli.Failed, "Whatever was to follow it has not been received.", "snapshot %s@%s was there already, but %w",
				v.Address, got.Name, one.Broken())
		}
		return got, err
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if e := (admin.Error{}); err == nil && json.Unmarshal(body, &e) == nil && e.AtBytes != nil {
		next := fmt.Sprintf("To go on, send it again with --at %d. Until then hosts cannot write to %s.", *e.AtBytes, v.Address)
		return got, refusal.WithCode(e.Code, cli.Fail(cli.Failed, next, "%s", e.Err))
	}
	resp.Body = io.NopCloser(bytes.NewReader(body))
	return got, apiError(resp)
}

// prune deletes the oldest snapshots of a volume until so many are left. The one that was just received stays, and those that are shown.
func (t *Target) prune(cmd *cobra.Command, v *report.VolumeStatus, keep int, received string) (deleted []string, err error) {
	has, err := t.snapshots(cmd.Context(), v)
	if err != nil {
		return nil, err
	}
	deleted = []string{}
	for _, x := range has.Snapshots[:max(len(has.Snapshots)-keep, 0)] {
		if x.ID == received {
			continue
		}
		_, err := t.askSnapshot(cmd.Context(), v, wire.SnapshotRequest{Op: wire.SnapshotDelete, Name: x.Name, ID: x.ID})
		switch {
		case refusal.CodeOf(err) == refusal.InUse:
			fmt.Fprintf(cmd.ErrOrStderr(), "snapshot %s@%s stays: %v\n", v.Address, x.Name, err)
		case err != nil:
			return deleted, err
		default:
			deleted = append(deleted, x.Name)
		}
	}
	return deleted, nil
}
