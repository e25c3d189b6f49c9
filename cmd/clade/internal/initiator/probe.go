package initiator

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"clade/aoe/initiator"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/cluster/timetext"
	"clade/cmd/clade/internal/cli"
)

const (
	probeBytes = 4096
	probeWarm  = 300 // writes after which the retransmission timer of the Linux driver has come down from 16.5 s
)

// probed is a line of probe's result.
type probed struct {
	UnixMs    int64   `json:"unix_ms"` // when this interval ended
	Writes    int64   `json:"writes"`  // answered so far
	Warm      bool    `json:"warm"`    // stalls mean something from here on
	LongestMs float64 `json:"longest_ms"`
	LinuxMs   float64 `json:"linux_ms"`
}

// prober writes one block again and again and remembers the longest wait of the present interval. A write that still waits
// when an interval ends counts in it and, with its whole time, in those that follow.
type prober struct {
	client transport
	off    int64
	pause  time.Duration

	mu        sync.Mutex
	writes    int64
	longestNs int64
	beganNs   int64 // of the write under way; 0: none
}

// run writes until ctx ends, which is no error. The volume may be silent for as long as it likes.
func (p *prober) run(ctx context.Context) error {
	data := make([]byte, probeBytes)
	for i := 0; ctx.Err() == nil; i++ {
		data[i%probeBytes]++
		p.begin(initiator.BootNs())
		err := p.client.WriteAt(ctx, data, p.off)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			return err
		}
		p.answered(initiator.BootNs())
		poll.Sleep(ctx, p.pause)
	}
	return nil
}

func (p *prober) begin(nowNs int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.beganNs = nowNs
}

func (p *prober) answered(nowNs int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.longestNs = max(p.longestNs, nowNs-p.beganNs)
	p.beganNs = 0
	p.writes++
}

// take returns the number of writes so far and the longest wait of the interval that ends now.
func (p *prober) take(nowNs int64) (writes, longestNs int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	longestNs, p.longestNs = p.longestNs, 0
	if p.beganNs != 0 {
		longestNs = max(longestNs, nowNs-p.beganNs)
	}
	return p.writes, longestNs
}

func (o *Options) probeCommand() *cobra.Command {
	var offset string
	var every, pause time.Duration
	var count int
	cmd := &cobra.Command{
		Use:   "probe e<shelf>.<slot>",
		Short: "Write the same block over and over, and print how long the volume stalls",
		Long: `Write the same block over and over, and print how long the volume stalls: the
longest wait of a write in each interval, once with the timing of this program and
once with that of the Linux driver.

It overwrites 8 KiB of the volume, from --offset on. If the volume does not answer, it
waits, also at the start. It runs until interrupted.

With --nvme, it overwrites 4 KiB, reports only the timing of this program, and needs a
volume that is served at the start.`,
		Example: "  clade initiator probe -i eth1 e7.1 --offset 1GiB\n" +
			"  clade initiator probe --nvme 10.0.1.11 scratch --offset 0",
		Args: cli.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			off, err := parseBytes("offset", offset)
			if err != nil {
				return err
			}
			if off%probeBytes != 0 || every <= 0 || pause < 0 || count < 0 {
				return refusal.UsageError("--offset %s, --every %s, --pause %s, --count %d: want a multiple of 4KiB, and no negative numbers", offset, every,
					pause, count)
			}
			ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			cmd.SetContext(ctx)
			if o.nvme.given() {
				return (&transferOptions{o: o}).withNVMeVolume(cmd, args, func(_ context.Context, v *connected) error {
					return o.probe(cmd, []*prober{{client: v.client, off: off, pause: pause}}, every, count)
				})
			}
			return o.withClient(args, func(s *session, c *initiator.Client) error {
				if err := awaitVolume(ctx, c); err != nil || ctx.Err() != nil {
					return err
				}
				probers := []*prober{{client: c, off: off, pause: pause}}
				switch linux, err := s.linuxClient(ctx, c); {
				case ctx.Err() != nil:
					return nil
				case errors.Is(err, errSecondMAC):
					fmt.Fprintf(cmd.ErrOrStderr(), "Note: %v.\n", err)
				case err != nil:
					return err
				default:
					probers = append(probers, &prober{client: linux, off: off + probeBytes, pause: pause})
				}
				return o.probe(cmd, probers, every, count)
			})
		},
	}
	cmd.Flags().StringVar(&offset, "offset", "", "where to write, in bytes")
	cmd.Flags().DurationVar(&every, "every", time.Second, "an interval")
	cmd.Flags().DurationVar(&pause, "pause", 5*time.Millisecond, "between two writes")
	cmd.Flags().IntVar(&count, "count", 0, "number of intervals to report (default: when interrupted)")
	o.nvme.add(cmd)
	_ = cmd.MarkFlagRequired("offset") // fails only for a flag that does not exist
	return cmd
}

