package daemon

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"clade/cluster/api"
	"clade/cluster/core"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/daemon/inbox"
	"clade/cluster/local/clock"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// The methods of a node that cluster/admin needs, besides Status, AddDisk and SetFault.

// Command executes an operator's request. A refusal is a refusal.Error or in the reply's Err. After any other error the outcome is unknown.
func (r *Runtime) Command(ctx context.Context, q wire.AdminRequest) (wire.AdminReply, error) {
	if err := q.Parse(); err != nil {
		return wire.AdminReply{Err: err.Error()}, nil
	}
	if q.Kind == wire.KindReplicationNews {
		return wire.AdminReply{Err: "only the leader reports on replication"}, nil
	}
	var err error
	switch c := q.Command.(type) {
	case *membership.NodeLeave:
		var w *report.View
		if w, err = inbox.Ask(ctx, &r.inbox, func() *report.View { return r.node.View(clock.BootNs()) }); err == nil {
			err = mayLeave(w, c.Node)
		}
	case *membership.DiskEvacuate, *membership.NodeRetire, *membership.VolumeMove, *membership.SetMoving:
		_, err = Moves{r}.foresee(ctx, c)
	case *membership.DiskAttach:
		err = r.disks.UntilLetGo(ctx, c.Disk)
	case *membership.Note:
		err = errors.New("only nodes can write to the audit log")
	}
	if err != nil {
		var refused *refusal.Error
		if !errors.As(err, &refused) {
			err = refusal.WithCode(refusal.CodeOf(err), refusal.New("", "%v", err))
		}
		return wire.AdminReply{}, err
	}
	reply, err := r.Admin(ctx, q)
	if err == nil && reply.Err == "" {
		Moves{r}.rememberChoice(ctx, &q, reply.Volume)
	}
	return reply, err
}

// Metrics serves the node's metrics to Prometheus.
func (r *Runtime) Metrics() http.Handler { return r.stats.handler() }

// Ready returns why this node is not a working member of its cluster now, or nil. A member need not serve volumes: a witness never does.
func (r *Runtime) Ready(ctx context.Context) error {
	var lead raid.NodeID
	var lease bool
	var removed error
	if err := r.inbox.Do(ctx, func() {
		lead, _ = r.node.Group().Leader()
		lease, removed = r.node.Hears(r.id.Node, clock.BootNs()), r.node.Removed()
	}); err != nil {
		return err
	}
	switch {
	case removed != nil:
		return removed
	case lead == 0:
		return errors.New("the cluster has no leader: more of its nodes must be up")
	case !lease:
		return errors.New("this node has no lease yet: it has just started, or the other nodes do not receive its heartbeats")
	}
	return nil
}

// State returns a copy of the cluster's state that the caller may change.
func (r *Runtime) State(ctx context.Context) (*membership.State, error) {
	return inbox.Ask(ctx, &r.inbox, func() *membership.State { return r.node.State().Clone() })
}

// SetPage sets the page's URL that Status returns.
func (r *Runtime) SetPage(url string) { r.page.Store(&url) }

// Loads returns how much each node has served, as far as it reports that.
func (r *Runtime) Loads(ctx context.Context) ([]wire.Load, error) {
	return inbox.Ask(ctx, &r.inbox, r.node.Loads)
}

// Said adds a command to this node's log, and to the cluster's events.
func (r *Runtime) Said(e api.Event) {
	line := &core.Event{Kind: core.EventOperator, Text: e.Message}
	logEvent(r.log, line, membership.Addresses{}) // it names no volume
	r.stats.event(line)
	r.events.Record(e)
}

// Tell makes all other nodes log a command. It needs a quorum; nodes that are down log it when
// they are back.
func (r *Runtime) Tell(atMs int64, text string) {
	ctx, cancel := context.WithTimeout(context.Background(), adminTimeout)
	defer cancel()
	note := &membership.Note{AtMs: atMs, Text: text}
	if s, err := r.State(ctx); err != nil || membership.FitsLevel(note, s.FeatureLevel) != nil {
		return
	}
	if _, err := r.proposeCommand(ctx, note); err != nil {
		r.log.Warn("this command could not be sent to the logs of the other nodes", "command", text, "err", err)
	}
}

// Options returns what the node was started with.
func (r *Runtime) Options() Options { return r.opt }

// mayLeave refuses to remove a node from the voters if those of the rest that are up have no majority: then nothing could be decided any more, not
// even to undo it. The leader checks again.
func mayLeave(w *report.View, id raid.NodeID) error {
	voters := w.State.Voters.Cur
	rest, name, down := 0, "", []string(nil)
	for _, x := range w.State.Nodes {
		switch {
		case x.ID == id:
			name = x.Name
		case slices.Contains(voters, x.ID):
			rest++
			if !w.Up(x.ID) {
				down = append(down, x.Name)
			}
		}
	}
	if slices.Contains(voters, id) && len(down) > 0 && 2*len(down) >= rest {
		return refusal.New("start them first, or remove those that are permanently lost",
			"without node %q the cluster would have no quorum, because these nodes are down: %s", name, strings.Join(down, ", "))
	}
	return nil
}
