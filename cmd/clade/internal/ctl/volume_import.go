package ctl

import (
	"bufio"
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cluster/snapcopy"
	"clade/cmd/clade/internal/cli"
	"clade/cmd/clade/internal/diskimage"
	"clade/raid"
	"clade/raid/blockmap/transfer"
)

// importSnapshot returns the name of the snapshot as which a volume receives an image.
func importSnapshot(image *diskimage.Image) string {
	return lowlevel.ImportSnapshot(hex.EncodeToString(image.ID[:]))
}

// importer turns an image into a snapshot stream, which a new volume receives.
type importer struct {
	createFlags
	env                   *commandEnv
	format                string
	raw, progress, dryRun bool
}

func volumeImportCommand(env *commandEnv) *cobra.Command {
	x := &importer{env: env}
	cmd := &cobra.Command{
		Use: "import FILE [NAME]", Short: "Create a volume from a disk image or a block device",
		Long: `Create a thin volume from a raw or qcow2 image, a block device, or standard input (-).
The data goes through the admin API, so no host or attachment is needed. Holes and zeros
are neither sent nor stored.

A source is refused if it is mounted, open for writing in QEMU, damaged, incomplete, or
partitioned for 4 KiB sectors. Other image formats, compressed files and qcow2 images
with a backing file are refused with the command that converts them. --raw copies a file
byte for byte, whatever its name and contents suggest.

Hosts cannot use the volume until the import is complete. If the import fails, the volume
is deleted. If the command was killed, repeat it with the same file to start over.

A pipe is first copied to a temporary file in TMPDIR or /var/tmp, unless it holds a raw
image and you give its --size. --if-not-exists recognizes a file by its size,
modification time and first 2 MiB.`,
		Example: `  clade volume import debian.qcow2 base
  clade volume import /dev/vg0/db db --size 200GiB --attach web1
  xz -dc disk.img.xz | clade volume import - vm1 --size 20GiB`,
		Args: cli.Args(cobra.RangeArgs(1, 2)),
		RunE: x.run,
	}
	x.add(cmd)
	fl := cmd.Flags()
	fl.StringVar(&x.format, "format", "", "format of the image: raw or qcow2 (default: detected)")
	fl.BoolVar(&x.raw, "raw", false, "copy the file's bytes unchanged, like --format raw")
	fl.BoolVar(&x.progress, "progress", false, "show progress even if stderr is not a terminal")
	fl.BoolVar(&x.dryRun, "dry-run", false, "check the request and the image's metadata, but create nothing")
	cmd.MarkFlagsMutuallyExclusive("raw", "format")
	fl.Lookup("name").Usage = "name, like the argument (default: the file's name without its extension)"
	fl.Lookup("size").Usage = "size of the volume, as in 10GiB (default: that of the image)"
	for _, name := range []string{"thin", "wait", "no-wait"} {
		fl.Lookup(name).Hidden = true
	}
	return env.repeat.addFlag(cmd)
}

func (x *importer) checkFlags(cmd *cobra.Command, args []string) error {
	if x.raw {
		x.format = diskimage.Raw
	}
	switch {
	case x.format != "" && x.format != diskimage.Raw && x.format != diskimage.Qcow2:
		return cli.WrongUsage(cmd, "--format %.40q: choose raw or qcow2; qemu-img converts other formats", x.format)
	case x.noWait:
		return cli.WrongUsage(cmd, "--no-wait is not possible, because this command sends the data")
	case cmd.Flags().Changed("thin") && !x.thin:
		return cli.WrongUsage(cmd, "an imported volume is thin")
	case args[0] == cli.StandardStream && cli.IsTerminal(cmd.InOrStdin()):
		return cli.WrongUsage(cmd, "standard input is a terminal: name a file, or use a pipe")
	}
	if err := x.takeName(cmd, args[1:]); err != nil {
		return err
	}
	stem := strings.TrimSuffix(filepath.Base(args[0]), filepath.Ext(args[0]))
	if args[0] != cli.StandardStream && service.CheckVolumeSpec(api.VolumeSpec{Name: stem, SizeBytes: 1 << 20}) == nil {
		x.name = cmp.Or(x.name, stem)
	}
	return checkClusterSlot(cmd, x.env.node, max(x.slot, 0))
}

