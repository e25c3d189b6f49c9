package restore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
)

// planBackupSchedules adds those of the original's backup schedules that the cluster lacks.
func (p *Plan) planBackupSchedules(ctx context.Context) error {
	if p.Scope == Volumes {
		for _, m := range p.members() {
			// The original cluster resumes the schedule of a deleted volume itself.
			if m.replacesOriginal() && len(m.source.Settings.Backups) > 0 && !p.history.current {
				m.differs("its backup schedule is not restored; see clade backup schedule")
			}
		}
		return nil
	}
	repositories, err := p.cluster.backups.Repositories(ctx)
	if err != nil {
		return err
	}
	present, err := p.cluster.backups.Schedules(ctx)
	if err != nil {
		return err
	}
	p.noteLostLock(repositories)
	known := map[[2]string]bool{}
	for _, x := range present {
		known[[2]string{x.Repository, subject(x)}] = true
	}
	add := func(x api.BackupSchedule, needs *Job) {
		what := fmt.Sprintf("the backup schedule of %s (%s)", subject(x), report.BackupKeepText(x.Keep))
		to := p.findRepository(repositories, x.Repository)
		switch {
		case to == nil:
			p.warn("%s is not restored; add repository %s, and repeat the command", what, x.Repository)
		case to.ReadOnly:
			p.warn("%s is not restored, because repository %s is read-only", what, to.Name)
		case !known[[2]string{to.Name, subject(x)}]:
			known[[2]string{to.Name, subject(x)}] = true
			x.Repository = to.Name
			p.after = append(p.after, step{what + " to " + to.Name, needs, func(ctx context.Context) error {
				return errorOf(p.cluster.backups.SetSchedule(ctx, x, api.ActionOptions{}))
			}})
		}
	}
	for j, m := range p.members() {
		for _, x := range m.source.Settings.Backups {
			if x.Volume == m.Name || x.Group == j.Group {
				add(x, j)
			} else {
				m.differs("the backup schedule of group %s does not cover it", x.Group)
			}
		}
	}
	for _, x := range p.history.site.Backups {
		if p.Scope == WholeSite {
			add(x, nil)
		} else {
			p.warn("only --all restores the backup schedule of %s", subject(x))
		}
	}
	return nil
}

// noteLostLock warns if the original site has locked its backups, and this cluster would not.
func (p *Plan) noteLostLock(all []api.BackupRepository) {
	to := p.findRepository(all, p.history.site.Repository)
	locked := slices.ContainsFunc(p.Jobs, func(j *Job) bool { return !j.Backup.LockedUntil.IsZero() })
	if locked && to != nil && !to.ReadOnly && to.LockDays == 0 {
		p.warn("these backups were written with object lock, but new ones will not be locked; to change that: %s",
			refusal.Command("backup", "repository", "set", to.Name, "--lock", "PERIOD"))
	}
}

// findRepository returns this cluster's counterpart of a repository of the original site, or nil.
// The one that is being read may have another name here.
func (p *Plan) findRepository(all []api.BackupRepository, name string) *api.BackupRepository {
	same := func(a, b string) bool { return strings.TrimRight(a, "/") == strings.TrimRight(b, "/") }
	i := slices.IndexFunc(all, func(r api.BackupRepository) bool {
		if name == p.history.site.Repository { // two S3 servers may have buckets of the same name
			return same(r.URL, p.Repository.URL) && same(r.Endpoint, p.Repository.Endpoint)
		}
		return r.Name == name
	})
	if i < 0 {
		return nil
	}
	return &all[i]
}

func subject(x api.BackupSchedule) string {
	switch {
	case x.All:
		return "all volumes"
	case x.Label != "":
		return "label " + x.Label
	case x.Group != "":
		return "group " + x.Group
	}
	return "volume " + x.Volume
}
