package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/core/groups"
	"clade/cluster/core/wire"
	"clade/cluster/poll"
	"clade/membership"
	"clade/raid"
	"clade/raid/clustertime"
)

const (
	agentSilenceMax = membership.AgentSilenceMs * time.Millisecond
	// pausesFresh is how old the status may be that tells which series are paused.
	pausesFresh = 5 * time.Second
)

// backupAgents hands out work to backup agents, and proposes their reports. Agents always call the
// node, and the node never opens a repository, so neither can stall it (B1).
type backupAgents struct {
	backend
	status   poll.Shared[*service.Status]
	listings backupListings

	mu    sync.Mutex
	polls map[string]agentPoll // by agent
}

type agentPoll struct {
	lowlevel.BackupPoll
	at time.Time
}

// serveJSON adapts a function to a low-level route.
func serveJSON[In, Out any](serve func(context.Context, *In) (Out, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, req *http.Request) {
		var in In
		if !read(w, req, &in) {
			return
		}
		ctx, cancel := context.WithTimeout(req.Context(), requestTimeout)
		defer cancel()
		out, err := serve(ctx, &in)
		if err != nil {
			failure := service.AsError(err)
			answer(w, failure.Status, failure)
			return
		}
		answer(w, http.StatusOK, out)
	}
}

// recent records a poll, unless q is nil, and returns the last polls of the agents that are alive.
func (a *backupAgents) recent(q *lowlevel.BackupPoll) map[string]agentPoll {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.polls, func(_ string, p agentPoll) bool { return time.Since(p.at) > agentSilenceMax })
	if q != nil {
		a.polls[q.Agent] = agentPoll{*q, time.Now()}
	}
	return maps.Clone(a.polls)
}

// Connected implements service.BackupAgents.
func (a *backupAgents) Connected() (n int) {
	for _, p := range a.recent(nil) {
		if p.Request == 0 {
			n++
		}
	}
	return n
}

// Clock implements service.BackupAgents.
func (a *backupAgents) Clock(ctx context.Context) clustertime.Clock { return a.s.node.Clock(ctx) }

// Record implements service.BackupAgents.
func (a *backupAgents) Record(ctx context.Context, c service.Stamped) error {
	c.SetTime(a.Clock(ctx).NowMs)
	_, err := outcome(a.s.node.Admin(ctx, wire.AdminRequest{Kind: "propose", Command: c}))
	return err
}

// watch lets any agent continue the work of one that has stopped polling, or hangs.
func (a *backupAgents) watch(ctx context.Context) {
	var claims membership.ClaimWatch
	began := time.Now()
	for poll.Sleep(ctx, agentSilenceMax/2) {
		state, err := a.State(ctx)
		if err != nil {
			continue
		}
		a.s.node.NoteBackupAgents(a.Connected() > 0)
		polls := a.recent(nil)
		running := func(agent, id string) bool { return slices.Contains(polls[agent].Running, id) }
		for _, c := range claims.Releases(state, a.s.node.Identity().Node, time.Since(began).Milliseconds(), running) {
			_, _ = a.s.node.Admin(ctx, wire.AdminRequest{Kind: "propose", Command: c}) // or in the next round
		}
	}
}

// syncedState returns a state whose series follow the schedules.
func (a *backupAgents) syncedState(ctx context.Context) (*membership.State, error) {
	state, err := a.State(ctx)
	if err := cmp.Or(err, a.s.node.Ready(ctx)); err != nil { // the agent may know another node
		return nil, err
	}
	if _, differs := state.WantedSeries(); !differs {
		return state, nil
	}
	if err := a.Record(ctx, &membership.BackupSync{}); err != nil {
		return nil, err
	}
	return a.State(ctx)
}

func (a *backupAgents) work(ctx context.Context, q *lowlevel.BackupPoll) (*lowlevel.BackupWork, error) {
	a.recent(q)
	state, err := a.syncedState(ctx)
	if err != nil {
		return nil, err
	}
	paused := func(x *membership.Series) bool { return a.paused(ctx, state, x) }
	work := q.Answer(state, a.s.node.Identity().Node, a.Clock(ctx), paused)
	work.Listings = a.listings.assign(q)
	return work, nil
}

