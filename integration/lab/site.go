package lab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"clade/cluster/core/report"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// Site is a running cluster into which faults can be injected: a Lab, a Memory, or the containers
// of integration/compose. Any goroutine may call its methods, except Down.
type Site interface {
	// Shape returns the specification that the cluster was created with.
	Shape() Spec
	// NodeNames lists its nodes, including those that are down.
	NodeNames() []string
	// AskCluster returns the status of the best informed node.
	AskCluster(ctx context.Context) (*NodeStatus, error)
	// AskNode returns the status of one node.
	AskNode(ctx context.Context, node string) (*NodeStatus, error)
	// Do injects a fault into a node.
	Do(f Fault, node string) error
	// Drain moves all volumes off a node, or undoes that.
	Drain(ctx context.Context, node string, undo bool) error
	// Down removes the cluster.
	Down() error
}

// Shape returns what the lab was made like.
func (l *Lab) Shape() Spec { return l.Spec }

// NodeNames is Site's.
func (l *Lab) NodeNames() (names []string) {
	for i := range l.Nodes {
		names = append(names, l.Nodes[i].Name)
	}
	return names
}

// Drain runs `clade drain` at some node that is not the one that is drained.
func (l *Lab) Drain(ctx context.Context, node string, undo bool) error {
	hit, err := named(l.Nodes, node)
	if err != nil {
		return err
	}
	via := (hit[len(hit)-1] + 1) % len(l.Nodes)
	_, err = l.Run(ctx, via, l.drainArgs(l.Nodes[via].Name, node, undo))
	return err
}

// Handoff runs `clade handoff` on the target: it is to serve a slot.
func (l *Lab) Handoff(ctx context.Context, slot uint8, target string) error {
	i, err := l.index(target)
	if err != nil {
		return err
	}
	_, err = l.Run(ctx, i, append([]string{"handoff", fmt.Sprintf("e%d.%d", l.Spec.Shelf, slot), target}, l.via(target)...))
	return err
}

// Place is Handoff for setting up a test or a measurement. It retries while the cluster is slow or
// refuses: during another handoff, after a late heartbeat, and just after an NVMe host has left.
// Those causes end within seconds, so a longer refusal is a fault.
func (l *Lab) Place(ctx context.Context, slot uint8, target string) (err error) {
	poll.Until(ctx, time.Minute, func() bool {
		err = l.Handoff(ctx, slot, target)
		exit, exited := errors.AsType[*exec.ExitError](err)
		if !exited {
			return true
		}
		unfinished := strings.Contains(err.Error(), "has not finished") // it has no exit code of its own
		return !unfinished && exit.ExitCode() != refusal.Refused && exit.ExitCode() != refusal.Unreachable
	})
	return err
}

// Grow runs `clade volume grow`.
func (l *Lab) Grow(ctx context.Context, slot uint8, sizeBytes uint64) error {
	_, err := l.Run(ctx, 0, append([]string{"volume", "grow", fmt.Sprintf("e%d.%d", l.Spec.Shelf, slot), "--size", fmt.Sprintf("%dB", sizeBytes)}, l.via(l.Nodes[0].Name)...))
	return err
}

// Widen runs `clade volume widen`.
func (l *Lab) Widen(ctx context.Context, slot uint8, macs int) error {
	_, err := l.Run(ctx, 0, append([]string{"volume", "widen", fmt.Sprintf("e%d.%d", l.Spec.Shelf, slot), "--macs", strconv.Itoa(macs)}, l.via(l.Nodes[0].Name)...))
	return err
}

// Scrub runs `clade volume scrub` and returns what was found.
func (l *Lab) Scrub(ctx context.Context, slot uint8) (raid.ScrubStatus, error) {
	var v report.VolumeStatus
	out, err := l.Run(ctx, 0, append([]string{"volume", "scrub", fmt.Sprintf("e%d.%d", l.Spec.Shelf, slot), "--json"}, l.via(l.Nodes[0].Name)...))
	if err == nil {
		err = json.Unmarshal([]byte(out), &v)
	}
	return v.Scrub, err
}

// StatusJSON runs `clade status --json` on a node and returns what it printed.
func (l *Lab) StatusJSON(ctx context.Context, node string) ([]byte, error) {
	return l.printJSON(ctx, node, "status")
}

// EventsJSON runs `clade events --json` for some kinds on a node, and returns what it printed.
func (l *Lab) EventsJSON(ctx context.Context, node string, kinds ...string) ([]byte, error) {
	return l.printJSON(ctx, node, "events", "--kind="+strings.Join(kinds, ","))
}

func (l *Lab) printJSON(ctx context.Context, node string, command ...string) ([]byte, error) {
	i, err := l.index(node)
	if err != nil {
		return nil, err
	}
	out, err := l.Run(ctx, i, slices.Concat(command, []string{"--json"}, l.via(node)))
	return []byte(out), err
}

