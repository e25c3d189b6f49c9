package agent

import (
	"cmp"
	"context"
	"slices"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/api"
	"clade/cluster/core/events"
	"clade/membership"
)

// list sends the backups in a repository to the node, for the API and the web UI.
func (a *Agent) list(ctx context.Context, r *repository, job lowlevel.ListingJob) (sent bool) {
	const pageBackups = 200 // so that a page fits a request
	all, failure := a.readListing(ctx, r, job.Series)
	rest := all[:min(len(all), api.MaxListedBackups)]
	page := lowlevel.ListingPage{ID: job.ID}
	page.Error, page.Omitted = errorText(failure), len(all)-len(rest)
	for page.Pending = true; page.Pending; page.Offset += len(page.Backups) {
		n := min(len(rest), pageBackups)
		page.Backups, rest = rest[:n], rest[n:]
		page.Pending = len(rest) > 0
		if a.post(ctx, lowlevel.PathBackupListing, page, nil) != nil {
			return false // the node asks again if it still wants it
		}
	}
	return true
}

func (a *Agent) readListing(ctx context.Context, r *repository, series string) (list []api.ListedBackup, _ error) {
	rows, err := a.Client.Backups().Series(ctx)
	if err != nil {
		return nil, err
	}
	idle, err := a.Client.Backups().IdleSeries(ctx)
	if err != nil {
		return nil, err
	}
	from, err := r.open(ctx)
	if err != nil {
		return nil, err
	}
	all, err := from.ListExpecting(ctx, series, r.name, append(rows, idle...))
	for _, s := range all {
		for _, b := range s.Backups {
			x := api.ListedBackup{Series: s.ID, Time: b.Stamp(), Group: b.Group, ClusterName: b.ClusterName,
				Manual: b.Manual, Expired: b.Expired, Damage: events.OneLine(b.Damage, membership.MaxBackupErrorBytes)}
			if b.Unreadable {
				list = append(list, x)
			}
			for _, v := range b.Volumes {
				x.Volume, x.SizeBytes, x.DataBytes = v.Name, v.Size, v.DataBytes
				list = append(list, x)
			}
		}
	}
	slices.SortStableFunc(list, func(x, y api.ListedBackup) int { return cmp.Compare(y.Time, x.Time) })
	return list, err
}
