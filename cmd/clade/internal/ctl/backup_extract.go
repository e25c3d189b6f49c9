package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/cluster/backup"
	"clade/cluster/backup/restore"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

const salvageUsage = "skip damaged data, and list the missing ranges; if there are any, exit with 1"

func printGaps(w io.Writer, r restore.Result) {
	if len(r.Gaps) > 0 {
		fmt.Fprintf(w, "warning: %s is incomplete. These ranges are missing, and read as zeros:\n", r.Name+r.File)
	}
	for _, gap := range r.Gaps {
		fmt.Fprintf(w, "  offset %d, %d bytes\n", gap.Offset, gap.Bytes)
	}
}

type extractFlags struct {
	backupSource
	salvage, force, dryRun bool
}

func backupExtractCommand(env *commandEnv) *cobra.Command {
	var f extractFlags
	cmd := &cobra.Command{
		Use: "extract VOLUME[@TIME] FILE", Short: "Write a backup to a raw image file", Args: cli.ExactArgs(2),
		Long: `Write a backup to a sparse raw image file. The file appears only when it is complete.

TIME selects the newest backup at or before that time or age. Give its zone, such as Z.
With a directory or URL and
--key-file, this command needs no cluster.`,
		Example: "  clade backup extract db db.img --from /mnt/nas/clade --key-file nas.key",
		RunE:    func(cmd *cobra.Command, args []string) error { return f.extract(cmd, env, args[0], args[1]) },
	}
	f.add(cmd)
	cmd.Flags().BoolVar(&f.salvage, "salvage", false, salvageUsage)
	cmd.Flags().BoolVar(&f.force, "force", false, "replace the file if it exists")
	return cli.WithDryRun(&f.dryRun, cmd)
}

func (f *extractFlags) extract(cmd *cobra.Command, env *commandEnv, source, file string) error {
	if err := f.selectName(&f.query.Volume, source); err != nil {
		return err
	}
	switch info, err := os.Lstat(file); {
	case file == "" || file == cli.StandardStream || (err == nil && !info.Mode().IsRegular()):
		return refusal.UsageError("%q: the image must be a regular file, because it is written out of order", file)
	case err == nil && !f.force:
		return refusal.Refuse(refusal.Exists, "Choose another name, or add --force.", "%s exists", file)
	}
	f.longJob = !f.dryRun
	c, err := f.open(cmd.Context(), env.node, false)
	if err != nil {
		return err
	}
	defer env.node.backups().reportDamage(cmd, c)
	b, err := c.find(cmd, f.query, func(text string) { warn(cmd, text) })
	if err != nil {
		return err
	}
	if f.dryRun {
		return env.out.effects(cmd, fmt.Sprintf("Backup %s@%s is written to %s, and replaces any file of that name.",
			f.query.Volume, b.Stamp(), file))
	}
	ctx, stop := cli.Interruptible(cmd.Context())
	defer stop()
	if c.continues(b.Series) {
		defer env.node.backups().pin(ctx, b)()
	}
	out := restore.ResultOf(b, b.Volume(f.query.Volume))
	out.File = file
	report, finish := showTransfer(cmd, "extracting "+out.Source)
	err = writeImage(file, out.SizeBytes, func(image *os.File) (err error) {
		to := backup.Target{Salvage: f.salvage, Progress: report, Write: spanWriter(image)}
		out.Gaps, err = c.Restore(ctx, b, out.Source, to)
		return err
	})
	finish()
	if errors.Is(err, backup.ErrDamaged) {
		return refusal.Fail(refusal.Failed, restore.SalvageAdvice, "%s was not written: %w", file, err)
	} else if err != nil {
		return fmt.Errorf("%s was not written: %w", file, err)
	}
	err = env.out.print(cmd, out, func(w io.Writer) {
		fmt.Fprintf(w, "extracted %s@%s to %s (%s)\n", out.Source, out.Time, file, humanize.IBytes(out.SizeBytes))
		printGaps(w, out)
	})
	return cmp.Or(err, incomplete(out))
}

// incomplete returns an error if a salvage has left gaps, so that no script takes it for a success.
func incomplete(results ...restore.Result) error {
	for _, r := range results {
		if len(r.Gaps) > 0 {
			return refusal.Fail(refusal.Failed, "Check its file system before you use it.",
				"%s was salvaged, but lacks data", r.Name+r.File)
		}
	}
	return nil
}

// writeImage gives a file its name only after fill has succeeded.
func writeImage(file string, size uint64, fill func(*os.File) error) error {
	image, err := os.CreateTemp(filepath.Dir(file), filepath.Base(file)+".partial-")
	if err != nil {
		return err
	}
	if err = image.Truncate(int64(size)); err == nil {
		err = fill(image)
	}
	if err == nil {
		err = image.Sync()
	}
	if err = cmp.Or(err, image.Close()); err != nil {
		return errors.Join(err, os.Remove(image.Name()))
	}
	return os.Rename(image.Name(), file)
}

func spanWriter(w io.WriterAt) func(context.Context, []backup.Span, []byte) error {
	return func(_ context.Context, spans []backup.Span, data []byte) error {
		for _, s := range spans {
			if _, err := w.WriteAt(data[:s.Bytes], int64(s.Offset)); err != nil {
				return err
			}
			data = data[s.Bytes:]
		}
		return nil
	}
}
