package restore

import (
	"slices"

	"clade/cluster/backup"
	"clade/cluster/core/report"
)

// history is the latest knowledge about the original site. A backup that is restored may be much
// older: its address may have been reused since, and its hosts may have lost their access.
type history struct {
	site    backup.SiteSettings
	volumes map[string]backup.Settings // by serial
	holders map[int]*backup.Volume     // the last volume in each slot
	current bool                       // the original site is the cluster that is restored into
}

func newHistory(all []backup.Series, of backup.Backup, status *report.Status) history {
	backups := []*backup.Backup{&of}
	for _, s := range all {
		for i, b := range s.Backups {
			if !b.Unreadable && b.SiteID() == of.SiteID() {
				backups = append(backups, &s.Backups[i])
			}
		}
	}
	slices.SortStableFunc(backups, func(a, b *backup.Backup) int { return backup.NewestFirst(*a, *b) })
	h := history{volumes: map[string]backup.Settings{}, holders: map[int]*backup.Volume{},
		current: of.SiteID() == status.Cluster}
	for _, b := range slices.Backward(backups) {
		if b.Site != nil && len(b.Site.Shelves) > 0 {
			h.site = *b.Site
		}
		for i, v := range b.Volumes {
			h.volumes[v.Serial] = v.Settings
			h.holders[v.Settings.Slot] = &b.Volumes[i]
		}
	}
	if h.current {
		repository := h.site.Repository
		h.site = *backup.SiteOf(status)
		h.site.Repository = repository
		for i, v := range status.Volumes {
			if v.Trash == nil {
				h.volumes[v.Serial] = backup.SettingsOf(&status.Volumes[i])
			}
		}
	}
	return h
}

// WithoutOwnBackups lets a site restore be repeated after the new cluster has begun to write its
// own backups. It drops these if the cluster has restored a volume of another, and has lost none of
// its own. Otherwise the user must choose the cluster.
func WithoutOwnBackups(all []backup.Series, status *report.Status) []backup.Series {
	serials, marks := map[string]bool{}, map[string]bool{}
	for _, v := range status.Volumes {
		serials[v.Serial] = true
		marks[v.CopyOf] = true
	}
	var others []backup.Series
	restored := false
	for _, s := range all {
		if newest := s.Newest(); newest.Cluster == status.Cluster {
			if slices.ContainsFunc(newest.Volumes, func(v backup.Volume) bool { return !serials[v.Serial] }) {
				return all
			}
			continue
		}
		others = append(others, s)
		for _, b := range s.Backups {
			marked := func(v backup.Volume) bool { return marks[markOf(b, &v).String()] }
			restored = restored || slices.ContainsFunc(b.Volumes, marked)
		}
	}
	if !restored {
		return all
	}
	return others
}
