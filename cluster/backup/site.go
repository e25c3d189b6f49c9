package backup

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"clade/cluster/refusal"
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
	clusters := map[string]bool{}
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
		if refusal.CodeOf(err) == refusal.NotFound || (err == nil && b.Time.Before(since)) {
			continue
		} else if err != nil || b.Unreadable {
			b, err = newest, errors.Join(err, b.Err())
		}
		candidates = append(candidates, Choice{b, err})
		candidates = append(candidates, s.formerMembers(b, since)...)
		clusters[fmt.Sprintf("--cluster %s (%s)", b.site(), b.ClusterName)] = true
	}
	if len(clusters) > 1 {
		return nil, nil, refusal.New("choose "+strings.Join(slices.Sorted(maps.Keys(clusters)), " or "),
			"the repository has backups of several clusters")
	}
	slices.SortStableFunc(candidates, func(a, b Choice) int { return b.Time.Compare(a.Time) })
	chosen, superseded := supersede(candidates)
	return append(chosen, unreadable...), append(notes, superseded...), nil
}

// formerMembers returns the last backup of each volume that had left a group before a backup.
func (s Series) formerMembers(last Backup, since time.Time) (former []Choice) {
	seen := map[string]bool{}
	for _, b := range slices.Backward(s.Backups) {
		if b.Run > last.Run {
			continue
		}
		for _, v := range b.Volumes {
			if !seen[v.Serial] && b.Run != last.Run && !b.Time.Before(since) {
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
	serials, names, groups := map[string]bool{}, map[string]bool{}, map[string]bool{}
	for _, c := range candidates {
		members := c.Volumes
		c.Volumes = nil
		for _, v := range members {
			switch {
			case serials[v.Serial]:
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
			serials[v.Serial] = true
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
