package notify

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"strconv"
	"time"

	"clade/cluster/core/alerts"
)

const (
	commandTimeout = time.Minute // for one run of the command
	commandOutput  = 2 << 10     // how many bytes of its output are logged
)

// runCommand runs the notify command once. Texts that users typed are passed in environment
// variables, so that a shell does not interpret them.
func (n *Notifier) runCommand(ctx context.Context, x *alerts.Message) error {
	event, reminder := x.Event, ""
	if event == alerts.Reminder { // scripts know only begin and end
		event, reminder = alerts.Begin, "1"
	}
	what := summary(x)
	if x.Origin != n.opt.Node {
		what = reported(x, what)
	}
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", n.opt.Command)
	cmd.WaitDelay = time.Second // do not wait for a child that keeps the output open
	cmd.Env = append(os.Environ(), "CLADE_EVENT="+string(event), "CLADE_REMINDER="+reminder,
		"CLADE_CLUSTER="+x.Cluster, "CLADE_NODE="+n.opt.Node, "CLADE_KEY="+x.Key, "CLADE_PROBLEM="+what,
		"CLADE_DETAILS="+x.What, "CLADE_CHANGE="+string(x.Change), "CLADE_DO="+x.Do,
		"CLADE_SECONDS="+strconv.FormatInt(x.LastedSec, 10))
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	err := cmd.Run()
	if err == nil || errors.Is(err, exec.ErrWaitDelay) { // it has succeeded, and left a child behind
		return nil
	}
	n.opt.Log.Error("the command in notify of config.toml failed", "event", event, "problem", what, "err", err,
		"output", string(out.Bytes()[:min(out.Len(), commandOutput)]))
	return err
}
