package cli

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
)

func TestEveryFlagOfASortAcceptsTheSameSpellings(t *testing.T) {
	for line, want := range map[string]string{
		"--sort IOPS": "iops", "--name IOPS": "IOPS", "ON": "[on]",
		"--iops 2k": "2000", "--iops 1.1K": "1100", "--iops 1M": "1000000", "--iops 2m": "", "--iops 5000M": "",
		"--interval 1": "1s", "--interval .5": "500ms", "--interval 2d": "48h0m0s", "--interval soon": "",
		"--dead-after 24": "", "--dead-after 1d": "24h0m0s",
	} {
		got, args := "", strings.Fields(line)
		cmd := &cobra.Command{Use: "x [on|off]", Args: cobra.MaximumNArgs(1)}
		cmd.Run = func(cmd *cobra.Command, rest []string) {
			got = fmt.Sprint(rest)
			if len(rest) == 0 {
				got = cmd.Flag(args[0][2:]).Value.String()
			}
		}
		cmd.Flags().String("sort", "", "")
		cmd.Flags().String("name", "", "")
		cmd.PersistentFlags().Uint32("iops", 0, "")
		cmd.Flags().Duration("interval", time.Second, "")
		cmd.Flags().Duration("dead-after", 24*time.Hour, "")
		AcceptSpellings(cmd)
		cmd.SetArgs(args)
		cmd.SetOut(io.Discard)
		cmd.SetErr(io.Discard)
		if err := cmd.Execute(); got != want {
			t.Errorf("%s: got %q, want %q: %v", line, got, want, err)
		}
	}
}
