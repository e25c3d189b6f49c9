package initiator

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/aoe/initiator"
	"clade/cluster/core/volref"
	"clade/cluster/local/config"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/chunks"
	"clade/cmd/clade/internal/cli"
)

// transferred is the result of read, write and copy.
type transferred struct {
	Volume         string  `json:"volume"`
	Bytes          int64   `json:"bytes"`
	Seconds        float64 `json:"seconds"`
	BytesPerSecond float64 `json:"bytes_per_second"`
	LongestStallMs float64 `json:"longest_stall_ms"`
	MedianMs       float64 `json:"median_ms"`
	P99Ms          float64 `json:"p99_ms"`
	Resent         uint64  `json:"retransmissions"`
	SHA256         string  `json:"sha256,omitempty"`
	Verified       bool    `json:"verified,omitempty"`
}

// transferOptions are the flags of commands that move data.
type transferOptions struct {
	o         *Options
	chunkText string
	depth     int
	chunk     int64
	dryRun    bool
}

func (t *transferOptions) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&t.chunkText, "chunk", "256KiB", "bytes per operation")
	cmd.Flags().IntVar(&t.depth, "depth", 8, "operations in flight")
	t.o.nvme.add(cmd)
}

func (t *transferOptions) parse() error {
	n, err := parseBytes("chunk", t.chunkText)
	if err != nil {
		return err
	}
	if n < initiator.SectorBytes || n > 64<<20 || n%initiator.SectorBytes != 0 || t.depth < 1 || t.depth > 1024 {
		return refusal.UsageError("--chunk %s, --depth %d: want a multiple of 512 bytes up to 64MiB, and 1 to 1024", t.chunkText, t.depth)
	}
	t.chunk = n
	return nil
}

// parseFrom is parse, and returns where in the volume --offset begins.
func (t *transferOptions) parseFrom(offset string) (int64, error) {
	from, err := parseBytes("offset", offset)
	if err == nil {
		err = t.parse()
	}
	if err == nil && from%initiator.SectorBytes != 0 {
		err = refusal.UsageError("--offset %s: want a multiple of 512 bytes", offset)
	}
	return from, err
}

func parseBytes(flag, s string) (int64, error) {
	n, err := config.ParseSize(s)
	if err == nil && n > 1<<62 {
		err = fmt.Errorf("%q is too large", s)
	}
	if err != nil {
		return 0, refusal.UsageError("--%s %w", flag, err)
	}
	if flag != "length" { // all others need whole sectors
		n = config.AsBinary(s, n, config.MultipleOf(initiator.SectorBytes))
	}
	return int64(n), nil
}

// transport is a session with a volume, over AoE or NVMe/TCP.
type transport interface {
	ReadAt(ctx context.Context, p []byte, off int64) error
	WriteAt(ctx context.Context, p []byte, off int64) error
	Stats() initiator.Stats
}

// connected is a volume that answered, for a transfer.
type connected struct {
	*transferOptions
	client transport
	size   int64
	at     volref.Address
	errOut io.Writer
	began  time.Time

	findData dataFinder
	diagnose func(error) error
}

// withVolume runs work with a volume that answers.
func (t *transferOptions) withVolume(cmd *cobra.Command, args []string, work func(ctx context.Context, v *connected) error) error {
	if t.o.nvme.given() {
		return t.withNVMeVolume(cmd, args, work)
	}
	return t.o.withClient(args, func(_ *session, c *initiator.Client) error {
		v, err := t.connect(cmd.Context(), cmd, c)
		if err != nil {
			return err
		}
		return work(cmd.Context(), v)
	})
}

