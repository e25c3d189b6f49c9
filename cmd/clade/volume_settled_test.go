package main

import (
	"encoding/json"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// Just after its start, a node knows only some of the disks. A layout chosen from those would
// persist.
func TestANodeThatHasJustStartedChoosesNoPoorLayout(t *testing.T) {
	for _, lateMs := range []int64{0, 60_000} { // since when the last two nodes are away
		seen := func(up int) *report.LocalStatus {
			s := &report.LocalStatus{Status: &report.Status{Self: 1, Leader: 1}, NowMs: 100_000, SinceMs: map[string]int64{}}
			for i := range 3 {
				state, disk := "up", "ok"
				if i >= up {
					state, disk = "down", "unreachable"
					s.Problems, s.SinceMs["away"] = []report.Problem{{Key: "away"}}, s.NowMs-lateMs
				}
				s.Nodes = append(s.Nodes, report.NodeStatus{ID: raid.NodeID(i + 1), State: state})
				s.Disks = append(s.Disks, report.DiskStatus{ID: raid.DiskID(i + 1), Node: raid.NodeID(i + 1), State: disk})
			}
			return s
		}
		asked := 0
		var made membership.Create
		address := fakeNode{
			status: func() []byte {
				up := 3
				if asked++; asked == 1 {
					up = 1
				}
				raw, _ := json.Marshal(seen(up)) // a plain struct
				return raw
			},
			execute: func(q wire.AdminRequest) error {
				if err := json.Unmarshal(q.Body, &made); err != nil {
					t.Errorf("asked for %+v: %v", q, err)
				}
				return refusal.New("", "enough")
			},
		}.serve(t)
		out, _ := execute("volume", "create", "--size", "4MiB", "--slot", "1", "--api", address)
		refused := made.Layout.K == 0 && strings.Contains(out, "default layout 2+1 needs 3 nodes")
		if refused != (lateMs > 0) || (!refused && (made.Layout.K != 2 || made.Layout.M != 1)) {
			t.Errorf("others away for %d ms: layout %+v\n%s", lateMs, made.Layout, out)
		}
	}
}