var errSecondMAC = errors.New("the Linux driver's timing is not measured: it needs a second MAC address, which the " +
	"volume's attached hosts, mask or reservation exclude. To measure it, probe an unrestricted volume")

// linuxClient returns a second client of c's volume, with the Linux driver's timing. That driver
// ignores refusals, so they would look like a stall. An ordinary client tries its address first.
func (s *session) linuxClient(ctx context.Context, c *initiator.Client) (*initiator.Client, error) {
	short, cancel := context.WithTimeout(ctx, letInMax)
	defer cancel()
	if mask, _ := c.Mask(short); len(mask) > 0 { // not every target supports masks
		return nil, errSecondMAC
	}
	shelf, slot := c.Address()
	cfg := initiator.Config{MAC: initiator.NewMAC(), Shelf: shelf, Slot: slot}
	trial, err := s.host.NewClient(cfg)
	if err != nil {
		return nil, err
	}
	if err = awaitVolume(ctx, trial); err == nil {
		err = trial.ReadAt(ctx, make([]byte, initiator.SectorBytes), 0)
	}
	if err = errors.Join(err, trial.Close()); errors.Is(err, initiator.ErrReserved) {
		return nil, errSecondMAC
	}
	cfg.Mode = initiator.ModeLinux
	linux, err := s.host.NewClient(cfg)
	if err != nil {
		return nil, err
	}
	return linux, awaitVolume(ctx, linux)
}

// probe prints a line for each interval. Over AoE, a second prober has the Linux driver's timing.
func (o *Options) probe(cmd *cobra.Command, probers []*prober, every time.Duration, count int) error {
	ctx, cancel := context.WithCancelCause(cmd.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel(nil)
	for _, p := range probers {
		running.Go(func() {
			if err := p.run(ctx); err != nil {
				cancel(err)
			}
		})
	}
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	for n := 1; ; n++ {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			if err := context.Cause(ctx); !errors.Is(err, context.Canceled) {
				return err
			}
			return nil
		}
		if err := o.printProbed(cmd, probers); err != nil || n == count {
			return err
		}
	}
}

// awaitVolume asks a volume for its identity until it answers or ctx ends, which is no error.
func awaitVolume(ctx context.Context, c *initiator.Client) error {
	for {
		once, cancel := context.WithTimeout(ctx, time.Second)
		_, err := c.Identify(once)
		cancel()
		if err == nil {
			letIn(ctx, c)
		}
		if err == nil || ctx.Err() != nil {
			return nil
		}
		if !errors.Is(err, initiator.ErrTimeout) {
			return err
		}
	}
}

// printProbed prints the interval that ends now, as one line.
func (o *Options) printProbed(cmd *cobra.Command, probers []*prober) error {
	now := initiator.BootNs()
	writes, longest := probers[0].take(now)
	l := probed{UnixMs: time.Now().UnixMilli(), Writes: writes, Warm: true, LongestMs: ms(longest)}
	linuxText := ""
	if len(probers) > 1 {
		linuxWrites, linux := probers[1].take(now)
		l.Writes += linuxWrites
		l.Warm, l.LinuxMs = min(writes, linuxWrites) >= probeWarm, ms(linux)
		linuxText = fmt.Sprintf(", with Linux timing %7.1f ms", l.LinuxMs)
	}
	w := cmd.OutOrStdout()
	if o.JSON {
		return json.NewEncoder(w).Encode(l)
	}
	warm := ""
	if !l.Warm {
		warm = "  (not warm yet)"
	}
	_, err := fmt.Fprintf(w, "%s  longest wait %7.1f ms%s, %d writes%s\n",
		timetext.Exact(time.UnixMilli(l.UnixMs)), l.LongestMs, linuxText, l.Writes, warm)
	return err
}
