package admin

import (
	"encoding/json"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/daemon/disks"
	"clade/membership"
	"clade/raid"
)

// refusedExamples are calls in docs/dev/low-level-api.md that the cluster refuses, and why.
var refusedExamples = map[string]string{
	"handoff":      "moved on",  // node 2 is down, and the epoch may have advanced
	"force":        "moved on",  // the epoch or the version has advanced
	"node_retire":  "add a",     // the node holds the only disk
	"group_clone":  "not found", // the ids of sets are random
	"keep_side":    "moved on",
	"prefer_rack":  "two racks",
	"set_delete":   "not found",
	"cluster_init": "initialised already",
	"node_join":    "", "disk_add": "", "disk_replace": "", // the examples are incomplete
}

// TestExamplesOfTheAdminAPI makes all calls of docs/dev/low-level-api.md in their order. The
// page assumes a cluster that has a volume, and a second node.
func TestExamplesOfTheAdminAPI(t *testing.T) {
	raw, err := os.ReadFile("../../docs/dev/low-level-api.md")
	if err != nil {
		t.Fatal(err)
	}
	page := string(raw)
	for _, path := range []string{lowlevel.PathStatus, lowlevel.PathRequest, lowlevel.PathDisk, lowlevel.PathFault,
		lowlevel.PathLoad, lowlevel.PathTokens,
		lowlevel.PathDiskUse, lowlevel.PathPlan, pathMetrics, pathHealth, "/v1/proof"} {
		if !strings.Contains(page, path) {
			t.Errorf("the page does not have %s", path)
		}
	}
	n := newNode(t, nil)
	n.ready()
	n.addDisk(n.dir + "/d1.img")
	n.propose(&membership.Create{Slot: 1, Name: "first", SizeBytes: 1 << 30, Layout: raid.Layout{K: 1, UnitBytes: 16 << 10}})
	now := time.Now().UnixMilli()
	n.propose(&membership.NodeInvite{Invite: membership.Invite{Secret: membership.Hash{1}, UntilMs: now + 1e6}, NowMs: now})
	n.propose(&membership.NodeJoin{Name: "n2", Key: membership.UUID{2}, Public: membership.PublicKey{2}, Secret: membership.Hash{1}, NowMs: now,
		Node: membership.NodeInfo{Addr: "127.0.0.1:7771", Host: "h2", MaxFeature: membership.MaxFeatureLevel, SANPaths: 1}})

	calls := regexp.MustCompile("(?m)[`^ ](api|propose) ([\\w/]+|'[^']*')(?: '(\\{.*?\\})')?(?:`|$\n    (\\{.*\\})$)").FindAllStringSubmatch(page, -1)
	if len(calls) < 35 {
		t.Fatalf("only %d calls are found on the page", len(calls))
	}
	for _, c := range calls {
		name, path, body, shown := strings.Trim(c[2], "'"), strings.Trim(c[2], "'"), c[3], c[4]
		if c[1] == "propose" {
			path, body = lowlevel.PathRequest, `{"kind":"propose","type":"`+name+`","body":`+body+`}`
		}
		method := http.MethodGet
		if body != "" {
			method = http.MethodPost
		}
		code, text := ask(t, n.overSocket(), method, "http://node"+path, strings.ReplaceAll(body, "/srv/", n.dir+"/"))
		why, refused := refusedExamples[name]
		switch {
		case shown != "":
			same := strings.TrimSpace(text) == shown
			if !strings.Contains(shown, `"err"`) { // numbers may differ
				same = slices.Equal(keysOf(t, text), keysOf(t, shown))
			}
			if !same {
				t.Errorf("%s: the page shows %s, the answer is %s", c[0], shown, text)
			}
		case refused && (code != http.StatusConflict || !strings.Contains(text, why)), !refused && code != http.StatusOK:
			t.Errorf("%s: %d %.300s", c[0], code, text)
		}
	}
}

// addDisk makes a file and uses it as a disk.
func (n *node) addDisk(path string) {
	n.t.Helper()
	n.post(lowlevel.PathDisk, string(must(json.Marshal(disks.AddRequest{Path: path, SizeBytes: 4 << 30}))))
}

func keysOf(t *testing.T, text string) []string {
	t.Helper()
	m := map[string]any{}
	if err := json.Unmarshal([]byte(text), &m); err != nil {
		t.Errorf("%q: %v", text, err)
	}
	return slices.Sorted(maps.Keys(m))
}

// Releases before 0.9 require this encoding, so existing scripts use it.
func TestBodyInBase64(t *testing.T) {
	n := newNode(t, nil)
	n.ready()
	for body, want := range map[string]int{
		`"eyJub2RlIjoxfQ=="`: http.StatusOK, // {"node":1}
		`{"node":1}`:         http.StatusOK,
		`"{}"`:               http.StatusBadRequest,
		`[1]`:                http.StatusBadRequest,
		`{"nodes":1}`:        http.StatusConflict,
		`null`:               http.StatusConflict,
	} {
		code, text := ask(t, n.overSocket(), http.MethodPost, "http://node"+lowlevel.PathRequest, `{"kind":"propose","type":"set_draining","body":`+body+`}`)
		if code != want {
			t.Errorf("%s: %d %s", body, code, text)
		}
	}
}
