package ctl

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/raid"
)

// TestStatusHasOneStyleOfKeys: scripts read them.
func TestStatusHasOneStyleOfKeys(t *testing.T) {
	volume := report.VolumeStatus{Resync: []raid.ResyncStatus{{}}}
	raw, err := json.Marshal(report.LocalStatus{Status: &report.Status{Nodes: []report.NodeStatus{{Paths: []wire.PathReport{{}}}},
		Disks:   []report.DiskStatus{{}},
		Volumes: []report.VolumeStatus{volume}, Problems: []report.Problem{{}}}, LocalDisks: []report.LocalDisk{{}}, SAN: []report.LocalPath{{}},
		Events: []report.HistoryEvent{{}}})
	if err != nil {
		t.Fatal(err)
	}
	if odd := regexp.MustCompile(`"[a-z_]*[A-Z]\w*":`).FindAllString(string(raw), -1); odd != nil {
		t.Errorf("keys that are not like the others: %v", odd)
	}
}

// In a pipe, grep has to find every name, however long. The status still fits on one screen.
func TestTablesCutNoNamesInAPipe(t *testing.T) {
	long := strings.Repeat("n", 64)
	s := &report.LocalStatus{Status: &report.Status{Name: "lab"}}
	for i := range 40 {
		s.Nodes = append(s.Nodes, report.NodeStatus{ID: 1, Name: long, Addr: long, State: "unreachable", Draining: true, Witness: true})
		s.Volumes = append(s.Volumes, report.VolumeStatus{Address: "e65534.254", Name: long, SizeBytes: 1<<57 + 1, Layout: "16+16", Health: "suspended",
			OwnerName: long, InSync: make(raid.DiskSet, 999)})
		s.Disks = append(s.Disks, report.DiskStatus{ID: raid.DiskID(4000 + i), NodeName: long, State: "unreachable", CapacityMiB: 1023 << 40, Label: long})
		s.Problems = append(s.Problems, report.Problem{Key: fmt.Sprint(i), What: strings.Repeat("something is wrong ", 10),
			Do: strings.Repeat("do this ", 20)})
	}
	s.Self, s.Leader = 1, 1
	var b bytes.Buffer
	printStatus(&b, s, false)
	if n := strings.Count(b.String(), "\n"); n > 55 {
		t.Errorf("status has %d lines", n)
	}
	for name, table := range map[string]func(w io.Writer){
		"status":      func(w io.Writer) { printStatus(w, s, false) },
		"node list":   func(w io.Writer) { printNodes(w, s, 0) },
		"volume list": func(w io.Writer) { printVolumeList(w, s, true) },
		"disk list":   func(w io.Writer) { printDisks(w, s) },
	} {
		b.Reset()
		if table(&b); strings.Contains(b.String(), "~") || !strings.Contains(b.String(), long) {
			t.Errorf("%s cuts names:\n%s", name, b.String())
		}
	}
}
