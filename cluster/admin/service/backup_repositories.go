package service

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"path"
	"slices"
	"strings"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/local/proxyurl"
	"clade/membership"
)

func repositoryOf(r *membership.Repository) api.BackupRepository {
	proxy := r.Secrets.Proxy
	if parsed, _ := proxyurl.Parse(proxy); parsed != nil {
		proxy = parsed.Redacted()
	}
	return api.BackupRepository{Name: r.Name, URL: r.URL, Endpoint: r.Endpoint, Region: r.Region, CACert: r.CACert,
		LockDays: r.LockDays, MBps: r.MBps, ReadOnly: r.ReadOnly, Suspended: r.Suspended,
		Error: r.Error, ErrorMs: r.ErrorMs, Outage: r.Outage, ID: r.ID, Proxy: proxy, Addressing: r.Addressing,
		VerifyPercent: float64(r.SlicesPerDay()) * 100 / membership.VerifySlices}
}

// Repositories lists the repositories by name, without their secrets.
func (s *Backups) Repositories(ctx context.Context) ([]api.BackupRepository, error) {
	state, err := s.cluster.node.State(ctx)
	if err != nil {
		return nil, err
	}
	return collect(state.Backups().Repositories, repositoryOf), nil
}

// RepositoryChecks lists what the agents have found when they tried a repository.
func (s *Backups) RepositoryChecks(ctx context.Context, name string) ([]api.BackupRepositoryCheck, error) {
	state, err := s.cluster.node.State(ctx)
	if err != nil {
		return nil, err
	}
	_, err = state.Backups().Repository(name)
	return report.RepositoryChecks(state, name), err
}

// dailySlices converts a percentage to membership.Repository.DailySlices.
func dailySlices(percent float64) int {
	if percent == 0 {
		return -1
	}
	return max(int(math.Round(percent*membership.VerifySlices/100)), 1)
}

// AddRepository registers a repository. A node never opens one, so the caller has to test it.
func (s *Backups) AddRepository(ctx context.Context, spec api.BackupRepositorySpec) (*api.BackupRepository, error) {
	state, err := s.latest(ctx)
	if err != nil {
		return nil, err
	}
	r := membership.Repository{Name: spec.Name, URL: spec.URL, Secrets: membership.RepositorySecrets{Key: spec.Key}}
	return s.setRepository(ctx, state, r, spec.Settings, spec.DryRun)
}

// UpdateRepository changes a repository's settings, or resumes it.
func (s *Backups) UpdateRepository(ctx context.Context, name string, change api.BackupRepositoryUpdate,
	opt api.ActionOptions) (*api.BackupRepository, error) {
	state, err := s.latest(ctx)
	if err != nil {
		return nil, err
	}
	r, err := state.Backups().Repository(name)
	if err != nil {
		return nil, err
	}
	return s.setRepository(ctx, state, *r, change, opt.DryRun)
}

func (s *Backups) setRepository(ctx context.Context, state *membership.State, r membership.Repository,
	change api.BackupRepositoryUpdate, dryRun bool) (*api.BackupRepository, error) {
	r.Endpoint = *cmp.Or(change.Endpoint, &r.Endpoint)
	r.Region = *cmp.Or(change.Region, &r.Region)
	r.CACert = *cmp.Or(change.CACert, &r.CACert)
	r.Secrets.AccessKey = *cmp.Or(change.AccessKey, &r.Secrets.AccessKey)
	r.Secrets.SecretKey = *cmp.Or(change.SecretKey, &r.Secrets.SecretKey)
	r.LockDays = *cmp.Or(change.LockDays, &r.LockDays)
	r.MBps = *cmp.Or(change.MBps, &r.MBps)
	r.ReadOnly = *cmp.Or(change.ReadOnly, &r.ReadOnly)
	r.Suspended = r.Suspended && !change.Resume
	r.ID = *cmp.Or(change.ID, &r.ID)
	r.Secrets.Proxy = *cmp.Or(change.Proxy, &r.Secrets.Proxy)
	if r.Addressing = *cmp.Or(change.Addressing, &r.Addressing); r.Addressing == "auto" {
		r.Addressing = ""
	}
	if change.VerifyPercent != nil {
		r.DailySlices = dailySlices(*change.VerifyPercent)
	}
	if _, err := proxyurl.Parse(r.Secrets.Proxy); err != nil && r.Secrets.Proxy != "" {
		return nil, invalid("%v", err)
	}
	switch s3 := strings.HasPrefix(r.URL, "s3://"); {
	case !s3 && !path.IsAbs(r.URL):
		return nil, invalid("a repository is s3://BUCKET/DIRECTORY, or an absolute path")
	case !s3 && r.Secrets.Proxy+r.Addressing != "":
		return nil, invalid("a proxy and an addressing style apply only to S3 repositories")
	case !slices.Contains([]string{"", "path", "virtual"}, r.Addressing):
		return nil, invalid("the addressing style is auto, path or virtual")
	case s3 && (r.Secrets.AccessKey == "" || r.Secrets.SecretKey == ""):
		return nil, invalid("an S3 repository needs an access key and a secret key")
	case s3 && strings.ContainsAny(r.URL+r.Endpoint, "@?"), strings.Contains(r.CACert, "PRIVATE KEY"):
		return nil, invalid("URLs and certificates are shown to all users, so they must not contain credentials")
	}
	after, err := s.change(ctx, state, &membership.RepositorySet{Repository: r}, dryRun)
	if err != nil {
		return nil, err
	}
	stored, err := after.Backups().Repository(r.Name)
	if err != nil {
		return nil, err
	}
	return new(repositoryOf(stored)), nil
}

// RemoveRepository makes the cluster forget a repository. The backups in it stay.
func (s *Backups) RemoveRepository(ctx context.Context, name string, opt api.ActionOptions) (*api.Result, error) {
	state, err := s.latest(ctx)
	if err != nil {
		return nil, err
	}
	after, err := s.change(ctx, state, &membership.RepositoryRemove{Name: name}, opt.DryRun)
	if err != nil {
		return nil, err
	}
	result := newResult(opt.DryRun, fmt.Sprintf("The cluster forgets repository %s, with its key and its "+
		"schedules (%d).", name, len(state.Backups().Schedules)-len(after.Backups().Schedules)))
	describeEndedSeries(state, after, result)
	result.Warnings = append(result.Warnings, "Without the key file, its backups can no longer be restored.")
	return result, nil
}
