package fence

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"
	"time"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/local/datadir"
	"clade/cluster/poll"
	"clade/cmd/clade/internal/ctl"
)

// Cluster says how the storage nodes are reached.
type Cluster struct {
	API       string `json:"api"` // addresses; empty: the node in Dir
	TokenFile string `json:"token_file"`
	Dir       string `json:"dir"`

	nodes *client.Client // it remembers which node has answered last
}

const againAfter = 300 * time.Millisecond

// firstAttempt is how long the first node may take for an action. It is a variable for tests.
var firstAttempt = 12 * time.Second

func (c *Cluster) valid() error {
	for _, addr := range list(c.API) {
		full := addr
		if !strings.Contains(addr, "://") {
			full = "http://" + addr
		}
		u, err := url.Parse(full)
		if err != nil || u.Port() == "" || (u.Scheme != "http" && u.Scheme != "https") {
			return fmt.Errorf("api %q: write https://host:port", addr)
		}
		if u.Scheme == "https" && (c.TokenFile != "" || os.Getenv("CLADE_TOKEN") == "") {
			if _, err := datadir.ReadFile(c.TokenFile, datadir.SmallFileBytes); err != nil {
				return fmt.Errorf("https needs token_file, a file with a token of "+
					"'clade token create NAME --role fence --volumes VOLUMES': %w", err)
			}
		}
	}
	return nil
}

// step is an action, done through a node that has just given its status.
type step func(ctx context.Context, node *client.Client, s *report.LocalStatus) error

// ask has a step done through the first node that can. The status of a node that is cut off from
// the others may be out of date, so it does not count.
// The step gets a status with the given volumes.
func (c *Cluster) ask(ctx context.Context, volumes []string, do step) error {
	return c.askWithin(ctx, new(firstAttempt), volumes, do)
}

// askWithin is ask with a time limit for each node. An attempt that reaches the limit doubles it:
// the next one starts again at the first volume, so on a slow cluster none would ever finish.
func (c *Cluster) askWithin(ctx context.Context, limit *time.Duration, volumes []string, do step) error {
	if c.nodes == nil {
		nodes, err := ctl.Connect(c.Dir, list(c.API), c.TokenFile)
		if err != nil {
			return err
		}
		c.nodes = nodes
	}
	return c.nodes.Failover(ctx, func(node *client.Client) error {
		ctx, cancel := context.WithTimeout(ctx, *limit)
		defer cancel()
		s, err := ctl.ReadStatus(ctx, node, volumes)
		if err == nil && (s.Status == nil || s.Leader == 0 || !s.LeaseValid) {
			err = errors.New("it has no quorum")
		}
		if err != nil && !client.Temporary(err) { // whatever is wrong with this node, try the others
			err = &client.UnreachableError{Address: node.Address(), Err: err}
		}
		if err != nil {
			return err
		}
		err = do(ctx, node, s)
		if ctx.Err() != nil {
			*limit *= 2
		}
		return err
	})
}

// insist is ask, again and again until the context ends: an election or a restart takes a moment.
func (c *Cluster) insist(ctx context.Context, volumes []string, do step) error {
	limit := firstAttempt
	err := c.askWithin(ctx, &limit, volumes, do)
	for (client.Temporary(err) || api.HasCode(err, api.CodeChanged)) && poll.Sleep(ctx, againAfter) {
		// The end of the context is not the cause, so it does not replace the previous error.
		if next := c.askWithin(ctx, &limit, volumes, do); ctx.Err() == nil || !client.Temporary(next) {
			err = next
		}
	}
	return err
}
