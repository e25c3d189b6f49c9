package ctl

import (
	"bufio"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/volref"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/cluster/snapcopy"
	"clade/cmd/clade/internal/cli"
	"clade/raid"
	"clade/raid/blockmap/transfer"
)

// received is the result of snapshot receive.
type received struct {
	Volume     string `json:"volume"`
	volumeName string
	access     string // of the volume, if it was created
	snapcopy.Received
	Created bool     `json:"created"`          // the volume
	Layout  string   `json:"layout,omitempty"` // of the volume, if it was created
	Deleted []string `json:"deleted"`          // snapshots, by --keep

	Before []snapcopy.Received `json:"before,omitempty"` // of several streams, all but the last
}

// receiveFlags are the flags of snapshot receive that apply to a transfer.
type receiveFlags struct {
	keep   int
	class  string
	access accessFlags
}

func snapshotReceiveCommand(env *commandEnv) *cobra.Command {
	var where, abort, dryRun bool
	var f receiveFlags
	cmd := &cobra.Command{
		Use: "receive VOLUME", Args: cli.ExactArgs(1),
		Short: "Receive a stream from clade snapshot send on standard input",
		Long: `Receive a stream from clade snapshot send on standard input. If the volume does not exist,
a thin volume is created; if it is too small, it grows.

A full stream needs a new volume, or a thin one that was never written. An incremental
stream (send --from) needs its base snapshot here, and no writes since that snapshot.
Several streams may follow each other. No host may have the volume open, and hosts can
neither read nor write it until the stream is complete. Exported snapshots stay readable.

An interrupted transfer can be resumed: --where prints the offset to pass to clade
snapshot send --at, or 0. --abort discards it instead, and returns the volume to the base
snapshot; without a base, the volume stays closed until it receives a full stream. An
unfinished transfer is also discarded when another volume needs its space.

--keep counts received and manual snapshots. It neither counts nor deletes scheduled and
temporary snapshots or recovery points, and does not count before-rollback snapshots.`,
		Example: `  ssh near clade snapshot send e7.1@monday | clade snapshot receive e9.3 --keep 30
  clade snapshot receive e9.3 --where
  clade snapshot receive e9.3 --abort`,
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case cmd.Flags().Changed("keep") && f.keep < 1:
				return cli.WrongUsage(cmd, "--keep %d: keep 1 or more; the next transfer needs the newest one", f.keep)
			case abort && (where || f.keep > 0):
				return cli.WrongUsage(cmd, "--abort cannot be combined with --where or --keep")
			case dryRun && f.keep > 0:
				return rehearseKeep(cmd, env, args[0], f.keep)
			case dryRun && !abort:
				return cli.WrongUsage(cmd, "--dry-run needs --abort or --keep")
			case dryRun:
				return rehearseAbort(cmd, env, args[0])
			case abort:
				return abortReceive(cmd, env, args[0])
			case where:
				return printWhere(cmd, env, args[0])
			case cli.IsTerminal(cmd.InOrStdin()):
				return refusal.Fail(refusal.Usage, "Put before it: clade snapshot send VOLUME@NAME |, or add: < FILE", "a snapshot is not read from a terminal")
			}
			defer env.node.notices.onInterrupt("Hosts cannot use a partly received volume until you resume " +
				"or --abort the transfer. See: " + refusal.Command("snapshot", "receive", args[0], "--where"))()
			return f.receive(cmd, env, args[0])
		},
	}
	cmd.Flags().BoolVar(&where, "where", false, "only print the byte offset at which an interrupted transfer resumes")
	cmd.Flags().BoolVar(&abort, "abort", false, "discard the volume's unfinished transfer or copy")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what --abort or --keep would delete")
	cmd.Flags().IntVar(&f.keep, "keep", 0,
		"afterwards, delete all but this number of the newest snapshots (default: keep all)")
	cmd.Flags().StringVar(&f.class, "class", "",
		"disk class of a new volume (default: the source's if that is in this cluster, or chosen)")
	f.access.add(cmd)
	return cmd
}

// findDestination returns the volume that an argument names; nil: it can be made.
func findDestination(ctx context.Context, t *Target, arg string) (*report.VolumeStatus, error) {
	s, v, err := lookUp(ctx, t, arg, findVolume)
	if s.LocalStatus == nil || refusal.CodeOf(err) != refusal.NotFound {
		return v, err
	}
	if at, err := volref.ParseAddress(arg); err == nil {
		if _, err := slotAt(s.LocalStatus, at); err != nil {
			return nil, err
		}
	}
	return nil, nil //nolint:nilnil // no volume is no error here
}

