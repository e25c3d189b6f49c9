package admin

import (
	"context"
	"crypto/rand"
	"slices"
	"sync"
	"time"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/api"
	"clade/cluster/refusal"
)

const (
	listingLife = 5 * time.Minute // reading a repository costs requests (B11)
	listingsMax = 16
)

// backupListings passes listings of repositories from this node's agents to the API, because a node
// never opens a repository (B1). They are too large and too short-lived for Raft.
type backupListings struct {
	mu  sync.Mutex
	all []*backupListing // oldest first
}

type backupListing struct {
	job     lowlevel.ListingJob
	result  api.BackupListing
	agent   string    // that works on it
	changed time.Time // when it was asked for, last worked on, or finished
}

// Listing implements service.BackupAgents.
func (a *backupAgents) Listing(ctx context.Context, repository string, opt api.BackupListingOptions) (
	*api.BackupListing, error) {
	state, err := a.State(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := state.Backups().Repository(repository); err != nil {
		return nil, err
	}
	if a.Connected() == 0 {
		return nil, refusal.New("ask another node, or: systemctl start clade-backup-agent",
			"no backup agent runs on this node")
	}
	return a.listings.get(repository, opt), nil
}

func (l *backupListings) get(repository string, opt api.BackupListingOptions) *api.BackupListing {
	l.mu.Lock()
	defer l.mu.Unlock()
	wanted := func(x *backupListing) bool { return x.job.Repository == repository && x.job.Series == opt.Series }
	l.all = slices.DeleteFunc(l.all, func(x *backupListing) bool {
		return time.Since(x.changed) > listingLife || (wanted(x) && opt.Refresh && !x.result.Pending)
	})
	pending := api.BackupListing{Pending: true, Backups: []api.ListedBackup{}}
	switch i := slices.IndexFunc(l.all, wanted); {
	case i < 0:
		job := lowlevel.ListingJob{ID: rand.Text(), Repository: repository, Series: opt.Series}
		l.all = append(l.all, &backupListing{job: job, result: pending, changed: time.Now()})
		l.all = slices.Delete(l.all, 0, max(len(l.all)-listingsMax, 0))
	case !l.all[i].result.Pending:
		return new(l.all[i].result)
	}
	return &pending
}

// assign returns the unfinished listings that no other agent works on.
func (l *backupListings) assign(q *lowlevel.BackupPoll) (jobs []lowlevel.ListingJob) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, x := range l.all {
		switch {
		case !x.result.Pending || q.Request != 0:
		case slices.Contains(q.Running, x.job.ID):
			x.changed = time.Now()
		case x.agent == "" || time.Since(x.changed) > agentSilenceMax:
			x.job.ID = rand.Text() // pages of an earlier attempt no longer count
			x.result.Backups = x.result.Backups[:0]
			x.agent, x.changed = q.Agent, time.Now()
			jobs = append(jobs, x.job)
		}
	}
	return jobs
}

func (l *backupListings) receive(_ context.Context, page *lowlevel.ListingPage) (none struct{}, _ error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, x := range l.all {
		next := page.Offset == len(x.result.Backups) && page.Offset+len(page.Backups) <= api.MaxListedBackups
		if x.job.ID == page.ID && x.result.Pending && next {
			page.Backups = append(x.result.Backups, page.Backups...)
			x.result, x.changed = page.BackupListing, time.Now()
			x.result.TimeMs = x.changed.UnixMilli()
			return none, nil
		}
	}
	return none, &api.Error{Code: api.CodeChanged, Message: "the listing is no longer wanted"}
}