// connect asks the volume for its size; one that never answers is reported soon.
func (t *transferOptions) connect(ctx context.Context, cmd *cobra.Command, c *initiator.Client) (*connected, error) {
	first, cancel := t.o.firstContact(cmd)
	defer cancel()
	shelf, slot := c.Address()
	at := volref.Address{Shelf: shelf, Slot: slot}
	thin, err := isThin(first, c)
	if ctx.Err() != nil {
		return nil, fmt.Errorf("interrupted; %s had not answered yet", at)
	}
	if err != nil {
		return nil, fmt.Errorf("initiator: %s: identify: %w", at, err)
	}
	letIn(first, c)
	v, err := c.Volume(ctx)
	if err != nil {
		return nil, err
	}
	return &connected{transferOptions: t, client: c, size: v.Size(), at: at, errOut: cmd.ErrOrStderr(),
		began: time.Now(), findData: t.o.volumeData(c, thin),
		diagnose: func(err error) error { return diagnose(c, err) }}, nil
}

// letInMax is how long letIn waits for its read.
const letInMax = 3 * time.Second

// letIn makes the volume accept this host's reads and writes. Clade does not answer them while the host has a deleted volume with the same
// address open, or seems to, because a program that used it was killed.
func letIn(ctx context.Context, c *initiator.Client) {
	short, cancel := context.WithTimeout(ctx, letInMax)
	defer cancel()
	if err := c.ReadAt(short, make([]byte, initiator.SectorBytes), 0); errors.Is(err, initiator.ErrTimeout) {
		_ = c.EndUse(ctx) // without an answer, the transfer has none either, and says so
	}
}

// result sums a transfer up.
func (v *connected) result(bytes int64, took time.Duration) *transferred {
	st := v.client.Stats()
	return &transferred{Volume: v.at.String(), Bytes: bytes, Seconds: took.Seconds(), BytesPerSecond: float64(bytes) / max(took.Seconds(), 1e-9),
		LongestStallMs: ms(st.LongestStallNs), MedianMs: ms(st.Latency.QuantileNs(0.5)), P99Ms: ms(st.Latency.QuantileNs(0.99)), Resent: st.Resent}
}

func (r *transferred) print(w io.Writer) {
	fmt.Fprintf(w, "%s in %.2f s, %s/s; longest stall %.1f ms (median %.2f, 99%% below %.2f), %d retransmissions\n",
		humanize.IBytes(uint64(r.Bytes)), r.Seconds, humanize.IBytes(uint64(r.BytesPerSecond)), r.LongestStallMs, r.MedianMs, r.P99Ms, r.Resent)
	if r.Verified {
		fmt.Fprintf(w, "verified: SHA-256 %s\n", r.SHA256)
	}
}

// pieces runs work on the chunks of the first bytes in which find sees data, depth at a time and in
// no order. It returns how many bytes are done.
func (v *connected) pieces(ctx context.Context, title string, bytes int64, find dataFinder,
	work func(ctx context.Context, off int64, p []byte) error) (int64, error) {
	bar := v.o.newProgress(v.errOut, title, bytes)
	defer bar.Finish()
	skip := func(_, n int64) error { bar.Add(int(n)); return nil }
	err := eachRun(ctx, find, 0, bytes, skip, func(off, n int64) error {
		return chunks.Each(ctx, off, n, v.chunk, v.depth, func(ctx context.Context, off int64, p []byte) error {
			err := work(ctx, off, p)
			if err == nil {
				bar.Add(len(p))
			}
			return err
		})
	})
	return bar.Count(), err // all workers have ended
}

// read and write are one operation each, with the time-out of one.
func (v *connected) read(ctx context.Context, p []byte, off int64) error {
	ctx, cancel := context.WithTimeout(ctx, v.o.Timeout)
	defer cancel()
	return v.client.ReadAt(ctx, p, off)
}

func (v *connected) write(ctx context.Context, p []byte, off int64) error {
	ctx, cancel := context.WithTimeout(ctx, v.o.Timeout)
	defer cancel()
	return v.client.WriteAt(ctx, p, off)
}

// hash reads a range of the volume in order, depth chunks ahead.
func (v *connected) hash(ctx context.Context, from, bytes int64) (string, error) {
	sum := sha256.New()
	_, err := v.stream(ctx, "verify "+v.at.String(), from, bytes, sum)
	return hex.EncodeToString(sum.Sum(nil)), err
}

