package admin

import (
	"path/filepath"
	"testing"
	"time"

	"clade/cluster/admin/history"
	"clade/cluster/admin/lowlevel"
	"clade/cluster/core/wire"
	"clade/cluster/local/datadir"
)

func TestAFillingClusterAlertsWithoutFlapping(t *testing.T) {
	alerts, notices := fillingAlerts{}, map[string]string{}
	for _, c := range []struct {
		days   *float64
		alerts bool
	}{{new(8.0), false}, {new(7.0), true}, {new(9.0), true}, {new(11.0), false}, {new(1.0), true}, {nil, false}} {
		alerts.update([]lowlevel.Trend{{Class: "ssd", FullInDays: c.days}},
			func(key, what, _ string) { notices[key] = what })
		if (notices["filling-ssd"] != "") != c.alerts {
			t.Errorf("%+v: %q", c, notices)
		}
	}
}

// The node starts with the history of a week in which the cluster has grown to its present size.
func TestAFillingClusterAlerts(t *testing.T) {
	n := newStorageNode(t, nil)
	n.expect("POST /v1/volumes", `{"name": "db", "size_bytes": 104857600}`, 201)
	n.expect("GET "+lowlevel.PathTrends, "", 200, `"days":0`)
	n.cluster.Stop()
	past := history.New(filepath.Join(n.dir, datadir.HistoryFile))
	for hoursAgo := 80; hoursAgo > 0; hoursAgo-- {
		for i := range 2 {
			at := time.Now().Truncate(time.Minute).Add(time.Duration(i-hoursAgo*360) * history.SampleEvery)
			if _, err := past.Sample(at, []wire.Load{{Node: 1, AtNs: at.UnixNano()}}); err != nil {
				t.Fatal(err)
			}
		}
		space := history.Space{Allocated: uint64(80-hoursAgo) << 20}
		past.SetInventory(history.Inventory{Space: map[string]history.Space{"": space}})
	}
	if err := past.Close(); err != nil {
		t.Fatal(err)
	}
	if err := n.start(); err != nil {
		t.Fatal(err)
	}
	n.eventually(lowlevel.PathTrends, `"full_in_days"`)
	n.eventually(lowlevel.PathStatus, `"key":"filling","what":"the cluster will be full`)
	n.expect("GET "+lowlevel.PathLoad+"?volume=1&disk=1", "", 400)
	n.expect("GET "+lowlevel.PathTop+"?since_ms=-1", "", 400)
	n.expect("GET "+lowlevel.PathTop+"?since_ms=99999999999999", "", 400, "clock")
}
