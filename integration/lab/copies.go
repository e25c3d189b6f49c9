package lab

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"clade/cluster/local/diskformat"
	"clade/cluster/poll"
)

// AwaitCopies waits until every disk has a copy of the control state that knows all that the cluster has agreed on until now. What is lost with the data
// directories then is nothing of that: see docs/operate/recovery.md, clade recover. All nodes must
// run.
func (l *Lab) AwaitCopies(ctx context.Context) error {
	index := uint64(0)
	for i := range l.Nodes {
		name := l.Nodes[i].Name
		if err := patiently(ctx, func() error {
			n, err := l.applied(ctx, name)
			index = max(index, n)
			return err
		}); err != nil {
			return err
		}
	}
	for i := range l.Nodes {
		for _, disk := range l.disksOf(i) {
			if err := patiently(ctx, func() error {
				_, c, err := diskformat.ReadState(disk)
				if err == nil && c.Index < index {
					err = fmt.Errorf("it ends at %d, and the cluster is at %d", c.Index, index)
				}
				return err
			}); err != nil {
				return fmt.Errorf("lab %s: the metadata backup on %s: %w", l.Spec.Name, disk, err)
			}
		}
	}
	return nil
}

// patiently repeats do until it succeeds, or ctx ends.
func patiently(ctx context.Context, do func() error) error {
	for {
		err := do()
		if err == nil {
			return nil
		}
		if !poll.Sleep(ctx, statusRetryMs*time.Millisecond) {
			return errors.Join(err, ctx.Err())
		}
	}
}

// applied returns how far a node is in Raft's log.
func (l *Lab) applied(ctx context.Context, node string) (uint64, error) {
	text, err := l.Metrics(ctx, node)
	if err != nil {
		return 0, err
	}
	for line := range bytes.Lines(text) {
		if value, ok := bytes.CutPrefix(line, []byte("clade_raft_applied ")); ok {
			n, err := strconv.ParseFloat(string(bytes.TrimSpace(value)), 64)
			return uint64(n), err
		}
	}
	return 0, fmt.Errorf("lab %s: %s does not say how far it is in the log", l.Spec.Name, node)
}