// stream writes a range of the volume to w in order. Only whole sectors are
// read; what is too much at the end is cut off. It returns how much was written.
func (v *connected) stream(ctx context.Context, title string, from, bytes int64, w io.Writer) (int64, error) {
	bar := v.o.newProgress(v.errOut, title, bytes)
	defer bar.Finish()
	get := func(ctx context.Context, off int64, n int64) ([]byte, error) {
		p := make([]byte, roundUp(n))
		err := v.read(ctx, p, off)
		return p[:n], err
	}
	put := func(p []byte) error {
		n, err := w.Write(p)
		bar.Add(n)
		return err
	}
	hole := func(_, n int64) (err error) {
		for ; n > 0 && err == nil; n -= int64(len(zeros)) {
			err = cmp.Or(put(zeros[:min(n, int64(len(zeros)))]), ctx.Err())
		}
		return err
	}
	err := eachRun(ctx, v.findData, from, from+bytes, hole, func(off, n int64) error {
		return chunks.Ordered(ctx, off, n, v.chunk, v.depth, get, put)
	})
	return bar.Count(), err
}

func roundUp(n int64) int64 {
	return (n + initiator.SectorBytes - 1) / initiator.SectorBytes * initiator.SectorBytes
}

func (o *Options) readCommand() *cobra.Command {
	t := &transferOptions{o: o}
	var offset, length, output string
	cmd := &cobra.Command{
		Use:     "read e<shelf>.<slot>",
		Short:   "Read from a volume into a file or standard output",
		Example: "  clade initiator read -i eth1 e7.1 --offset 1MiB --length 4KiB | xxd",
		Args:    cli.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			from, err := t.parseFrom(offset)
			if err != nil {
				return err
			}
			if o.JSON && output == "-" {
				return refusal.UsageError("--json and the data would both go to standard output: name a file with --output")
			}
			defer untilSignal(cmd)()
			return t.withVolume(cmd, args, func(ctx context.Context, v *connected) (err error) {
				bytes := v.size - from
				if length != "" {
					if bytes, err = parseBytes("length", length); err != nil {
						return err
					}
				}
				if bytes < 0 || from > v.size-bytes {
					return refusal.UsageError("%d bytes from %d are beyond the end of %s: it has %d",
						bytes, from, v.at, v.size)
				}
				return o.readTo(ctx, cmd, v, from, bytes, output)
			})
		},
	}
	t.flags(cmd)
	cmd.Flags().StringVar(&offset, "offset", "0", "where to begin, in bytes")
	cmd.Flags().StringVar(&length, "length", "", "how much (default: to the end)")
	cmd.Flags().StringVarP(&output, "output", "o", "-", "file to write, - for standard output")
	return cmd
}

func (o *Options) readTo(ctx context.Context, cmd *cobra.Command, v *connected, from, bytes int64, output string) (err error) {
	w, end, err := openOutput(cmd, output)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, end()) }()
	if done, err := v.stream(ctx, "read "+v.at.String(), from, bytes, w); errors.Is(err, syscall.EPIPE) {
		return cli.NoReader(err)
	} else if err != nil {
		return v.unfinished(ctx, err, done, bytes, "The output is incomplete.")
	}
	if output == "-" {
		return nil
	}
	r := v.result(bytes, time.Since(v.began))
	return o.Print(cmd, r, r.print)
}

