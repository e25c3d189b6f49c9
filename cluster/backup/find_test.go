package backup

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// seriesOf has backups at noon on days of March 2026. A volume is written as NAME/SERIAL/GROUP.
func seriesOf(id, cluster, group, volumes string, days ...int) Series {
	s := Series{ID: id}
	for _, day := range days {
		m := Manifest{Series: id, Run: newRun(uint64(len(s.Backups) + 1)), Cluster: cluster, Group: group,
			Time: time.Date(2026, 3, day, 12, 0, 0, 5e6, time.UTC)}
		for v := range strings.FieldsSeq(volumes) {
			fields := strings.Split(v+"/", "/")
			m.Volumes = append(m.Volumes, Volume{Name: fields[0], Serial: fields[1], Group: fields[2]})
		}
		s.Backups = append(s.Backups, Backup{Manifest: m})
	}
	return s
}

var twoSites = []Series{
	seriesOf("a", "c1", "", "db/1", 1, 2), seriesOf("b", "c1", "", "db/1", 3, 28, 4), // the clock was wrong once
	seriesOf("c", "c1", "", "web/2", 1), seriesOf("d", "c1", "", "web/3", 5), // recreated
	seriesOf("e", "c1", "pg", "data/4/pg wal/5/pg", 6), seriesOf("f", "c1", "", "wal/5/pg", 7),
	seriesOf("g", "c2", "pg", "data/6/pg", 8),
	seriesOf("h", "c1", "", "web/3", 2), // abandoned
}

func TestFind(t *testing.T) {
	for q, want := range map[Query]string{
		{Volume: "db"}:                                    "b@4",
		{Volume: "db", Time: "2026-03-02"}:                "a@2",
		{Volume: "db", Time: "2026-03-02 11:59"}:          "a@1",
		{Volume: "db", Time: "2026-03-02T13:00:00+01:00"}: "a@2",
		{Volume: "db", Time: "2026-03-28T12:00:00.005Z"}:  "b@28",
		{Volume: "db", Time: "2026-02-01"}:                "no backup",
		{Volume: "db", Time: "monday"}:                    "nor a time",
		{Volume: "web"}:                                   "or --series d",
		{Volume: "web", Series: "c"}:                      "c@1",
		{Volume: "web", Serial: "2"}:                      "c@1",
		{Group: "pg"}:                                     "several",
		{Group: "pg", Cluster: "c1"}:                      "e@6",
	} {
		b, err := Find(twoSites, q)
		if got := fmt.Sprintf("%s@%d %v", b.Series, b.Time.Day(), err); !strings.Contains(got, want) {
			t.Errorf("%+v: got %s, want %s", q, got, want)
		}
	}
}

func TestSite(t *testing.T) {
	if _, _, err := Site(twoSites, Query{}, time.Time{}); err == nil {
		t.Error("two clusters were mixed")
	}
	for since, want := range map[int]string{1: "e:pg:2 d:web:1 b:db:1 2 notes", 7: "f:wal:1 4 notes"} {
		chosen, notes, err := Site(twoSites, Query{Cluster: "c1"}, time.Date(2026, 3, since, 0, 0, 0, 0, time.UTC))
		must(t, err)
		got := ""
		for _, c := range chosen {
			got += fmt.Sprintf("%s:%s:%d ", c.Series, c.Name(), len(c.Volumes))
		}
		if got += fmt.Sprint(len(notes), " notes"); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestARecoveredClusterInheritsBackupsUnlessItIsADrill(t *testing.T) {
	for lastDay, drill := range map[int]bool{2: false, 4: true} {
		all := []Series{seriesOf("a", "old", "", "db/1", 1, lastDay), seriesOf("b", "new", "", "db/1", 3)}
		all[1].Backups[0].Ancestors = []string{"old"}
		linkRecoveries(all)
		_, one := Find(all, Query{Volume: "db"})
		_, _, site := Site(all, Query{}, time.Time{})
		if (one != nil) != drill || (site != nil) != drill {
			t.Errorf("drill %t: %v, %v", drill, one, site)
		}
	}
}

func TestARecreatedGroupIsAmbiguousUnlessItSharesAMember(t *testing.T) {
	for members, ambiguous := range map[string]bool{"data/3 wal/4": true, "data/3 wal/2": false} {
		all := []Series{seriesOf("a", "c1", "pg", "data/1 wal/2", 1), seriesOf("b", "c1", "pg", members, 2)}
		if b, err := Find(all, Query{Group: "pg"}); (err != nil) != ambiguous || b.Series == "a" {
			t.Errorf("with %s: series %q, %v", members, b.Series, err)
		}
	}
}

func TestAWrongClockDoesNotChooseStaleData(t *testing.T) {
	for name, c := range map[string]struct {
		stale, fresh time.Duration // from now
		logged       bool
		continued    bool
	}{
		"an idle series in the future":      {stale: day, fresh: -time.Hour},
		"both in the future":                {stale: 2 * day, fresh: day, logged: true},
		"the future has passed":             {stale: -time.Hour, fresh: -day, logged: true, continued: true},
		"the newer one is in the future":    {stale: -day, fresh: day, logged: true},
		"likewise, but by an older release": {stale: -day, fresh: day, continued: true},
	} {
		all := []Series{seriesOf("stale", "c1", "", "db/1", 1), seriesOf("fresh", "c1", "", "db/1", 1)}
		stale, fresh := &all[0].Backups[0], &all[1].Backups[0]
		stale.Time, fresh.Time = time.Now().Add(c.stale), time.Now().Add(c.fresh)
		if fresh.continued = c.continued; c.logged {
			stale.Site, fresh.Site = &SiteSettings{Applied: 1}, &SiteSettings{Applied: 2}
		}
		b, err := Find(all, Query{Volume: "db"})
		must(t, err)
		chosen, notes, err := Site(all, Query{}, time.Time{})
		must(t, err)
		warned := len(notes) == 1 && len(Doubts(all, Query{Volume: "db"}, b)) == 1
		if b.Series != "fresh" || chosen[0].Series != "fresh" || warned != (c.stale > c.fresh) {
			t.Errorf("%s: %s and %s, with %q", name, b.Series, chosen[0].Series, notes)
		}
	}
}

func TestSiteNamesWhatItCannotChooseOrLeavesOut(t *testing.T) {
	_, _, err := Site(twoSites, Query{}, time.Time{})
	_, since, _ := Site(twoSites, Query{Cluster: "c1"}, time.Date(2026, 3, 5, 0, 0, 0, 0, time.UTC))
	_, at, _ := Site(twoSites, Query{Cluster: "c1", Time: "2026-03-05"}, time.Time{})
	for want, got := range map[string]any{
		"last backup 2026-03-08T12:00:00.005Z, with pg": err, "db is left out": since, "wal is left out": at,
	} {
		if !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("%v lacks %q", got, want)
		}
	}
}
