package lab

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	"clade/cluster/core/report"
	"clade/raid"
)

// Site is a running cluster that can be hurt: a Lab, or a Memory where namespaces cannot be had. Any goroutine may call its
// methods but Down.
type Site interface {
	// Shape returns what the cluster was made like.
	Shape() Spec
	// AskCluster returns the cluster as the node sees it that knows best.
	AskCluster(ctx context.Context) (*NodeStatus, error)
	// Do lets a fault happen to a node.
	Do(f Fault, node string) error
	// Drain moves everything off a node, or undoes that.
	Drain(ctx context.Context, node string, undo bool) error
	// OpenHost opens initiators on the SAN.
	OpenHost() (*Host, error)
	// Down takes it all away.
	Down() error

	awaitLeases(ctx context.Context) error
}

// Shape returns what the lab was made like.
func (l *Lab) Shape() Spec { return l.Spec }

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
	i, err := l.index(node)
	if err != nil {
		return nil, err
	}
	out, err := l.Run(ctx, i, append([]string{"status", "--json"}, l.via(node)...))
	return []byte(out), err
}

// Running returns how many processes of a node run: two of one that serves, a guardian and its worker.
func (l *Lab) Running(node string) (int, error) {
	ps, err := l.processesOf(node)
	return len(ps), err
}

// Await asks a cluster until ok says yes, or ctx ends; then it tells what is not yet as wanted.
func Await(ctx context.Context, s Site, what string, ok func(*NodeStatus) bool) error {
	return await(ctx, fmt.Sprintf("lab %s: %s", s.Shape().Name, what), ok, func() (*NodeStatus, error) { return s.AskCluster(ctx) })
}

func await(ctx context.Context, what string, ok func(*NodeStatus) bool, ask func() (*NodeStatus, error)) error {
	last := "no node has answered"
	for {
		st, err := ask()
		switch {
		case err == nil && ok(st):
			return nil
		case err == nil:
			last = Summary(st)
		case ctx.Err() == nil:
			last = err.Error()
		}
		select {
		case <-time.After(statusRetryMs * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("%s: not in time; last seen: %s", what, last)
		}
	}
}

// AwaitHealthy waits until all nodes are up and all volumes are served and complete, so that the cluster bears the next loss.
func AwaitHealthy(ctx context.Context, s Site) error {
	if err := s.awaitLeases(ctx); err != nil {
		return err
	}
	spec := s.Shape()
	return Await(ctx, s, "health", func(st *NodeStatus) bool { return IsHealthy(spec, st) })
}

// awaitLeases waits until every node serves, by its own word: for half a second the others take one that has died for alive, and its successor for it.
func (l *Lab) awaitLeases(ctx context.Context) error {
	for i := range l.Nodes {
		name := l.Nodes[i].Name
		if err := l.awaitAt(ctx, name, "a lease", func(s *NodeStatus) bool { return s.LeaseValid }); err != nil {
			return err
		}
	}
	return nil
}

// awaitAt asks one node until ok says yes, or ctx ends. What others know, it may learn a little later.
func (l *Lab) awaitAt(ctx context.Context, node, what string, ok func(*NodeStatus) bool) error {
	return await(ctx, fmt.Sprintf("lab %s: %s: %s", l.Spec.Name, node, what), ok, func() (*NodeStatus, error) { return l.AskNode(ctx, node) })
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
		owner = ownerIn(st, slot)
		if l, ok := s.(*Lab); ok && owner != "" { // the others may not have noticed yet that it is dead
			own, err := l.AskNode(ctx, owner)
			return err == nil && own.LeaseValid && ownerIn(own, slot) == owner
		}
		return owner != ""
	})
	return owner, err
}

func ownerIn(s *NodeStatus, slot uint8) string {
	for i := range s.Volumes {
		if v := &s.Volumes[i]; v.Slot == slot && v.Active {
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
