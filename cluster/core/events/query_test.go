package events

import (
	"slices"
	"strings"
	"testing"

	"clade/cluster/api"
	"clade/cluster/core/report"
)

func recordsOf(events ...api.Event) Records {
	l := NewLog(Keep)
	for _, e := range events {
		l.Add(0, e)
	}
	return l.Records()
}

func ids(events []api.Event) string {
	var out []string
	for _, e := range events {
		out = append(out, e.ID)
	}
	return strings.Join(out, " ")
}

// history has volume 1, which was renamed from old to db and then deleted, and volume 2.
func history() Records {
	old := api.EventObjects{Volume: "old", VolumeID: 1, Address: "e7.1"}
	db := api.EventObjects{Volume: "db", VolumeID: 1, Address: "e7.1"}
	logs := api.EventObjects{Volume: "logs", VolumeID: 2, Address: "e7.2", FromNode: "n1", Node: "n2"}
	events := []api.Event{
		{ID: "created", Kind: api.EventVolumeCreated, EventObjects: old},
		{ID: "deleted", Kind: api.EventVolumeDeleted, EventObjects: db},
		{ID: "refused", Kind: api.EventCommand, EventObjects: api.EventObjects{Volume: "mail"}},
		{ID: "down", Severity: api.SeverityWarning, EventObjects: api.EventObjects{Addresses: []string{"e7.2"}}},
		{ID: "failover", Kind: api.EventFailover, Severity: api.SeverityError, EventObjects: logs},
		{ID: "unnamed", EventObjects: api.EventObjects{VolumeID: 2}},
	}
	for i := range events {
		events[i].TimeMs = int64(i)
	}
	return recordsOf(events...)
}

func TestWhatAFilterSelects(t *testing.T) {
	r := history()
	logs := api.EventObjects{VolumeID: 2, Address: "e7.2"}
	named := func(name string) Filter { return Filter{Volume: name, Deleted: r.DeletedAs(name)} }
	for name, c := range map[string]struct {
		filter Filter
		want   string
	}{
		"since a time":                     {Filter{SinceMs: 4}, "failover unnamed"},
		"warnings and worse":               {Filter{Severity: api.SeverityWarning}, "down failover"},
		"the node that a volume has left":  {Filter{Node: "n1"}, "failover"},
		"an address":                       {named("e7.2"), "down failover"},
		"an ID":                            {named("id:1"), "created deleted"},
		"a volume that was never created":  {named("mail"), "refused"},
		"a deleted volume's last name":     {named("db"), "created deleted"},
		"its earlier name":                 {named("old"), "created"},
		"a volume that has a new name now": {Filter{Volume: "journal", Current: logs}, "down failover unnamed"},
	} {
		if list, _ := r.Newest(&c.filter, Keep); ids(list) != c.want {
			t.Errorf("%s: %q, want %q", name, ids(list), c.want)
		}
	}
}

func TestAFollowerReadsEachSelectedEventOnce(t *testing.T) {
	rest, f := history(), &Filter{SinceMs: 1}
	for _, want := range []string{"deleted refused", "down failover", "unnamed", ""} {
		var list []api.Event
		if list, rest = rest.Next(f, 2); ids(list) != want {
			t.Errorf("read %q, want %q", ids(list), want)
		}
	}
}

func TestHandoffsKeepTheirOrderWhenAClockGoesBack(t *testing.T) {
	r := recordsOf(api.Event{ID: "c-1", Kind: api.EventHandoff, TimeMs: 9},
		api.Event{ID: "c-2", Kind: api.EventHandoff})
	if list, _ := r.Newest(&Filter{}, Keep); ids(list) != "c-1 c-2" {
		t.Errorf("the order is %q", ids(list))
	}
}

func TestTheStatusListsEventsWithIDsInPlaceOfNames(t *testing.T) {
	h := newHouse()
	h.create(4, 1)
	r := recordsOf(
		api.Event{ID: "a", Kind: api.EventDegraded, EventObjects: About(&h.state, 4, 2, 3)},
		api.Event{ID: "b", Kind: api.EventDisk, EventObjects: About(&h.state, 0, 0, 9)}) // a removed disk
	status := &report.Status{Shelf: 7, Nodes: []report.NodeStatus{{ID: 2, Name: "n2"}, {ID: 3, Name: "n3"}}}
	want := []report.HistoryEvent{{Kind: "volume", Volume: 4, Slot: 4, Epoch: 1, Disk: 3, Peer: 2},
		{Kind: api.EventDisk, Disk: 9}}
	if got := r.Summary().Newest(status); !slices.Equal(got, want) {
		t.Errorf("got %+v", got)
	}
}
