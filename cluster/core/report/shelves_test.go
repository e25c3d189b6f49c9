package report

import (
	"testing"

	"clade/membership"
)

func TestConflictsOnShelves(t *testing.T) {
	retire := func(w *scene) { w.State.Shelves.Further[0].Retired = true }
	foreign := []OtherTarget{{Slot: membership.SlotOn(1, 5)}}
	read := func(w *scene) string {
		s := Judge(w.View)
		return listing(s) + w.plainJSON(s.Shelves[1])
	}
	check(t, read, []situation{
		{"none", unchanged, "[]|state:active"},
		{"another cluster has the first shelf", func(w *scene) { w.Conflicts.Rivals = []uint16{7} },
			"[shelf urgent]|another --shelf|state:active"},
		{"which stays a problem after its retirement", func(w *scene) {
			w.Conflicts.Rivals, w.State.Shelves.FirstRetired, w.vol(1).Slot = []uint16{7}, true, membership.SlotOn(1, 0)
		}, "[shelf urgent]"},
		{"another cluster has a further shelf", func(w *scene) { w.Conflicts.Rivals = []uint16{100} },
			"[shelf-100 urgent]|shelf retire 100|state:conflict"},
		{"that shelf is retired and empty", func(w *scene) {
			w.Conflicts.Rivals = []uint16{100}
			retire(w)
		}, "[]|state:retired"},
		{"that shelf is retired, but has a volume", func(w *scene) {
			w.Conflicts.Rivals, w.vol(1).Slot = []uint16{100}, membership.SlotOn(1, 0)
			retire(w)
		}, "[shelf-100 urgent]"},
		{"another target is on a further shelf", func(w *scene) { w.Conflicts.Others = foreign },
			"[shelf-100]|answers as e100.5"},
		{"a retired shelf may be shared", func(w *scene) {
			w.Conflicts.Others, w.vol(1).Slot = foreign, membership.SlotOn(1, 0)
			retire(w)
		}, "[]"},
		{"retired", retire, "state:retired|!message"},
		{"being claimed", func(w *scene) { w.State.Shelves.Further[0].Ready = false }, "state:claiming"},
		{"retired before it was ready", func(w *scene) {
			retire(w)
			w.State.Shelves.Further[0].Ready = false
		}, "state:retired"},
	}, func(w *scene) { w.cluster.AddShelf(100) })
}

func TestWhenAnotherShelfIsAdvised(t *testing.T) {
	foreign := func(w *scene, index int) {
		w.Conflicts.Others = append(w.Conflicts.Others, OtherTarget{Slot: membership.SlotOn(index, 254)})
	}
	check(t, reported("slots"), []situation{
		{"just enough addresses", unchanged, "[]"},
		{"another target takes one", func(w *scene) { foreign(w, 0) }, "[slots notice]|clade shelf add"},
		{"a target on another shelf takes none", func(w *scene) {
			w.cluster.AddShelf(100)
			foreign(w, 1)
		}, "[]"},
		{"shelves are added automatically", func(w *scene) {
			foreign(w, 0)
			w.State.Shelves.Auto = true
		}, "[]"},
		{"one is being added", func(w *scene) {
			foreign(w, 0)
			w.cluster.Must(1, &membership.ShelfSeek{Number: 100})
		}, "[]"},
		{"a conflict comes first", func(w *scene) { w.Conflicts.Rivals = []uint16{7} }, "[]"},
	}, func(w *scene) {
		for slot := membership.Slot(2); slot <= membership.SlotsPerShelf-fewSlots; slot++ {
			w.vol(1).Exports = append(w.vol(1).Exports, membership.Export{Slot: slot})
		}
	})
}
