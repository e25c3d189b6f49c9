package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"
)

// Wait has the flags of a command that waits only if it is asked to.
type Wait struct {
	Timeout time.Duration
	on      bool
}

// AddFlags adds --wait and --timeout. until completes the phrase "wait until".
func (w *Wait) AddFlags(cmd *cobra.Command, until string) {
	cmd.Flags().BoolVar(&w.on, "wait", false, "wait until "+until)
	cmd.Flags().DurationVar(&w.Timeout, "timeout", 10*time.Minute, "how long to wait; 0 is forever (implies --wait)")
}

// Wanted reports whether the command is to wait.
func (w *Wait) Wanted(cmd *cobra.Command) bool { return w.on || cmd.Flags().Changed("timeout") }

// Limit returns a context that ends with the wait. Without the flags it sets no limit.
func (w *Wait) Limit(ctx context.Context, cmd *cobra.Command) (context.Context, context.CancelFunc) {
	if w.Timeout == 0 || !w.Wanted(cmd) {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, w.Timeout)
}
