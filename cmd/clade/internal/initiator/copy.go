package initiator

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/cluster/core/volref"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/cmd/clade/internal/diskimage"
)

var errIsFile = errors.New("a file")

func (o *Options) copyCommand() *cobra.Command {
	t := &transferOptions{o: o}
	var verify bool
	cmd := &cobra.Command{
		Use:   "copy SOURCE DESTINATION",
		Short: "Copy a file to a volume, or a volume to a file",
		Long: `Copy a file to a volume, or a volume to a file. One of the two is a volume's
address, as in e7.1, or with --nvme its name. Write a file with such a name as
./e7.1. A volume name that is also an existing file is refused. The file - is
standard input or output.

Bytes are copied unchanged. To create a volume from a qcow2 or sparse image, use
clade volume import.

Over AoE, the holes of a thin volume are skipped. Files are written sparse.
With --verify everything is read back and its SHA-256 compared.`,
		Example: "  clade initiator copy -i eth1 disk.img e7.1 --verify\n  clade initiator copy -i eth1 e7.1 - | gzip >backup.img.gz\n" +
			"  gunzip <backup.img.gz | clade initiator copy -i eth1 - e7.1",
		Args: cli.Args(cobra.ExactArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := t.parse(); err != nil {
				return err
			}
			if o.Shelf >= 0 || o.Slot >= 0 {
				return refusal.UsageError("copy takes the volume as an argument, not as --shelf and --slot")
			}
			if err := resolveNamesAmongFiles(cmd.Context(), args, o.nvme.resolveNames); err != nil {
				return err
			}
			_, sourceErr := volref.ParseAddress(args[0])
			_, targetErr := volref.ParseAddress(args[1])
			if sourceErr == nil && targetErr == nil { // a device may stand for its volume, or be the file
				if strings.HasPrefix(args[0], volref.Etherd) {
					sourceErr = errIsFile
				} else if strings.HasPrefix(args[1], volref.Etherd) {
					targetErr = errIsFile
				}
			}
			if (sourceErr == nil) == (targetErr == nil) {
				return refusal.UsageError("copy %s %s: exactly one of the two has to be a volume's address, "+
					"as in e7.1, or with --nvme an attached volume's name; write a file as ./NAME", args[0], args[1])
			}
			if o.JSON && args[1] == cli.StandardStream {
				return refusal.UsageError("--json and the data would both go to standard output: name a file")
			}
			defer untilSignal(cmd)()
			if targetErr == nil {
				return o.copyToVolume(cmd, t, args[0], args[1], verify)
			}
			return o.copyToFile(cmd, t, args[0], args[1], verify)
		},
	}
	t.flags(cmd)
	cmd.Flags().BoolVar(&verify, "verify", false, "read everything back and compare the SHA-256")
	return withDryRun(&t.dryRun, transferChecks, cmd)
}

func (o *Options) copyToVolume(cmd *cobra.Command, t *transferOptions, file, volume string, verify bool) error {
	r, size, err := openInput(cmd, file)
	if err != nil {
		return err
	}
	defer func() { _ = r.Close() }()
	input := warnIfImage(cmd, r, file, size)
	if t.dryRun {
		return t.withVolume(cmd, []string{volume}, func(_ context.Context, v *connected) error {
			return v.rehearseWrite(cmd, size, 0)
		})
	}
	f, ok := r.(*os.File)
	if !ok || size < 0 {
		return t.withVolume(cmd, []string{volume}, func(ctx context.Context, v *connected) error {
			return v.copyFromStream(ctx, cmd, input, size, verify)
		})
	}
	return t.withVolume(cmd, []string{volume}, func(ctx context.Context, v *connected) error {
		if roundUp(size) > v.size {
			return refusal.UsageError("%s has %d bytes, %s only %d", file, size, v.at, v.size)
		}
		started := time.Now()
		title, find := "copy to "+v.at.String(), either(v.findData, fileData(f)) // old data must be zeroed
		done, err := v.pieces(ctx, title, roundUp(size), find, func(ctx context.Context, off int64, p []byte) error {
			n, err := f.ReadAt(p, off)
			if err != nil && !(errors.Is(err, io.EOF) && off+int64(n) == size) {
				return fmt.Errorf("%s at %d: %w", file, off, err)
			}
			clear(p[n:]) // the rest of the last sector
			return v.write(ctx, p, off)
		})
		if err != nil {
			return v.unfinished(ctx, err, done, roundUp(size),
				v.at.String()+" holds a part of "+file+" only: copy it again.")
		}
		return v.copied(cmd, f, file, size, time.Since(started), verify)
	})
}

// warnIfImage warns if the input is not a raw image, and returns a reader of all its bytes.
func warnIfImage(cmd *cobra.Command, r io.Reader, name string, size int64) io.Reader {
	check := func(file io.ReaderAt, size int64) {
		if format := diskimage.Detect(file, size); format != nil {
			fmt.Fprintf(cmd.ErrOrStderr(), "warning: this is a %s file, not a raw image, and is copied unchanged.\n"+
				"  For a usable disk, see: %s\n", format.Name, refusal.Command("volume", "import", name))
		}
	}
	if file, ok := r.(*os.File); ok && size >= 0 {
		check(file, size)
		return r
	}
	return &sniffer{Reader: r, check: check}
}