func printWhere(cmd *cobra.Command, env *commandEnv, arg string) error {
	v, err := findDestination(cmd.Context(), env.node, arg)
	if err != nil {
		return noAnswerIsUnreachable(err)
	}
	var part wire.Receiving
	if v != nil {
		has, err := env.node.snapshots().list(cmd.Context(), v)
		if err != nil {
			return err
		}
		if has.Receiving != nil {
			part = *has.Receiving
		}
	}
	return env.out.print(cmd, part, func(w io.Writer) { fmt.Fprintln(w, part.AtBytes) })
}

func rehearseAbort(cmd *cobra.Command, env *commandEnv, arg string) error {
	v, err := env.node.volumes().find(cmd.Context(), arg)
	if err != nil {
		return noAnswerIsUnreachable(err)
	}
	has, err := env.node.snapshots().list(cmd.Context(), v)
	if err != nil {
		return err
	}
	if has.Receiving == nil || has.Receiving.Discarded {
		return env.out.effects(cmd, fmt.Sprintf("Volume %s has no unfinished transfer.", named(v)))
	}
	return env.out.effects(cmd, fmt.Sprintf("The unfinished transfer into volume %s is discarded. It has reached %s.",
		named(v), humanize.IBytes(has.Receiving.AtBytes)))
}

// rehearseKeep names what --keep would delete after one more snapshot. It reads no stream.
func rehearseKeep(cmd *cobra.Command, env *commandEnv, arg string, keep int) error {
	v, err := findDestination(cmd.Context(), env.node, arg)
	if err != nil {
		return noAnswerIsUnreachable(err)
	}
	var names []string
	if v != nil {
		has, err := env.node.snapshots().list(cmd.Context(), v)
		if err != nil {
			return err
		}
		for _, x := range beyondKeep(has.Snapshots, keep-1) {
			if len(x.PinnedBy) == 0 {
				names = append(names, x.Name)
			}
		}
	}
	return env.out.effects(cmd, "After one new snapshot, --keep deletes: "+listOrNone(names)+".",
		"The stream was not read or checked.")
}

// abortReceive discards a volume's unfinished copy. It succeeds if there is none.
func abortReceive(cmd *cobra.Command, env *commandEnv, arg string) error {
	ctx := cmd.Context()
	v, err := env.node.volumes().find(ctx, arg)
	if err != nil {
		return err
	}
	aborted, err := env.node.snapshots().askOwner(ctx, v, wire.SnapshotRequest{Op: wire.SnapshotAbort})
	if err != nil {
		return err
	}
	has, err := env.node.snapshots().list(ctx, v)
	if err != nil {
		return err
	}
	text := "the unfinished transfer into " + v.Address + " is discarded"
	switch {
	case has.Receiving != nil:
		text += ". The volume is empty, and closed to hosts until it receives a full stream. To delete it: " +
			refusal.Command("volume", "delete", v.Address)
	case aborted.Discarded:
		text += "; the volume is back at its base snapshot"
	default:
		text = "volume " + v.Address + " has no unfinished transfer"
	}
	return env.out.print(cmd, map[string]any{"volume": v.Address, "discarded": aborted.Discarded},
		func(w io.Writer) { fmt.Fprintln(w, text) })
}

func (f *receiveFlags) receive(cmd *cobra.Command, env *commandEnv, arg string) error {
	ctx := cmd.Context()
	spec := api.VolumeSpec{Class: f.class}
	if err := f.access.enter(cmd, &spec); err != nil {
		return err
	}
	v, err := findDestination(ctx, env.node, arg)
	if err != nil {
		return err
	}
	if v != nil && f.class != "" && f.class != string(v.Class) {
		return refusal.Refuse(refusal.Exists, "Leave out --class, or first: "+
			refusal.Command("volume", "migrate", v.Address, "--class", f.class),
			"volume %s exists, and is not of class %q", named(v), f.class)
	}
	stdin := bufio.NewReader(cmd.InOrStdin())
	if _, err := stdin.Peek(1); errors.Is(err, io.EOF) {
		return refusal.Fail(refusal.Refused, "Has clade snapshot send failed?", "nothing has come on standard input")
	}
	stream, err := transfer.NewCutter(stdin)
	if err != nil {
		return refusal.Fail(refusal.Refused, "Nothing was changed.", "standard input: %w", err)
	}
	out := received{Created: v == nil, Deleted: []string{}}
	if v == nil {
		if v, err = createDestination(ctx, env, arg, stream.Header(), spec); err != nil {
			return err
		}
		out.Layout, out.access = v.Layout, accessText(v)
		if s, err := env.node.Status(ctx); err == nil && volumeClassText(s, v) != "" {
			out.access = "class " + volumeClassText(s, v) + ", " + out.access
		}
	} else if f.access.restricts() && !restricted(v) {
		warn(cmd, fmt.Sprintf("volume %s exists, so it stays open to all hosts. To restrict it: %s", named(v),
			refusal.Command("volume", "attach", v.Address, "HOST")))
	}
	out.Volume, out.volumeName = v.Address, v.Name
	receiver := streamReceiver{node: env.node, volume: v}
	if out.Received, err = receiver.receive(ctx, stream); err != nil {
		out.printCreated(cmd.ErrOrStderr()) // the volume stays, and a resumed transfer will not mention it
		return err
	}
	if out.StrictSkipped && !v.Strict {
		warn(cmd, fmt.Sprintf("the source is strict, but volume %s is not. After clade upgrade finish, run: %s",
			named(v), refusal.Command("volume", "strict", v.Address, "on")))
	}
	if err := receiver.receiveRest(ctx, stdin, &out); err != nil {
		return fmt.Errorf("snapshot %s@%s is received, but not what follows it on standard input: %w", v.Address, out.Name, err)
	}
	if f.keep > 0 {
		if out.Deleted, err = receiver.prune(cmd, f.keep, out.ID); err != nil {
			return fmt.Errorf("snapshot %s@%s is received, but --keep has failed: %w", v.Address, out.Name, err)
		}
	}
	if out.Created && !strings.HasSuffix(out.Layout, "+0") { // printCreated has the warning for that layout
		checkProtection(cmd, env.node, v.ID, true)
	}
	warnIfFull(cmd, env.node)
	return env.out.print(cmd, out, out.print)
}