// paused spares a series attempts that its volumes' owners would refuse.
func (a *backupAgents) paused(ctx context.Context, state *membership.State, x *membership.Series) bool {
	volumes := x.Volumes(state)
	mayBeClosed := func(id raid.VolumeID) bool {
		pool := state.Volume(id).Pool
		return pool != nil && (pool.CopyOf != [16]byte{} || len(state.Replication.Links) > 0)
	}
	if !slices.ContainsFunc(volumes, mayBeClosed) {
		return len(volumes) == 0
	}
	st, err := a.status.Get(ctx, time.Now().Add(-pausesFresh),
		func(ctx context.Context) (*service.Status, error) { return a.Status(ctx, nil) })
	if err != nil || st.Cluster.BackupPause(volumes) != "" {
		return true
	}
	v := st.Cluster.Volume(volumes[0]) // a new volume may not have been reported yet
	return v == nil || (v.Space != nil && !v.Space.Known)
}

func (a *backupAgents) report(ctx context.Context, q *lowlevel.BackupReport) (*membership.Series, error) {
	body, err := membership.ParseCommand(q.Type, q.Body)
	c, stamped := body.(service.Stamped)
	if _, audited := body.(membership.Command); err != nil || !stamped || audited {
		return nil, &api.Error{Code: api.CodeInvalid, Message: fmt.Sprintf("%.40q is not a valid report", q.Type)}
	}
	if failure, ok := c.(*membership.RepositoryFail); ok {
		a.announce(ctx, failure)
	}
	if err := a.Record(ctx, c); err != nil {
		return nil, err
	}
	state, err := a.State(ctx)
	if err != nil {
		return nil, err
	}
	return lowlevel.ReportReply(state, c), nil
}

// announce records an event, unless the repository is already known to fail.
func (a *backupAgents) announce(ctx context.Context, c *membership.RepositoryFail) {
	if r, err := a.s.stateOrEmpty(ctx).Backups().Repository(c.Name); err == nil && r.Error == "" {
		a.s.node.Said(api.Event{TimeMs: time.Now().UnixMilli(), Severity: api.SeverityWarning, Kind: api.EventBackup,
			By: api.ByClade, Outcome: api.OutcomeFailed,
			Message: "repository " + r.Name + " cannot be used " + c.Error})
	}
}

func (a *backupAgents) set(ctx context.Context, run *membership.RunRef) (*lowlevel.BackupSets, error) {
	state, err := a.State(ctx)
	if err != nil {
		return nil, err
	}
	x := state.Backups().SeriesByID(run.Series)
	if x == nil || x.Number != run.Number {
		return nil, &api.Error{Code: api.CodeChanged, Message: "the run has been cancelled or taken over"}
	}
	sets := &lowlevel.BackupSets{Pending: state.Groups.BackupSet(x, x.Pending), Base: state.Groups.BackupSet(x, x.Base)}
	if sets.Pending != nil {
		return sets, nil
	}
	q := &groups.Request{Op: groups.Take, Kind: membership.SetBackup, Volumes: x.Volumes(state),
		Name: x.SetName(x.Pending)}
	reply, err := outcome(a.s.node.Command(ctx, wire.AdminRequest{Kind: wire.KindGroup, Group: q}))
	sets.Pending = reply.Set
	return sets, err
}

func (a *backupAgents) secrets(w http.ResponseWriter, req *http.Request) {
	if !callerOf(req.Context()).local {
		refuse(w, http.StatusForbidden, errors.New("a node gives out a repository's key only through its unix "+
			"socket; run this on a node, or give the repository's URL, --key-file and --credentials"))
		return
	}
	state, err := a.State(req.Context())
	if err != nil {
		refuse(w, http.StatusServiceUnavailable, err)
		return
	}
	r, err := state.Backups().Repository(req.URL.Query().Get("repository"))
	if err != nil {
		refuse(w, http.StatusNotFound, err)
		return
	}
	answer(w, http.StatusOK, api.BackupSecrets(r.Secrets))
}