// sniffer checks the first bytes of a pipe when they arrive, since waiting for them could block.
type sniffer struct {
	io.Reader
	check func(head io.ReaderAt, size int64)
}

func (s *sniffer) Read(p []byte) (int, error) {
	n, err := s.Reader.Read(p)
	if n > 0 && s.check != nil {
		s.check(bytes.NewReader(p[:n]), int64(n))
		s.check = nil
	}
	return n, err
}

func (o *Options) copyToFile(cmd *cobra.Command, t *transferOptions, volume, file string, verify bool) error {
	return t.withVolume(cmd, []string{volume}, func(ctx context.Context, v *connected) (err error) {
		if t.dryRun {
			return o.printEffect(cmd, "%s is overwritten with the %s of %s.",
				file, humanize.IBytes(uint64(v.size)), v.at)
		}
		if streams(file) {
			return v.copyToStream(ctx, cmd, file, verify)
		}
		f, err := os.OpenFile(file, os.O_RDWR|os.O_CREATE, 0o644)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, f.Close()) }()
		size := v.size
		st, err := f.Stat()
		sparse, find := err == nil && st.Mode().IsRegular(), dataFinder(allData)
		if sparse { // a block device needs its zeros written
			if err := errors.Join(f.Truncate(0), f.Truncate(size)); err != nil {
				return err
			}
			find = v.findData
		}
		started := time.Now()
		title := "copy from " + v.at.String()
		done, err := v.pieces(ctx, title, size, find, func(ctx context.Context, off int64, p []byte) error {
			if err := v.read(ctx, p, off); err != nil {
				return err
			}
			if sparse {
				return writeSparse(f, p, off)
			}
			_, err := f.WriteAt(p, off)
			return err
		})
		if err != nil {
			return v.unfinished(ctx, err, done, size,
				file+" has its full size, but only a part of "+v.at.String()+" is in it: copy it again, or delete it.")
		}
		if err := f.Sync(); err != nil {
			return err
		}
		return v.copied(cmd, f, file, size, time.Since(started), verify)
	})
}

// copied prints the result of a copy, which is verified first if that is wanted.
func (v *connected) copied(cmd *cobra.Command, f io.ReaderAt, file string, size int64, took time.Duration, verify bool) error {
	r := v.result(size, took)
	if verify {
		if err := v.verify(cmd.Context(), f, file, size, r); err != nil {
			return unverified(cmd.Context(), err)
		}
	}
	return v.o.Print(cmd, r, r.print)
}

// untilSignal makes a signal end the command's context, so that it can report its progress.
func untilSignal(cmd *cobra.Command) (stop func()) {
	ctx, stop := cli.Interruptible(cmd.Context())
	cmd.SetContext(ctx)
	return stop
}

// unfinished says how far a transfer came that did not get to its end, and what it has left. ctx is what a signal ends; total is -1 if it is
// not known.
func (v *connected) unfinished(ctx context.Context, err error, done, total int64, left string) error {
	out := &refusal.Failure{Code: refusal.Failed, Err: errors.New("interrupted"), Next: left}
	if ctx.Err() == nil {
		out.Err = err
		var known *refusal.Failure
		if errors.As(v.diagnose(err), &known) {
			out.Code, out.Err = known.Code, known.Err
			out.Next = strings.TrimSpace(known.Next + "\n" + left)
		}
	}
	of := ""
	if total >= 0 {
		of = " of " + humanize.IBytes(uint64(total))
	}
	out.Err = fmt.Errorf("%w; transferred in total: %s%s", out.Err, humanize.IBytes(uint64(done)), of)
	return out
}

// unverified explains the error of a verification if a signal has caused it.
func unverified(ctx context.Context, err error) error {
	if ctx.Err() == nil {
		return err
	}
	return refusal.Fail(refusal.Failed, "To verify it, repeat the command.",
		"interrupted; the copy is complete, but was not verified")
}

// verify compares a file with the beginning of the volume by their SHA-256.
func (v *connected) verify(ctx context.Context, f io.ReaderAt, name string, size int64, r *transferred) error {
	sum := sha256.New()
	if n, err := io.Copy(sum, untilReader{ctx, io.NewSectionReader(f, 0, size)}); err != nil || n != size {
		return errors.Join(fmt.Errorf("verify: %s: read %d of %d bytes", name, n, size), err)
	}
	r.SHA256 = hex.EncodeToString(sum.Sum(nil))
	got, err := v.hash(ctx, 0, size)
	if err != nil {
		return err
	}
	if got != r.SHA256 {
		return fmt.Errorf("verify: %s and %s differ: SHA-256 %s and %s", name, v.at, r.SHA256, got)
	}
	st := v.client.Stats()
	r.Verified, r.LongestStallMs, r.Resent = true, ms(st.LongestStallNs), st.Resent
	return nil
}

// untilReader reads until its context ends.
type untilReader struct {
	ctx context.Context
	io.Reader
}

func (r untilReader) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.Reader.Read(p)
}
