package lab

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"clade/cluster/local/diskformat"
	"clade/cluster/poll"
)

// AwaitCopies waits until every disk has a metadata backup with all changes so far, so that clade
// recover loses none of them. All nodes must run.
func (l *Lab) AwaitCopies(ctx context.Context) error {
	newest := uint64(0)
	for _, n := range l.Nodes {
		at, err := l.awaitApplied(ctx, n.Name, 0)
		if err != nil {
			return err
		}
		newest = max(newest, at.applied)
	}
	for i, n := range l.Nodes {
		at, err := l.awaitApplied(ctx, n.Name, newest)
		if err != nil {
			return err
		}
		for _, disk := range l.disksOf(i) {
			if err := patiently(ctx, func() error {
				_, c, err := diskformat.ReadState(disk)
				if err == nil && c.Index < at.lastChange {
					err = fmt.Errorf("it ends at %d, and the last change is at %d", c.Index, at.lastChange)
				}
				return err
			}); err != nil {
				return fmt.Errorf("lab %s: the metadata backup on %s: %w", l.Spec.Name, disk, err)
			}
		}
	}
	return nil
}

// LastChange returns the index of the last Raft entry that is more than bookkeeping, once every
// node has applied it. All nodes must run.
func (l *Lab) LastChange(ctx context.Context) (index uint64, _ error) {
	ctx, cancel := context.WithTimeout(ctx, commandMax)
	defer cancel()
	applied := uint64(0)
	for _, n := range slices.Concat(l.Nodes, l.Nodes) {
		at, err := l.awaitApplied(ctx, n.Name, applied)
		if err != nil {
			return 0, err
		}
		applied, index = at.applied, max(index, at.lastChange)
	}
	return index, nil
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

// logPosition says how far a node is in the Raft log. The entries after lastChange only raise
// floors, and are never backed up for their own sake.
type logPosition struct{ applied, lastChange uint64 }

// awaitApplied waits until a node has applied the entry at index.
func (l *Lab) awaitApplied(ctx context.Context, node string, index uint64) (at logPosition, err error) {
	err = patiently(ctx, func() error {
		text, err := l.Metrics(ctx, node)
		if err != nil {
			return err
		}
		at = logPosition{gaugeIn(text, "clade_raft_applied"), gaugeIn(text, "clade_raft_last_change")}
		if at.applied < max(index, 1) {
			return fmt.Errorf("lab %s: %s has applied entry %d, not yet %d", l.Spec.Name, node, at.applied, index)
		}
		at.lastChange = cmp.Or(at.lastChange, at.applied) // earlier releases back up every entry
		return nil
	})
	return at, err
}

// gaugeIn returns the value of a metric without labels, or 0 if there is none.
func gaugeIn(metrics []byte, name string) uint64 {
	for line := range bytes.Lines(metrics) {
		if value, ok := bytes.CutPrefix(line, []byte(name+" ")); ok {
			n, _ := strconv.ParseFloat(string(bytes.TrimSpace(value)), 64) // the node has formatted it
			return uint64(n)
		}
	}
	return 0
}
