package report

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"clade/cluster/core/wire"
)

// findingsText reads the problems as clade status sums them up.
func findingsText(w *scene) (text string) {
	for _, f := range Findings(Judge(w.View).Problems) {
		what, do := f.Text()
		text += fmt.Sprintf("%s -> %s (urgent: %t)\n", what, do, f.Urgent)
	}
	return text
}

func TestProblemsAreSummedUp(t *testing.T) {
	check(t, findingsText, []situation{
		{"effects follow their cause", func(w *scene) {
			w.kill(3)
			w.stale(3)
		}, "^node n3 is down; so 2 volumes are degraded, with no redundancy left: e7.1, e7.2 (v1, v2) ->|!; (|false"},
		{"an urgent effect makes its cause urgent, and keeps its last resort", func(w *scene) {
			w.unplug(2, 3)
			w.stall(1)
		}, "^disk 2 |; so volume e7.1 (v1) is not served|; if disks 2 and 3 are lost|force e7.1 (urgent: true)"},
		{"a last resort waits while a node may be rebooting", func(w *scene) {
			w.from(2).AtNs = w.NowNs - 10e9
			w.unplug(3)
			w.stall(1)
		}, "^node n2 is down; so volume e7.1|!force"},
		{"an urgent cause stays urgent", (*scene).isolate, "^no quorum|3 nodes are down: n2, n3, n4 ->|urgent: true"},
		{"the same advice is given once", func(w *scene) { w.stale(3) }, "-> nothing: it resyncs|!for each"},
		{"advice that names its volume is an example", func(w *scene) {
			w.thin(1).Full, w.thin(2).Full, w.thin(1).Snapshots, w.thin(2).Snapshots = true, true, 1, 1
		}, "^2 volumes are out of space: e7.1, e7.2|for each, as for e7.1: delete snapshots"},
		{"unrelated problems with the same advice stay apart", func(w *scene) {
			w.note(2).Smart, w.note(3).Smart = &wire.Smart{TooHot: true}, &wire.Smart{TooHot: true}
		}, "^disk 2 (|\ndisk 3 ("},
		{"volumes with parity left", func(w *scene) {
			w.racks("----", 2, 2)
			w.serve(2, 2)
			w.stale(3)
		}, "^2 volumes are degraded, and tolerate only 1 more disk failure"},
	}, (*scene).another)
}

func TestASubjectIsRecognizedInAdviceOnlyAsAWholeWord(t *testing.T) {
	for advice, findings := range map[string]int{
		"%s needs a restart": 1, "restart %s": 1, "restart %s, then wait": 1, "see {%s}": 1,
		"restart %s0": 2, "restart %sb": 2, "restart %sB": 2, "restart %sé": 2, "restart a%s": 2,
	} {
		var problems []Problem
		for _, node := range []string{"n1", "n2"} {
			problems = append(problems, Problem{Key: node, Kind: "nodes", Of: node, Do: fmt.Sprintf(advice, node)})
		}
		if got := Findings(problems); len(got) != findings {
			t.Errorf("%q: %+v, want %d findings", advice, got, findings)
		}
	}
}

func TestEveryProblemHasARootInTheList(t *testing.T) {
	got := Roots([]Problem{{Key: "rack"}, {Key: "node", Cause: "rack"}, {Key: "volume", Cause: "node"},
		{Key: "orphan", Cause: "ended"}, {Key: "a", Cause: "b"}, {Key: "b", Cause: "a"}, {Key: "c", Cause: "a"}})
	want := map[string]string{"rack": "rack", "node": "rack", "volume": "rack", "orphan": "orphan",
		"a": "a", "b": "b", "c": "c"}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestOnlyVolumesWithACauseAreExplained(t *testing.T) {
	w := newScene(t)
	w.serve(2, 1, 1, 2, 4)
	w.fail(3)
	w.stale(4)
	s := Judge(w.View)
	if explained := s.Explained(); !explained(s.Volume(1)) || explained(s.Volume(2)) {
		t.Error(listing(s))
	}
}

func TestListsOfVolumes(t *testing.T) {
	names := map[string]string{"e7.1": "a", "e7.2": "b", "e7.3": "c", "e7.4": "d"}
	list := func(addresses string) string { return listVolumes(strings.Fields(addresses), names) }
	checkWordings(t, []wording{
		{"only the first names", list("e7.5 e7.4 e7.3 e7.2 e7.1"), "^e7.1 to e7.5 (a, b, c, d, ...)$"},
		{"a range ends with its shelf", list("e8.7 e8.8 e9.9"), "^e8.7, e8.8, e9.9$"},
		{"only the first ranges", list("e8.1 e8.3 e8.5 e8.7 e8.9 e8.11 e8.13 e8.15"), "e8.9, e8.11 and 2 more$"},
	})
}
