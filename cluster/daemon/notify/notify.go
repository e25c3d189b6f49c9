// Package notify runs the command in the key notify of config.toml when a lasting problem begins or
// ends. Every node watches the cluster's problems, but only one of them reports each.
package notify

import (
	"bytes"
	"context"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"time"

	"clade/aoe/link"
	"clade/cluster/core/report"
	"clade/raid"
)

const (
	notifyEvery   = time.Second
	notifySettle  = 10 * time.Second // a takeover or restart ends within this time, and causes no notification
	notifyTimeout = time.Minute      // for one run of the command
	notifyOutput  = 2 << 10          // how many bytes of its output are logged
)

// notification says that a problem has begun or ended, with all that follows from it.
type notification struct {
	report.Problem // What and Do speak of all
	ended          bool
	sinceNs        int64 // when it began
}

// notifier decides which problems to report to the operator. Every node runs one and sees nearly the same problems. Only the node that speaks for the
// cluster reports them, so each is reported once, even if another node takes that over.
//
// A cause is reported together with its effects. An effect that comes later is reported by itself only if it is urgent, or if it outlasts the cause.
type notifier struct {
	known map[string]*knownProblem // by key
	open  map[string]notification  // those that have begun and not ended, by key
}

type knownProblem struct {
	report.Problem
	beganNs, seenNs int64
	dueNs           int64  // since when it is urgent or not, and explained or not, as it is now
	explained       bool   // by another problem
	in              string // key of the notification that tells of it; empty: none does
	follows         bool   // there it is an effect
}

// step takes the present problems and returns those that have begun or ended, once that has lasted long enough.
func (n *notifier) step(nowNs int64, problems []report.Problem) (out []notification) {
	if n.known == nil {
		n.known, n.open = map[string]*knownProblem{}, map[string]notification{}
	}
	for _, p := range problems {
		k := n.known[p.Key]
		if k == nil {
			k = &knownProblem{beganNs: nowNs, dueNs: nowNs}
			n.known[p.Key] = k
		}
		if p.Urgent && !k.Urgent {
			k.dueNs, k.in = nowNs, ""
		}
		k.Problem, k.seenNs = p, nowNs
	}
	maps.DeleteFunc(n.known, func(_ string, k *knownProblem) bool {
		gone := nowNs - k.seenNs
		return (gone > 0 && k.in == "") || gone >= int64(notifySettle)
	})
	out = n.ended()
	all := n.list(func(*knownProblem) bool { return true })
	for key, root := range report.Roots(all) {
		k := n.known[key]
		if explained := root != key; explained != k.explained {
			k.explained = explained
			if !explained {
				k.dueNs, k.in = nowNs, ""
			}
		}
	}
	return append(out, n.begun(nowNs, report.Roots(all))...)
}

// ended returns the notifications of which nothing is left.
func (n *notifier) ended() (out []notification) {
	for _, key := range slices.Sorted(maps.Keys(n.open)) {
		left := false
		for _, k := range n.known {
			left = left || (k.in == key && !k.follows)
		}
		if !left {
			x := n.open[key]
			x.ended = true
			out = append(out, x)
			delete(n.open, key)
		}
	}
	return out
}

// begun returns what is to be told now. roots are the causes of all problems.
func (n *notifier) begun(nowNs int64, roots map[string]string) (out []notification) {
	due := func(k *knownProblem) bool {
		return k.in == "" && nowNs-k.dueNs >= int64(notifySettle) && (!k.explained || k.Urgent)
	}
	told := n.list(func(k *knownProblem) bool { return due(k) || (k.in == "" && due(n.known[roots[k.Key]])) })
	alone := report.Roots(told)
	for _, f := range report.Findings(told) {
		x := notification{Problem: f.Problem, sinceNs: n.known[f.Key].beganNs}
		x.What, x.Do = f.Text()
		for _, key := range f.Keys {
			n.known[key].in, n.known[key].follows = f.Key, alone[key] != key
		}
		n.open[f.Key] = x
		out = append(out, x)
	}
	return out
}

// list returns some of the known problems, sorted by key.
func (n *notifier) list(which func(*knownProblem) bool) (out []report.Problem) {
	for _, key := range slices.Sorted(maps.Keys(n.known)) {
		if k := n.known[key]; which(k) {
			out = append(out, k.Problem)
		}
	}
	return out
}

// speaks reports whether this node reports the cluster's problems. Of the running nodes that have a
// command, the leader does, or else the one with the lowest id.
func speaks(s *report.Status) bool {
	precedes := func(n report.NodeStatus) bool {
		return n.State == "up" && !n.NoAlerts && (n.ID == s.Leader || n.ID < s.Self)
	}
	return s.Leader == s.Self || !slices.ContainsFunc(s.Nodes, precedes)
}

// Operator says what to run, and for which node.
type Operator struct {
	Command string // for the shell
	Node    string // its name
	Log     *slog.Logger
	// Look returns the status of the cluster, and the problems that only this node knows.
	Look func(context.Context) (*report.Status, []report.Problem, error)
}

// Notify runs the operator's command when a problem begins and when it ends, until stop is closed.
func (o *Operator) Notify(stop <-chan struct{}) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		<-stop // do not wait for a running command
		cancel()
	}()
	var all, own notifier // for the cluster's problems, and for those that only this node knows
	tick := time.NewTicker(notifyEvery)
	defer tick.Stop()
	for {
		select {
		case <-stop:
			return
		case <-tick.C:
		}
		s, local, err := o.Look(ctx)
		if err != nil {
			continue // stopping
		}
		now := link.BoottimeNs()
		news := all.step(now, s.Alerts())
		if !speaks(s) {
			news = nil
		}
		local = slices.DeleteFunc(slices.Clone(local), func(p report.Problem) bool { // the node that speaks for the cluster reports these
			return slices.ContainsFunc(s.Problems, func(c report.Problem) bool { return c.Key == p.Cause })
		})
		for _, x := range append(news, own.step(now, local)...) {
			o.run(ctx, s.Name, s.Self, &x)
		}
	}
}

// run runs the command once. Texts that users typed are passed in environment variables, so that a shell does not interpret them.
func (o *Operator) run(ctx context.Context, clusterName string, self raid.NodeID, x *notification) {
	ctx, cancel := context.WithTimeout(ctx, notifyTimeout)
	defer cancel()
	event := "begin"
	if x.ended {
		event = "end"
	}
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", o.Command)
	cmd.WaitDelay = time.Second // do not wait for a child that keeps the output open
	cmd.Env = append(os.Environ(), "CLADE_EVENT="+event, "CLADE_CLUSTER="+clusterName, "CLADE_NODE="+o.Node, "CLADE_KEY="+x.Key, "CLADE_PROBLEM="+x.What,
		"CLADE_DO="+x.Do, "CLADE_SECONDS="+strconv.FormatInt((link.BoottimeNs()-x.sinceNs)/1e9, 10))
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Run(); err != nil {
		o.Log.Error("the command in notify of config.toml failed", "event", event, "problem", x.What, "err", err, "output", string(out.Bytes()[:min(out.Len(), notifyOutput)]))
	}
}
