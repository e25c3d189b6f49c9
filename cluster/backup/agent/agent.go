// Package agent runs a cluster's backups. An agent is a client of the admin API and keeps no state:
// it asks a node for work, claims it through Raft, and moves data between the cluster and a
// repository. Any number of agents may run, and each may die or freeze at any time.
//
// Start with agent.go, then run.go. restore.go runs the restores of the API, verify.go verifies,
// and watch.go renews claims. docs/dev/backup.md has the rules.
package agent

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/backup"
	"clade/cluster/client"
	"clade/cluster/core/events"
	"clade/cluster/poll"
	"clade/membership"
)

const (
	pollInterval   = time.Second
	requestTimeout = 20 * time.Second
	// reportPatience outlasts an election, and the restart of a node.
	reportPatience = time.Minute
	// stopPatience is how long a stopping agent waits for jobs, which may hang in a file system.
	stopPatience = 3 * time.Second
)

// Agent is one backup agent.
type Agent struct {
	Client *client.Client
	Log    *slog.Logger
	// SecretsDir has the files NAME.key and NAME.credentials of each repository. If it is empty,
	// the node provides the secrets.
	SecretsDir string
	// Request restricts the agent to one request, unless it is 0.
	Request uint64

	transport http.RoundTripper // replaces the network to S3 in tests

	id   string
	host string
	jobs sync.WaitGroup
	wake chan struct{} // a job has finished, so more may be due

	mu           sync.Mutex
	running      map[string]string // the queue of each job, by the id of its series or restore
	repositories map[string]*repository
}

// Run works until ctx ends.
func (a *Agent) Run(ctx context.Context) {
	a.id = rand.Text()[:10]
	a.host, _ = os.Hostname() // it only helps people to find the agent
	a.wake = make(chan struct{}, 1)
	a.running = map[string]string{}
	a.repositories = map[string]*repository{}
	for failing := false; ctx.Err() == nil; {
		err := a.poll(ctx)
		if err != nil && !failing && ctx.Err() == nil {
			a.Log.Warn("waiting for the cluster", "err", err)
		} else if err == nil && failing {
			a.Log.Info("the cluster responds")
		}
		failing = err != nil
		select {
		case <-ctx.Done():
		case <-a.wake:
		case <-time.After(pollInterval):
		}
	}
	stopped := make(chan struct{})
	go func() {
		a.jobs.Wait()
		close(stopped)
	}()
	select {
	case <-stopped:
	case <-time.After(stopPatience):
	}
}

// poll asks a node for work, and starts it. An idle agent never touches a repository (B11).
func (a *Agent) poll(ctx context.Context) error {
	a.mu.Lock()
	q := lowlevel.BackupPoll{Agent: a.id, Request: a.Request, Running: slices.Collect(maps.Keys(a.running))}
	a.mu.Unlock()
	q.Host = a.host
	var work lowlevel.BackupWork
	if err := a.post(ctx, lowlevel.PathBackupWork, q, &work); err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.repositories, func(name string, r *repository) bool { return r.version != work.Versions[name] })
	for name, version := range work.Versions {
		if a.repositories[name] == nil {
			a.repositories[name] = &repository{agent: a, name: name, version: version}
		}
	}
	for name, last := range work.Checks {
		if r := a.repositories[name]; q.Host == a.host && time.Now().After(r.checkAt) {
			a.start(r.queue(), r.queue(), func() bool { return r.check(ctx, last) })
		}
	}
	for _, x := range work.Restores {
		r := a.repositories[x.Repository]
		// Restores have their own limit, so that they never wait for backups.
		a.start(fmt.Sprint(x.ID), "restores from "+r.name, func() bool { return a.restore(ctx, r, &x) })
	}
	for _, job := range work.Listings {
		if r := a.repositories[job.Repository]; r != nil {
			a.start(job.ID, "listings of "+r.name, func() bool { return a.list(ctx, r, job) })
		}
	}
	for _, due := range work.Runs {
		r := a.repositories[due.Series.Repository]
		if checking := a.running[r.queue()] != ""; !checking && r.mayTry(due.Series) {
			x := &run{agent: a, work: &work, DueRun: due, offered: time.Now()}
			a.start(due.Series.ID, r.queue(), func() bool { return x.try(ctx, r) })
		}
	}
	return nil
}

// start runs a job, which reports whether it got its claim. A job that hangs keeps its place, so a
// dead file server ties up few threads, and delays no other repository (B1). a.mu is held.
func (a *Agent) start(id, queue string, job func() (claimed bool)) {
	busy := 0
	for _, other := range a.running {
		if other == queue {
			busy++
		}
	}
	if a.running[id] != "" || busy >= membership.MaxRunsPerRepository {
		return
	}
	a.running[id] = queue
	a.jobs.Go(func() {
		claimed := job()
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.running, id)
		if claimed && len(a.wake) == 0 {
			a.wake <- struct{}{}
		}
	})
}

// waiting returns what a claim may say about an outage.
func (a *Agent) waiting(p backup.Progress) string {
	if p.Waiting == "" {
		return ""
	}
	return errorText(errors.New(p.Waiting))
}

// interrupted reports whether a job has failed only because this agent or its node has stopped. Its
// claim is then left for the next agent. A command that acts as an agent may have no successor.
func (a *Agent) interrupted(ctx context.Context, err error) bool {
	if ctx.Err() != nil {
		return err != nil && a.Request == 0
	}
	return errors.As(err, new(*client.UnreachableError))
}

// post sends a request that is safe to repeat on another node.
func (a *Agent) post(ctx context.Context, path string, in, out any) error {
	return a.Client.Failover(ctx, func(node *client.Client) error {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		return node.Do(ctx, http.MethodPost, path, in, out)
	})
}

// report has a node propose a command. out may be nil.
func (a *Agent) report(ctx context.Context, c membership.Body, out any) error {
	body, err := json.Marshal(c)
	if err != nil {
		return err
	}
	return persist(ctx, func() error {
		return a.post(ctx, lowlevel.PathBackupReport, lowlevel.BackupReport{Type: c.CommandType(), Body: body}, out)
	})
}

// persist repeats a request while its outcome is unknown.
func persist(ctx context.Context, request func() error) error {
	for began := time.Now(); ; {
		err := request()
		if !client.Temporary(err) || time.Since(began) > reportPatience || !poll.Sleep(ctx, pollInterval) {
			return err
		}
	}
}

// errorText fits an error, which may be nil, into the cluster metadata.
func errorText(err error) string {
	if err == nil {
		return ""
	}
	return events.OneLine(err.Error(), membership.MaxBackupErrorBytes-16)
}