func (x *importer) run(cmd *cobra.Command, args []string) error {
	if err := x.checkFlags(cmd, args); err != nil {
		return err
	}
	spec, err := x.spec(cmd)
	if err != nil {
		return err
	}
	input, opt := cmd.InOrStdin(), diskimage.Options{Path: "FILE", Format: x.format, NeedSize: spec.SizeBytes == 0}
	x.from = "standard input"
	if path := args[0]; path != cli.StandardStream {
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		defer file.Close() //nolint:errcheck // it was only read
		input, opt.Path, x.from = file, path, path
	}
	opened := cli.SayIfSlow(cmd.ErrOrStderr(), "reading "+x.from+" ...")
	image, err := diskimage.Open(input, opt)
	opened()
	if err != nil {
		return x.failure(err, "No volume was created.")
	}
	defer image.Close()
	spec.SizeBytes = cmp.Or(spec.SizeBytes, uint64(image.Size))
	if spec.SizeBytes < uint64(image.Size) {
		return cli.WrongUsage(cmd, "--size %s is less than the image's %d bytes; leave it out", x.size, image.Size)
	}
	spec.Thin, spec.Receives, spec.DryRun = true, hex.EncodeToString(image.ID[:]), x.dryRun
	return x.createVolume(cmd, spec, image)
}

// failure names the image in an error, and adds what became of the volume to its advice.
func (x *importer) failure(cause error, outcome string) error {
	out := refusal.Failure{Code: refusal.Failed, Err: cause}
	if known, ok := errors.AsType[*refusal.Failure](cause); ok {
		out = *known
	}
	out.Err = fmt.Errorf("cannot import %s: %w", x.from, out.Err)
	out.Next = strings.TrimSpace(out.Next + "\n" + outcome)
	return refusal.WithCode(refusal.CodeOf(cause), &out)
}

func (x *importer) createVolume(cmd *cobra.Command, spec api.VolumeSpec, image *diskimage.Image) error {
	ctx, env := cmd.Context(), x.env
	if old := x.stoppedCopy(ctx, env.node); old != nil {
		if err := x.checkRestart(ctx, old, spec.Receives); err != nil {
			return err
		}
		if x.dryRun {
			return env.out.effects(cmd, "The unfinished import into volume "+named(old)+" starts over.")
		}
		unfinished := &api.Volume{ID: uint64(old.ID), Address: old.Address}
		if err := env.node.volumes().discardCopy(ctx, unfinished); err != nil {
			return err
		}
	}
	v, err := requestVolume(ctx, env, spec)
	switch {
	case err != nil:
		return err
	case env.repeat.found() && v.Health == "receiving":
		return refusal.Refuse(refusal.InUse, "Try again.", "the import into volume %s is not complete", v.Name)
	case env.repeat.found():
	case x.dryRun:
		return env.out.effects(cmd, fmt.Sprintf("Volume %s (%s, layout %s) is created from %s.",
			v.Name, humanize.IBytes(v.SizeBytes), v.Layout, x.from), "The image's data was not checked.")
	default:
		if err := x.fill(cmd, v, image); err != nil {
			return err
		}
	}
	// Status learns from the owner, a moment later, that the volume is complete.
	_, err = env.node.WaitFor(ctx, 15*time.Second, func(s *report.LocalStatus) bool {
		now := s.Volume(raid.VolumeID(v.ID))
		return now != nil && now.Space != nil && now.Space.Known && !now.Space.Receiving
	})
	if err != nil {
		return refusal.Fail(refusal.Failed, "See: clade status", "volume %s is not served yet: %w", v.Name, err)
	}
	return x.await(cmd, env, v.Name, raid.VolumeID(v.ID))
}

// checkRestart returns an error unless a volume holds nothing but a part of the image with this id.
func (x *importer) checkRestart(ctx context.Context, v *report.VolumeStatus, id string) error {
	has, err := x.env.node.snapshots().list(ctx, v)
	if err != nil || (v.CopyOf == id && has.Receiving != nil && has.Receiving.ID == id) {
		return err
	}
	return refusal.Refuse(refusal.Exists, "Choose another name, or delete it: "+
		refusal.Command("volume", "delete", v.Address), "volume %s exists, with another unfinished transfer", named(v))
}

