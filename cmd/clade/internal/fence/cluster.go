package fence

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"
	"time"

	"clade/cluster/refusal"
	"clade/cluster/runtime"
	"clade/cmd/clade/internal/cli"
	"clade/cmd/clade/internal/ctl"
)

// Cluster says how the storage nodes are reached.
type Cluster struct {
	API       string `json:"api"` // addresses; empty: the node in Dir
	TokenFile string `json:"token_file"`
	Dir       string `json:"dir"`
}

const (
	// attemptMax is how long one node may take. It answers a request within ten seconds, unless it has stopped.
	attemptMax = 12 * time.Second
	againAfter = 300 * time.Millisecond
)

func (c *Cluster) valid() error {
	for _, addr := range list(c.API) {
		full := addr
		if !strings.Contains(addr, "://") {
			full = "http://" + addr
		}
		u, err := url.Parse(full)
		if err != nil || u.Port() == "" || u.Scheme != "http" && u.Scheme != "https" {
			return fmt.Errorf("api %q: write https://host:port", addr)
		}
		if u.Scheme == "https" && (c.TokenFile != "" || os.Getenv("CLADE_TOKEN") == "") {
			if _, err := os.ReadFile(c.TokenFile); err != nil {
				return fmt.Errorf("https needs token_file, a file with a token of 'clade token create NAME --role admin': %w", err)
			}
		}
	}
	return nil
}

// step is an action, done through a node that has just given its status.
type step func(ctx context.Context, t *ctl.Target, s *runtime.Status) error

// errNoNode marks the errors after which another node, or a later attempt, may succeed.
var errNoNode = errors.New("no storage node could do it")

// ask has a step done through the first node that can. The status of a node that is cut off from the others may be out of date, so it does not count.
func (c *Cluster) ask(ctx context.Context, do step) error {
	addrs := list(c.API)
	if len(addrs) == 0 {
		addrs = []string{""}
	}
	var failures []error
	for _, addr := range addrs {
		final, err := c.attempt(ctx, addr, do)
		if final {
			return err
		}
		failures = append(failures, err)
	}
	return fmt.Errorf("%w: %w", errNoNode, errors.Join(failures...))
}

// attempt has a step done through one node, and reports whether that settles it.
func (c *Cluster) attempt(ctx context.Context, addr string, do step) (final bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, attemptMax)
	defer cancel()
	t := ctl.TargetAt(c.Dir, addr, c.TokenFile)
	s, err := t.Status(ctx)
	switch {
	case err != nil:
		return false, err
	case s.Status == nil || s.Leader == 0 || !s.LeaseValid:
		return false, fmt.Errorf("the node at %s has no quorum", cmp.Or(addr, c.Dir))
	}
	err = do(ctx, t, s)
	var failed *cli.Error
	unknown := refusal.CodeOf(err) == refusal.NoAnswer || errors.As(err, &failed) && failed.Code != cli.Refused
	return !unknown, err
}

// insist is ask, again and again until the context ends: an election or a restart takes a moment.
func (c *Cluster) insist(ctx context.Context, do step) error {
	err := c.ask(ctx, do)
	for errors.Is(err, errNoNode) {
		select {
		case <-ctx.Done():
			return err
		case <-time.After(againAfter):
		}
		if next := c.ask(ctx, do); ctx.Err() == nil || !errors.Is(next, errNoNode) { // the end of the context is not the cause
			err = next
		}
	}
	return err
}