func (r *received) printCreated(w io.Writer) {
	if r.Created {
		fmt.Fprintf(w, "created thin volume %s, layout %s, %s\n", r.Volume, r.Layout, r.access)
		if strings.HasSuffix(r.Layout, "+0") {
			fmt.Fprintln(w, "warning: this layout has no redundancy: if a disk fails, the volume loses data")
		}
	}
}

func (r *received) print(w io.Writer) {
	r.printCreated(w)
	for _, x := range append(slices.Clone(r.Before), r.Received) {
		if x.Had {
			fmt.Fprintf(w, "snapshot %s@%s was there already\n", r.Volume, x.Name)
		} else {
			fmt.Fprintf(w, "snapshot %s@%s is received, with %s of data, into volume %s\n",
				r.Volume, x.Name, humanize.IBytes(x.Bytes), r.volumeName)
		}
	}
	if r.Had && !r.Same {
		fmt.Fprintf(w, "nothing was restored, and the volume keeps any later writes. To return to the snapshot: %s\n",
			refusal.Command("snapshot", "rollback", r.Volume+"@"+r.Name))
	}
	for _, name := range r.Deleted {
		fmt.Fprintf(w, "snapshot %s@%s is deleted\n", r.Volume, name)
	}
}

// slotAt returns the slot of an address on one of the cluster's shelves.
func slotAt(s *report.LocalStatus, at volref.Address) (int, error) {
	slots := report.SlotsOf(s.Status)
	slot, ours := slots.At(at.Shelf, at.Slot)
	switch {
	case ours:
		return slot, nil
	case slots.Several():
		return 0, refusal.Refuse(refusal.NotFound, "Is this the right cluster? See clade shelf list.",
			"%s is on none of this cluster's shelves", at)
	}
	return 0, refusal.Refuse(refusal.NotFound, fmt.Sprintf("Is this the right cluster? Then write e%d.%d.", s.Shelf,
		at.Slot),
		"%s is not on this cluster's shelf, which is %d", at, s.Shelf)
}

// likeAddress matches what was meant as an address, and must not become the name of a volume.
var likeAddress = regexp.MustCompile(`^e\d+\.\d*$`)

// createDestination makes the volume for a stream. The argument is its address, its slot, or its
// name.
func createDestination(ctx context.Context, env *commandEnv, arg string, h *transfer.Header, spec api.VolumeSpec) (
	*report.VolumeStatus, error) {
	if h.Base != [16]byte{} || h.From > 0 {
		return nil, refusal.Refuse(refusal.NotFound, "Send a full stream, without --from and --at.",
			"there is no volume %q, and the stream has only a part of snapshot %q", arg, h.Name)
	}
	spec.SizeBytes, spec.Thin, spec.Receives = h.Size, true, hex.EncodeToString(h.ID[:])
	slot, noSlot := strconv.Atoi(arg)
	switch at, noAddress := volref.ParseAddress(arg); {
	case noAddress == nil:
		s, err := env.node.Status(ctx)
		if err == nil {
			slot, err = slotAt(s, at)
		}
		if err != nil {
			return nil, err
		}
		spec.Slot = &slot
	case noSlot == nil:
		spec.Slot = &slot
	case likeAddress.MatchString(arg):
		return nil, noAddress
	default:
		spec.Name = arg
	}
	v, err := requestVolume(ctx, env, spec)
	if err != nil {
		return nil, err
	}
	return env.node.volumes().changed(ctx, &report.VolumeStatus{ID: raid.VolumeID(v.ID), Address: v.Address})
}