// fill sends the image to the new volume, and deletes the volume if that fails.
func (x *importer) fill(cmd *cobra.Command, v *api.Volume, image *diskimage.Image) error {
	env := x.env
	ctx, stop := cli.Interruptible(cmd.Context())
	defer stop()
	if err := x.send(ctx, cmd.ErrOrStderr(), v, image); err != nil {
		if ctx.Err() != nil {
			err = errors.New("interrupted")
		}
		return x.failure(err, importOutcome(v, env.node.volumes().discardCopy(context.WithoutCancel(ctx), v)))
	}
	if padding := v.SizeBytes - uint64(image.Size); padding > 0 {
		text := fmt.Sprintf("note: the image has %d bytes, and is padded with %d bytes of zeros", image.Size, padding)
		if image.HasGPT() {
			text += ". To move its backup GPT to the new end, run on a host: sfdisk --relocate gpt-bak-std DEVICE"
		}
		fmt.Fprintln(cmd.ErrOrStderr(), cli.Wrap(text, "  ", cli.Columns))
	}
	// The snapshot would keep the space of everything that hosts overwrite.
	created := &report.VolumeStatus{ID: raid.VolumeID(v.ID), Name: v.Name, Address: v.Address}
	if err := env.node.snapshots().delete(ctx, created, hex.EncodeToString(image.ID[:])); err != nil {
		warn(cmd, fmt.Sprintf("the import is complete, but its snapshot %s@%s stays: %v",
			v.Name, importSnapshot(image), err))
	}
	return nil
}

// importOutcome says what became of a failed import's volume, given the result of deleting it. If
// the volume is gone, its address may already belong to another one, which must not be deleted.
func importOutcome(v *api.Volume, deleteErr error) string {
	switch {
	case deleteErr == nil:
		return "No volume was created."
	case refusal.CodeOf(deleteErr) == refusal.NotFound:
		return "Another command deleted the volume, or started the import over. See: clade volume list"
	}
	return "Delete the unfinished volume: " + refusal.Command("volume", "delete", v.Address)
}

func (x *importer) send(ctx context.Context, stderr io.Writer, v *api.Volume, image *diskimage.Image) error {
	total := cmp.Or(image.Size, int64(v.SizeBytes))
	progress := cli.NewProgress(stderr, x.progress || cli.IsTerminal(stderr), "importing", total)
	if x.progress {
		progress.AtOnce()
	}
	defer progress.Finish()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	body, stream := io.Pipe()
	context.AfterFunc(ctx, func() { _ = body.Close() }) // the input may block forever
	written := make(chan error, 1)
	go func() {
		err := streamImage(stream, image, v.SizeBytes, progress)
		written <- err
		_ = stream.CloseWithError(err) // it never fails
	}()
	resp, err := postStream(ctx, x.env.node, v.ID, body)
	if err == nil {
		defer resp.Body.Close() //nolint:errcheck // it was only read
		err = json.NewDecoder(resp.Body).Decode(&snapcopy.Received{})
	}
	if err == nil || len(written) > 0 {
		if cause := <-written; cause != nil && !errors.Is(cause, io.ErrClosedPipe) {
			return cause
		}
	}
	return x.env.node.explain(err)
}

// streamImage writes an image as a snapshot stream. After an error, the stream lacks its end.
func streamImage(w io.Writer, image *diskimage.Image, sizeBytes uint64, progress *cli.Progress) error {
	buffered := bufio.NewWriterSize(w, 256<<10)
	stream, err := transfer.NewWriter(buffered,
		transfer.Header{ID: image.ID, Name: importSnapshot(image), TimeMs: time.Now().UnixMilli(), Size: sizeBytes})
	if err != nil {
		return err
	}
	piped := image.Size == 0
	err = image.Walk(func(offset int64, data []byte) error {
		end := offset + int64(len(data))
		if uint64(end) > sizeBytes {
			return fmt.Errorf("it is larger than --size, %d bytes", sizeBytes)
		}
		progress.Add(int(end - progress.Count()))
		// Zeros emits a record per GiB of zeros, so a blank device does not cause a timeout.
		return cmp.Or(stream.Data(uint64(offset), data), stream.Zeros(uint64(end), 0), buffered.Flush())
	})
	if err != nil {
		return err
	}
	if piped && uint64(image.Size)+raid.BlockBytes <= sizeBytes && !image.Described() {
		return refusal.Fail(refusal.Failed,
			"Check the command that produced it. If the image is complete, omit --size, and grow the volume later.",
			"it ended after %d of the %d bytes of --size", image.Size, sizeBytes)
	}
	return cmp.Or(stream.Close(), buffered.Flush())
}
