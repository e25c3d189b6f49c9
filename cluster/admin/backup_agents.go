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
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/local/clock"
	"clade/cluster/poll"
	"clade/membership"
	"clade/raid"
	"clade/raid/rule"
)

const (
	// agentSilenceMax is how long an agent may fail to poll before its node gives its work away.
	agentSilenceMax = 10 * time.Second
	// offeredRuns is how many runs of one repository an agent can choose from.
	offeredRuns = 2 * membership.RunsPerRepository
	// pausesFresh is how old the status may be that tells which series are paused.
	pausesFresh = 5 * time.Second
)

// backupAgents hands out work to backup agents, and proposes their reports. Agents always call the
// node, and the node never opens a repository, so neither can stall it (B1).
type backupAgents struct {
	backend
	status poll.Shared[*service.Status]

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

// Record implements service.BackupAgents.
func (a *backupAgents) Record(ctx context.Context, c service.Stamped) error {
	c.SetTime(clock.Wall().UnixMilli())
	_, err := outcome(a.s.node.Admin(ctx, wire.AdminRequest{Kind: "propose", Command: c}))
	return err
}

// watch lets any agent continue the work of one that has stopped polling this node.
func (a *backupAgents) watch(ctx context.Context) {
	for poll.Sleep(ctx, agentSilenceMax/2) {
		state, err := a.State(ctx)
		if err != nil {
			continue
		}
		for _, c := range a.releases(state, clock.Wall().UnixMilli()) {
			_, _ = a.s.node.Admin(ctx, wire.AdminRequest{Kind: "propose", Command: c}) // or in the next round
		}
	}
}

// releases returns commands that renew the abandoned claims with the time 0, so that they expire.
func (a *backupAgents) releases(state *membership.State, nowMs int64) (commands []membership.Body) {
	polls := a.recent(nil)
	abandoned := func(c *membership.Claim, id string) bool {
		here := c.Live(state, nowMs) && state.Node(c.Node).Name == a.s.opt.Config.Node
		return here && nowMs-c.TimeMs > agentSilenceMax.Milliseconds() && !slices.Contains(polls[c.Agent].Running, id)
	}
	for _, x := range state.Backups().Series {
		if abandoned(x.Claim, x.ID) {
			run := membership.RunRef{Series: x.ID, Number: x.Number}
			commands = append(commands, &membership.BackupProgress{RunRef: run})
		}
	}
	for _, x := range state.Backups().Restores {
		if !x.Ended && abandoned(x.Claim, fmt.Sprint(x.ID)) {
			commands = append(commands, &membership.RestoreProgress{ID: x.ID, Attempt: x.Attempts, Claim: *x.Claim})
		}
	}
	return commands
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
	b := state.Backups()
	out := &lowlevel.BackupWork{Cluster: report.UUIDText(state.ID()), ClusterName: state.Name,
		Versions: map[string]uint64{}}
	ids := append([]membership.UUID{state.Cluster}, state.Recoveries.Ancestors...)
	for _, id := range ids[:len(ids)-1] {
		out.Ancestors = append(out.Ancestors, report.UUIDText(id))
	}
	nowMs := clock.Wall().UnixMilli()
	// Only so few are offered that every agent has a free place for them.
	open := slices.DeleteFunc(slices.Clone(b.Restores), func(x membership.BackupRestore) bool { return x.Ended })
	for _, x := range open[:min(len(open), membership.RunsPerRepository)] {
		if q.Request == 0 && !x.Claim.Live(state, nowMs) {
			out.Restores = append(out.Restores, x)
		}
	}
	for _, r := range b.Repositories {
		out.Versions[r.Name] = r.Version
		limit := len(out.Runs) + offeredRuns
		for _, x := range state.DueSeries(r.Name, nowMs) {
			wanted := len(out.Runs) < limit && x.Request.ID == cmp.Or(q.Request, x.Request.ID)
			if !wanted || x.Claim.Live(state, nowMs) {
				continue
			}
			if kind := x.Due(nowMs); kind != membership.RunScheduled || !a.paused(ctx, state, x) {
				out.Runs = append(out.Runs, lowlevel.DueRun{Series: x, Kind: kind, Name: cmp.Or(x.Names(state))})
			}
		}
	}
	return out, nil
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
	err = a.Record(ctx, c)
	begin, begins := c.(*membership.BackupBegin)
	if err != nil || !begins {
		return nil, err
	}
	state, err := a.State(ctx)
	if err != nil {
		return nil, err
	}
	return state.Backups().SeriesByID(begin.Series), nil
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
	if !callerOf(req.Context()).local && !rule.Off("B24") {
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