func (o *Options) writeCommand() *cobra.Command {
	t := &transferOptions{o: o}
	var offset, input string
	cmd := &cobra.Command{
		Use:   "write e<shelf>.<slot>",
		Short: "Write a file or standard input to a volume",
		Long: `Write a file or standard input to a volume. Data that does not end on a sector
of 512 bytes is filled up with zeros.`,
		Example: "  clade initiator write -i eth1 e7.1 --offset 1MiB --input part.img",
		Args:    cli.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			from, err := t.parseFrom(offset)
			if err != nil {
				return err
			}
			defer untilSignal(cmd)()
			r, size, err := openInput(cmd, input)
			if err != nil {
				return err
			}
			defer func() { _ = r.Close() }()
			return t.withVolume(cmd, args, func(ctx context.Context, v *connected) error {
				if t.dryRun {
					return v.rehearseWrite(cmd, size, from)
				}
				n, err := v.writeFrom(ctx, r, size, from)
				if err != nil {
					return err
				}
				res := v.result(n, time.Since(v.began))
				return o.Print(cmd, res, res.print)
			})
		},
	}
	t.flags(cmd)
	cmd.Flags().StringVar(&offset, "offset", "0", "where to begin, in bytes")
	cmd.Flags().StringVar(&input, "input", "-", "file to read, - for standard input")
	return withDryRun(&t.dryRun, transferChecks, cmd)
}

func (v *connected) checkFit(size, from int64) error {
	if from > v.size || roundUp(size) > v.size-from {
		return refusal.UsageError("%d bytes from %d are beyond the end of %s: it has %d", max(size, 0), from, v.at,
			v.size)
	}
	return nil
}

// writeFrom writes what a reader has, in order of reading, depth chunks at a
// time. size is -1 if it is not known.
func (v *connected) writeFrom(ctx context.Context, r io.Reader, size, from int64) (int64, error) {
	if err := v.checkFit(size, from); err != nil {
		return 0, err
	}
	room := v.size - from
	bar := v.o.newProgress(v.errOut, "write "+v.at.String(), size)
	defer bar.Finish()
	g, writing := chunks.NewWindow(ctx, v.depth)
	large, err := v.writeChunks(writing, g, r, room, from, bar)
	if werr := g.Wait(); werr != nil { // it ended the rest, too
		err = werr
	} else if large {
		return bar.Count(), fmt.Errorf("the input is larger than the rest of %s, %d bytes; what fits was written", v.at, room)
	}
	if err = cmp.Or(err, ctx.Err()); err != nil {
		err = v.unfinished(ctx, err, bar.Count(), size,
			v.at.String()+" holds a part of the input only, possibly with gaps: write all of it again.")
	}
	return bar.Count(), err
}

// writeChunks begins to write all of the input; large: what did not fit was left out.
func (v *connected) writeChunks(ctx context.Context, g *chunks.Window, r io.Reader, room, from int64, bar *cli.Progress) (large bool, err error) {
	var done int64
	for {
		p := make([]byte, v.chunk)
		n, err := readFull(ctx, r, p)
		if n > 0 {
			if int64(n) > room-done {
				if n, large = int(room-done), true; n == 0 {
					return large, nil
				}
			}
			off := from + done
			done += int64(n)
			if !g.Run(func(ctx context.Context) error {
				err := v.write(ctx, p[:roundUp(int64(n))], off)
				if err == nil {
					bar.Add(n)
				}
				return err
			}) {
				return false, nil
			}
		}
		if large {
			return true, nil
		}
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
	}
}

// readFull is io.ReadFull, but ends with its context, though a terminal or a pipe may say nothing for ever.
func readFull(ctx context.Context, r io.Reader, p []byte) (int, error) {
	type result struct {
		n   int
		err error
	}
	got := make(chan result, 1)
	go func() {
		n, err := io.ReadFull(r, p)
		got <- result{n, err}
	}()
	select {
	case x := <-got:
		return x.n, x.err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// fileSize is the size of a file or a block device, -1 for a pipe.
func fileSize(f *os.File) (int64, error) {
	if st, err := f.Stat(); err != nil || st.IsDir() { // whose end is anywhere
		return 0, cmp.Or(err, refusal.UsageError("%s is a directory", f.Name()))
	}
	n, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return -1, nil // a pipe
	}
	_, err = f.Seek(0, io.SeekStart)
	return n, err
}
