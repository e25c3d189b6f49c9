package restore

import (
	"testing"
	"testing/synctest"

	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/core/report"
	"clade/membership"
)

func TestWhichShelvesAreAdded(t *testing.T) {
	has := func(state string) func(*fake, *Request) {
		return func(f *fake, _ *Request) {
			shelf := api.Shelf{Number: 8, State: state}
			if state == api.ShelfActive || state == api.ShelfRetired {
				shelf.Slots = &api.SlotRange{}
			}
			f.Shelves = append(f.Shelves, shelf)
		}
	}
	retired := func(_ *fake, q *Request) { q.Jobs[0].Backup.Site.Shelves[1].Retired = true }
	needed := func(_ *fake, q *Request) { q.original().Address, q.original().Slot = "e8.1", 257 }
	scope := func(s Scope) func(*fake, *Request) { return func(_ *fake, q *Request) { q.Scope = s } }
	runScenarios(t, func() Request { return requestFor(WholeSite, backupOf("db", "e7.1", 1, settings{})) },
		map[string]scenario{
			"an unused one":          {nil, "claim 8|!claim 7|!retire|!not added"},
			"not for a part":         {scope(PartOfSite), "!claim"},
			"unless it is needed":    {all(scope(PartOfSite), needed), "claim 8|db e8.1|!differs"},
			"never for a volume":     {all(scope(Volumes), needed), "!claim|lacks that shelf"},
			"the cluster has it":     {has(api.ShelfActive), "!claim|!retire"},
			"an unfinished claim":    {has(api.ShelfClaiming), "claim 8"},
			"a rejected claim":       {has(api.ShelfRejected), "!claim|!not added"},
			"but one that is needed": {all(has(api.ShelfRejected), needed), "claim 8|db e8.1"},
			"a retired one":          {retired, "!claim|!retire"},
			"that is needed":         {all(retired, needed), "claim 8|shelf retire 8"},
			"or is active here":      {all(retired, has(api.ShelfActive)), "shelf retire 8"},
			"retired here":           {all(needed, has(api.ShelfRetired)), "!db e8.1|shelf is not active"},
			"the claim is refused": {all(needed, func(f *fake, _ *Request) { f.fault = failAt("claim", errKilled) }),
				"killed|db e7.1|lacks that shelf"},
		})
}

// Without its shelves, a site's volumes would get addresses that its hosts do not know.
func TestNoVolumeIsCreatedWhileItsShelfIsUncertain(t *testing.T) {
	for name, s := range map[string]scenario{
		"no answer": {func(f *fake, _ *Request) { f.fault = failAt("claim", errNoAnswer) }, "no quorum"},
		"no status": {func(f *fake, _ *Request) {
			f.once("claim", func() { f.fault = failAt("status", errKilled) })
		}, "killed"},
		"an endless search": {func(f *fake, _ *Request) {
			f.once("claim", func() { f.once("status", func() { f.Shelves[1].State = api.ShelfClaiming }) })
		}, "still being added"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, q := newFake(), requestFor(WholeSite, backupOf("db", "e8.1", 1, settings{}))
				s.change(f, &q)
				f.expect(t, q, s.want, "!create")
			})
		})
	}
}

func TestWhichAddressAVolumeGets(t *testing.T) {
	// Only slots 5 and 6 are free, which db and web had.
	nearlyFull := func(f *fake, q *Request) {
		for slot := range int(membership.MaxMinor) + 1 {
			if slot != 5 && slot != 6 {
				f.TakenSlots = append(f.TakenSlots, slot)
			}
		}
		q.Series = append(q.Series, requestFor(Volumes, backupOf("web", "e7.6", 1, settings{})).Series...)
	}
	asCopy := func(_ *fake, q *Request) { q.Jobs[0].Members[0].Name = "copy" }
	takenMeanwhile := func(slot membership.Slot) func(*fake, *Request) {
		return func(f *fake, _ *Request) {
			f.once("capacity", func() { f.Volumes = []report.VolumeStatus{{Name: "other", Slot: slot}} })
		}
	}
	runScenarios(t, func() Request { return requestFor(Volumes, backupOf("db", "e7.5", 1, settings{})) },
		map[string]scenario{
			"its own": {nil, "db e7.5|!differs"},
			"one that an older release has not recorded": {func(_ *fake, q *Request) { q.original().Address = "" },
				"db e7.5|!differs"},
			"where its shelf is another one here": {func(f *fake, q *Request) {
				q.original().Address, f.Shelves[0].Number = "", 3
			}, "db e3.5|original's, e7.5"},
			"nor its shelf": {func(_ *fake, q *Request) { q.original().Address, q.Jobs[0].Backup.Site = "", nil },
				"db e7.5|!differs"},
			"the same slot on another shelf": {func(f *fake, _ *Request) { f.Shelves[0].Number = 3 },
				"db e3.5|original's, e7.5: the cluster lacks that shelf"},
			"a new one at a running site": {func(f *fake, _ *Request) { f.Cluster = "old" },
				"db e7.1|original's, e7.5|!e7.5:"},
			"its own if that comes next": {all(nearlyFull, func(f *fake, _ *Request) { f.Cluster = "old" }), "db e7.5"},
			"before one that is free": {func(f *fake, q *Request) {
				f.Cluster, q.original().Address, q.original().Slot = "old", "e7.1", 1
			}, "db e7.1"},
			"a copy reuses one at last": {all(nearlyFull, asCopy), "copy e7.5"},
			"but not in a site restore": {all(nearlyFull, asCopy, func(_ *fake, q *Request) { q.Scope = PartOfSite }),
				"error|!create"},
			"none is free": {all(nearlyFull, func(f *fake, _ *Request) { f.TakenSlots = append(f.TakenSlots, 5, 6) }),
				"error|!create"},
			"the next is taken meanwhile": {all(asCopy, takenMeanwhile(1)), "copy e7.2|!error"},
			"its own is taken meanwhile":  {takenMeanwhile(5), "slot is taken|!create"},
			"no other after a failure": {all(asCopy, func(f *fake, _ *Request) {
				f.fault = failAt("create copy e7.1", errKilled)
			}), "killed|!e7.2"},
			"a later volume had it": {func(_ *fake, q *Request) {
				later := backupOf("web", "e7.5", 2, settings{})
				q.Series = append(q.Series, backup.Series{ID: "web", Backups: []backup.Backup{later}})
			}, "db e7.1|web had it last"},
		})
}