// Running returns how many processes of a node run: two of one that serves, a guardian and its worker.
func (l *Lab) Running(node string) (int, error) {
	ps, err := l.processesOf(node)
	return len(ps), err
}

// AskInTurn implements Site.AskCluster by asking one node after the other.
func AskInTurn(ctx context.Context, s Site) (best *NodeStatus, err error) {
	for _, node := range s.NodeNames() {
		st, failure := s.AskNode(ctx, node)
		switch {
		case failure != nil:
			err = errors.Join(err, failure)
		case rank(st) == rankLeader:
			return st, nil
		case best == nil || rank(st) > rank(best):
			best = st
		}
	}
	if best == nil {
		return nil, fmt.Errorf("lab %s: no node answers: %w", s.Shape().Name, err)
	}
	return best, nil
}

// Await polls a cluster's status until ok returns true. If ctx ends first, the error describes the
// last status.
func Await(ctx context.Context, s Site, what string, ok func(*NodeStatus) bool) error {
	return AwaitEvery(ctx, s, statusRetryMs*time.Millisecond, what, ok)
}

// AwaitEvery is Await with another interval, for measurements that frequent polling would disturb.
func AwaitEvery(ctx context.Context, s Site, interval time.Duration, what string, ok func(*NodeStatus) bool) error {
	return await(ctx, interval, fmt.Sprintf("lab %s: %s", s.Shape().Name, what), ok, s.AskCluster)
}

func await(ctx context.Context, interval time.Duration, what string, ok func(*NodeStatus) bool,
	ask func(context.Context) (*NodeStatus, error)) error {
	last := "no node has answered"
	for {
		st, err := ask(ctx)
		switch {
		case err == nil && ok(st):
			return nil
		case err == nil:
			last = Summary(st)
		case ctx.Err() == nil:
			last = err.Error()
		}
		if !poll.Sleep(ctx, interval) {
			return fmt.Errorf("%s: not in time; last seen: %s", what, last)
		}
	}
}

// AwaitHealthy waits until all nodes are up and all volumes are served and complete, so that the cluster bears the next loss.
func AwaitHealthy(ctx context.Context, s Site) error {
	if err := AwaitLeases(ctx, s); err != nil {
		return err
	}
	spec := s.Shape()
	return Await(ctx, s, "health", func(st *NodeStatus) bool { return IsHealthy(spec, st) })
}

// AwaitLeases waits until every node reports a lease of its own. The others' view is not enough:
// for half a second they consider a dead node alive.
func AwaitLeases(ctx context.Context, s Site) error {
	for _, name := range s.NodeNames() {
		if err := awaitAt(ctx, s, name, "a lease", func(st *NodeStatus) bool { return st.LeaseValid }); err != nil {
			return err
		}
	}
	return nil
}

// awaitAt is Await for one node, which may learn of a change later than the others.
func awaitAt(ctx context.Context, s Site, node, what string, ok func(*NodeStatus) bool) error {
	ask := func(ctx context.Context) (*NodeStatus, error) { return s.AskNode(ctx, node) }
	what = fmt.Sprintf("lab %s: %s: %s", s.Shape().Name, node, what)
	return await(ctx, statusRetryMs*time.Millisecond, what, ok, ask)
}

// IsHealthy says that a cluster of this shape has all nodes up and all volumes served and complete.
func IsHealthy(spec Spec, s *NodeStatus) bool {
	if s.Health != "healthy" || len(s.Nodes) != spec.Nodes+spec.Witnesses || len(s.Volumes) != spec.Slots || !allVote(s) {
		return false
	}
	return !slices.ContainsFunc(s.Nodes, func(n report.NodeStatus) bool { return n.State != "up" }) &&
		!slices.ContainsFunc(s.Volumes, func(v report.VolumeStatus) bool { return v.Health != "healthy" })
}

// OwnerOf returns the name of the node that serves a slot, once one does, by its own word.
func OwnerOf(ctx context.Context, s Site, slot uint8) (string, error) {
	owner := ""
	err := Await(ctx, s, fmt.Sprintf("an owner of slot %d", slot), func(st *NodeStatus) bool {
		owner = OwnerIn(st, slot)
		if owner == "" {
			return false
		}
		own, err := s.AskNode(ctx, owner) // the others may not have noticed yet that it is dead
		return err == nil && own.LeaseValid && OwnerIn(own, slot) == owner
	})
	return owner, err
}

// OwnerIn returns the node that serves a slot according to a status, or "".
func OwnerIn(s *NodeStatus, slot uint8) string {
	for i := range s.Volumes {
		if v := &s.Volumes[i]; v.Slot == membership.Slot(slot) && v.Active {
			return v.OwnerName
		}
	}
	return ""
}

// Summary puts what is wrong in a status into one line.
func Summary(s *NodeStatus) string {
	text := s.Health
	for _, p := range s.Problems {
		text += "; " + p.What
	}
	return text
}
