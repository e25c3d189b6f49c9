package report

import (
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// adviceAfter returns all that status says when node 3 has been silent for a while.
func adviceAfter(silentNs int64) (text string, remedies []string) {
	w := withWideVolume(movingCluster())
	w.State.FeatureLevel = membership.MaxFeatureLevel
	w.NowNs += 3600e9
	loseNode3(w)
	w.Heard = append(w.Heard[:2:2], Heard{Node: 3, AtNs: w.NowNs - silentNs, Said: &wire.Heartbeat{}}, w.Heard[2])
	s := Judge(w)
	(&MoveWatch{}).Add(w, s)
	for _, f := range Findings(s.Problems) {
		if what, do := f.Text(); f.Key == NodeKey(3) {
			text, remedies = text+what, append(remedies, do)
		}
	}
	for _, p := range s.Notices {
		if text += p.What; strings.HasPrefix(p.Key, "rebuild") && p.Do != "" {
			remedies = append(remedies, p.Do)
		}
	}
	return text, remedies
}

func TestANodeThatHasJustGoneDownGetsOneRemedy(t *testing.T) {
	text, remedies := adviceAfter(briefOutageNs - 1)
	if len(remedies) != 1 || remedies[0] != "on that machine: systemctl start clade" ||
		strings.Contains(text, "add a node") {
		t.Errorf("%s: %q", text, remedies)
	}
	_, remedies = adviceAfter(briefOutageNs)
	all := strings.Join(remedies, "\n")
	if !strings.Contains(all, "clade join TOKEN --replace --node n3") || strings.Contains(all, "disk replace") {
		t.Errorf("after a minute: %s", all)
	}
}

func TestStatusSuggestsParityOnceItFits(t *testing.T) {
	w := movingCluster()
	d := w.State.Volumes[0].Data
	d.Layout, d.Members = raid.Layout{K: 1}, d.Members[:1]
	for i := range d.Extents {
		d.Extents[i].Shards = d.Extents[i].Shards[:1]
	}
	s := Judge(hearAll(w))
	if got := noticeText(s, "no-parity"); !strings.HasSuffix(got, "clade volume migrate e7.1 --layout 1+1") {
		t.Errorf("got %q", got)
	}
	s.Notices = nil
	for i := range s.Disks[1:] {
		s.Disks[1+i].FreeMiB = s.Volumes[0].AllocatedBytes>>20 - 1
	}
	if s.parityNotice(w.State); len(s.Notices) > 0 {
		t.Errorf("without space: %v", s.Notices)
	}
}
