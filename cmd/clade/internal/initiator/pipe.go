package initiator

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"clade/cmd/clade/internal/cli"
)

// openInput opens a file or standard input, and returns how much there is to read; -1 if only reading tells.
func openInput(cmd *cobra.Command, name string) (r io.ReadCloser, size int64, err error) {
	if name != cli.StandardStream {
		f, err := os.Open(name)
		if err != nil {
			return nil, 0, err
		}
		if size, err = fileSize(f); err != nil {
			return nil, 0, errors.Join(err, f.Close())
		}
		return f, size, nil
	}
	r, size = io.NopCloser(cmd.InOrStdin()), -1
	if f, ok := cmd.InOrStdin().(*os.File); ok { // as in: < disk.img
		at, serr := f.Seek(0, io.SeekCurrent)
		if st, err := f.Stat(); err == nil && serr == nil && st.Mode().IsRegular() {
			size = max(0, st.Size()-at)
		}
	}
	return r, size, nil
}

// streams reports whether a destination can only be written from its beginning to its end: standard output, or another pipe.
func streams(name string) bool {
	if name == cli.StandardStream {
		return true
	}
	st, err := os.Stat(name)
	return err == nil && !st.Mode().IsRegular() && st.Mode()&(os.ModeDevice|os.ModeCharDevice) != os.ModeDevice && !st.IsDir()
}

// openOutput opens what is written from its beginning to its end: a new file, standard output, or another pipe.
func openOutput(cmd *cobra.Command, name string) (io.Writer, func() error, error) {
	if streams(name) {
		return openStream(cmd, name)
	}
	f, err := os.Create(name)
	if err != nil {
		return nil, nil, err
	}
	return f, f.Close, nil
}

// openStream opens a destination that streams. A pipe that was opened for reading, too, would wait for ever once its reader is gone.
func openStream(cmd *cobra.Command, name string) (io.Writer, func() error, error) {
	if name == cli.StandardStream {
		return cmd.OutOrStdout(), func() error { return nil }, nil
	}
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		return nil, nil, err
	}
	return f, f.Close, nil
}

// copyFromStream writes a volume from its beginning with all that r has.
func (v *connected) copyFromStream(ctx context.Context, cmd *cobra.Command, r io.Reader, size int64, verify bool) error {
	sum := sha256.New()
	started := time.Now()
	if verify {
		r = io.TeeReader(r, sum)
	}
	n, err := v.writeFrom(ctx, r, size, 0)
	if err != nil {
		return err
	}
	return v.streamed(ctx, cmd.OutOrStdout(), n, time.Since(started), verify, hex.EncodeToString(sum.Sum(nil)))
}

// copyToStream writes the whole volume to a pipe. What it has to say goes to standard error.
func (v *connected) copyToStream(ctx context.Context, cmd *cobra.Command, name string, verify bool) (err error) {
	w, end, err := openStream(cmd, name)
	if err != nil {
		return err
	}
	defer func() { err = cli.NoReader(errors.Join(err, end())) }()
	sum := sha256.New()
	size := v.size
	started := time.Now()
	if verify {
		w = io.MultiWriter(w, sum)
	}
	if done, err := v.stream(ctx, "copy from "+v.at.String(), 0, size, w); err != nil {
		if errors.Is(err, syscall.EPIPE) {
			return err
		}
		return v.unfinished(ctx, err, done, size, "The output is incomplete.")
	}
	return v.streamed(ctx, cmd.ErrOrStderr(), size, time.Since(started), verify, hex.EncodeToString(sum.Sum(nil)))
}

// streamed prints the result of a copy from or to a pipe. A pipe cannot be read again, so the volume is compared with what went through it.
func (v *connected) streamed(ctx context.Context, w io.Writer, size int64, took time.Duration, verify bool, sum string) error {
	r := v.result(size, took)
	if verify {
		got, err := v.hash(ctx, 0, size)
		if err != nil {
			return unverified(ctx, err)
		}
		if got != sum {
			return fmt.Errorf("verify: the copy and %s differ: SHA-256 %s and %s", v.at, sum, got)
		}
		r.SHA256, r.Verified = sum, true
	}
	if v.o.JSON {
		return cli.PrintJSON(w, r)
	}
	r.print(w)
	return nil
}
