package ctl

import (
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/report"
	"clade/cluster/runtime"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

// volumeLimit is what 'clade volume limit' prints as JSON.
type volumeLimit struct {
	Volume string `json:"volume"`
	report.LimitStatus
}

func volumeLimitCommand(t *Target) *cobra.Command {
	var to membership.Limit
	cmd := &cobra.Command{
		Use: "limit VOLUME", Short: "Limit how much the hosts of a volume read and write", Args: cli.ExactArgs(1),
		Long: `Limit how much the hosts of a volume read and write together, so that they cannot
starve other volumes. Requests beyond the limit wait; none is refused.

A value that is left out stays as it is, and 0 ends a limit. Without either, the
command shows the limit and whether requests wait for it. A host cuts a long request
into frames: consecutive full frames count as one request, up to 256KiB.`,
		Example: "  clade volume limit e7.1 --iops 2000 --mbps 200\n  clade volume limit e7.1 --iops 0 --mbps 0",
		PreRunE: func(cmd *cobra.Command, _ []string) error {
			if err := to.Valid(); err != nil {
				return cli.WrongUsage(cmd, "--%w", err)
			}
			return nil
		},
		RunE: about(t, findVolume, func(cmd *cobra.Command, _ []string, _ *runtime.Status, v *report.VolumeStatus) (err error) {
			c := membership.SetLimit{Vol: v.ID}
			if cmd.Flags().Changed("iops") {
				c.IOPS = &to.IOPS
			}
			if cmd.Flags().Changed("mbps") {
				c.MBps = &to.MBps
			}
			if c.IOPS != nil || c.MBps != nil {
				if _, err = t.propose(cmd.Context(), &c); err != nil {
					return err
				}
				if v, err = t.changed(cmd.Context(), v); err != nil {
					return err
				}
			}
			out := volumeLimit{Volume: v.Address}
			text := "no limit"
			if v.Limit != nil {
				out.LimitStatus, text = *v.Limit, "a limit of "+limitText(v.Limit)
			}
			return t.Print(cmd, out, func(w io.Writer) { fmt.Fprintf(w, "volume %s has %s\n", v.Address, text) })
		}),
	}
	cmd.Flags().Uint32Var(&to.IOPS, "iops", 0, "reads and writes a second; 0: no limit")
	cmd.Flags().Float64Var(&to.MBps, "mbps", 0, "megabytes (1,000,000 bytes) a second; 0: no limit")
	return cli.ExitByCode(cmd)
}

// limitText has the values of a limit, and says whether it holds requests back.
func limitText(l *report.LimitStatus) string {
	var parts []string
	if l.IOPS > 0 {
		parts = append(parts, fmt.Sprintf("%d IOPS", l.IOPS))
	}
	if l.MBps > 0 {
		parts = append(parts, strconv.FormatFloat(l.MBps, 'f', -1, 64)+" MB/s")
	}
	text := strings.Join(parts, " and ")
	if l.Throttled {
		text += "; requests wait for it"
	}
	return text
}

// printLimited names the volumes whose limits hold requests back now.
func printLimited(w io.Writer, s *runtime.Status) {
	for i := range s.Volumes {
		if v := &s.Volumes[i]; v.Limit != nil && v.Limit.Throttled {
			fmt.Fprintf(w, "%s is at its limit of %s\n", v.Address, limitText(v.Limit))
		}
	}
}
