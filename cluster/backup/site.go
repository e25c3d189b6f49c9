package backup

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"clade/cluster/refusal"
	"clade/membership"
)

// Choice is a backup to restore, without the volumes that a newer backup supersedes.
type Choice struct {
	Backup
	Err error // the series cannot be restored unless a person chooses a backup
}

// Site returns the newest backup of each volume and group of one cluster, newest first. The notes
// explain what it has left out.
func Site(all []Series, q Query, since time.Time) (chosen []Choice, notes []string, err error) {
	var unreadable, candidates []Choice
	var outside []Backup // of the period that was asked for
	for _, s := range all {
		newest := s.Newest()
		if len(s.Backups) == 0 {
			notes = append(notes, fmt.Sprintf("series %s is left out: it has no finished backup", s.ID))
		}
		if newest.Run == "" && len(s.Backups) > 0 && strings.HasPrefix(s.ID, q.Series) {
			unreadable = append(unreadable, Choice{s.Backups[0],
				fmt.Errorf("series %s has no readable backup: %s", s.ID, s.Backups[0].Damage)})
		}
		if newest.Run == "" || !q.Matches(newest) {
			continue
		}
		b, err := Find([]Series{s}, q)
		if refusal.CodeOf(err) == refusal.NotFound {
			outside = append(outside, newest)
			continue
		} else if err != nil || b.Unreadable {
			b, err = newest, errors.Join(err, b.Err())
		}
		for _, c := range append([]Choice{{b, err}}, s.formerMembers(b)...) {
			if c.Err == nil && c.Time.Before(since) {
				outside = append(outside, c.Backup)
			} else {
				candidates = append(candidates, c)
			}
		}
	}
	slices.SortStableFunc(candidates, func(a, b Choice) int { return NewestFirst(a.Backup, b.Backup) })
	if flags := clusterFlags(candidates); len(flags) > 1 {
		return nil, nil, refusal.New("choose "+strings.Join(flags, " or "),
			"the repository has backups of several clusters")
	}
	chosen, superseded := supersede(candidates)
	return append(chosen, unreadable...), slices.Concat(notes, superseded, omissions(candidates, outside)), nil
}

// clusterFlags describes each cluster by its backups, because a new cluster often has the old name.
func clusterFlags(newestFirst []Choice) (flags []string) {
	var newest []Backup
	names := map[string][]string{}
	for _, c := range newestFirst {
		if names[c.SiteID()] == nil {
			newest = append(newest, c.Backup)
		}
		names[c.SiteID()] = append(names[c.SiteID()], c.Name())
	}
	for _, b := range newest {
		sorted := slices.Compact(slices.Sorted(slices.Values(names[b.SiteID()])))
		flags = append(flags, fmt.Sprintf("--cluster %s (%s, last backup %s, with %s)",
			b.SiteID(), b.ClusterName, b.Stamp(), membership.ShortList(sorted)))
	}
	return flags
}

// omissions names the volumes that have backups only outside the period.
func omissions(candidates []Choice, outside []Backup) (notes []string) {
	seen := map[string]bool{}
	for _, c := range candidates {
		for _, v := range c.Volumes {
			seen[v.Serial] = true
		}
	}
	slices.SortStableFunc(outside, NewestFirst)
	for _, b := range outside {
		for _, v := range b.Volumes {
			if !seen[v.Serial] {
				notes = append(notes, fmt.Sprintf("%s is left out: --since or --at excludes its backup of %s",
					v.Name, b.Stamp()))
			}
			seen[v.Serial] = true
		}
	}
	return notes
}

// formerMembers returns the last backup of each volume that had left a group before a backup.
func (s Series) formerMembers(last Backup) (former []Choice) {
	seen := map[string]bool{}
	for _, b := range slices.Backward(s.Backups) {
		if b.Run > last.Run {
			continue
		}
		for _, v := range b.Volumes {
			if !seen[v.Serial] && b.Run != last.Run {
				alone := b
				alone.Group, v.Group = "", ""
				alone.Volumes = []Volume{v}
				former = append(former, Choice{Backup: alone})
			}
			seen[v.Serial] = true
		}
	}
	return former
}

// supersede gives each volume and name to the first candidate that has it. A volume still in
// a group comes from the group's backup, because the members must be consistent with each other.
func supersede(candidates []Choice) (chosen []Choice, notes []string) {
	grouped := map[[2]string]bool{}
	for _, c := range candidates {
		for _, v := range c.Volumes {
			grouped[[2]string{c.Group, v.Serial}] = c.Group != ""
		}
	}
	serials, names, groups := map[string]Backup{}, map[string]bool{}, map[string]bool{}
	for _, c := range candidates {
		members := c.Volumes
		c.Volumes = nil
		for _, v := range members {
			switch {
			case serials[v.Serial].Run != "":
				notes = append(notes, clockWarning(v.Name, serials[v.Serial], c.Backup)...)
				continue
			case c.Group == "" && grouped[[2]string{v.Group, v.Serial}]:
				notes = append(notes, fmt.Sprintf("%s is restored with its group %s, although %[1]s@%[3]s is newer",
					v.Name, v.Group, c.Stamp()))
				continue
			case names[v.Name]:
				notes = append(notes, fmt.Sprintf("an older volume named %s is left out (series %s)", v.Name, c.Series))
			default:
				c.Volumes = append(c.Volumes, v)
				names[v.Name] = true
			}
			serials[v.Serial] = c.Backup
		}
		if len(c.Volumes) == 0 {
			continue
		}
		if c.Group != "" && (groups[c.Group] || len(c.Volumes) < len(members)) {
			notes = append(notes, fmt.Sprintf("the group %s of series %s has changed since, so it is not restored "+
				"as a whole; --group and --series do that", c.Group, c.Series))
			c.Group = ""
		}
		groups[c.Group] = true
		chosen = append(chosen, c)
	}
	return chosen, notes
}
