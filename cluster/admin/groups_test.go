package admin

import (
	"fmt"
	"testing"

	"clade/cluster/api"
	"clade/cluster/client"
)

func TestGroupsWithEveryRequestRepeated(t *testing.T) {
	t.Parallel()
	n := newStorageNode(t, nil)
	for _, name := range []string{"vm1-os", "data", "other"} {
		n.expect("POST /v1/volumes", fmt.Sprintf(`{"name":%q,"size_bytes":4194304,"thin":true}`, name), 201)
	}
	n.expect("GET /v1/groups", "", 200, "[]")
	const groups, group = "POST /v1/groups", `{"name":"vm1","volumes":["vm1-os","e7.2"]}`
	n.expect(groups, group, 201, `"volumes":["vm1-os","data"]`)
	n.expect(groups, group, 200, `"id":1,`)
	n.expect(groups, `{"name":"vm1","volumes":["other"]}`, 409, `"code":"exists"`)
	for _, bad := range []string{`{"name":"x"}`, `{"name":"x","volumes":[]}`, `{"name":"..","volumes":["other"]}`,
		`{"name":"id:1","volumes":["other"]}`} {
		n.expect(groups, bad, 400, `"code":"invalid"`)
	}
	for _, bad := range []string{`{}`, `{"add":["other"],"remove":["data"]}`, `{"add":["other"],"force":true}`} {
		n.expect("PATCH /v1/groups/vm1", bad, 400)
	}
	n.expect("PATCH /v1/groups/id:1", `{"add":["data"]}`, 200, `"volumes":["vm1-os","data"]`)
	n.expect("GET /v1/volumes/data", "", 200, `"group":"vm1"`)

	const snapshots = "POST /v1/group-snapshots"
	for _, spec := range []string{`{"name":"a","group":"vm1"}`, `{"name":"b","volumes":["other","data"]}`} {
		n.expect(snapshots, spec, 201, `"complete":true`)
		n.expect(snapshots, spec, 200)
	}
	n.expect(snapshots, `{"name":"b","volumes":["other"]}`, 409, `"code":"exists"`)
	n.expect(snapshots, `{"name":"b","group":"vm1"}`, 409, `"code":"exists"`) // data has a snapshot b
	for _, bad := range []string{`{"name":"c"}`, `{"name":"c","group":"vm1","volumes":["data"]}`,
		`{"name":"c@d","group":"vm1"}`} {
		n.expect(snapshots, bad, 400)
	}
	n.expect("GET /v1/group-snapshots?group=vm1&name=b", "", 200, "[]")
	n.expect("GET /v1/group-snapshots?group=none", "", 404)
	n.expect("GET /v1/volumes/data/snapshots/a", "", 200, `"group":"vm1"`, `"group_snapshot_id":"`)
	n.expect("POST /v1/group-snapshots/@b/rollback", "", 400, "no group")
	n.expect("GET /metrics", "", 200, `clade_group_snapshots{group="vm1"} 1`)

	const clones = "POST /v1/group-snapshots/vm1@a/clones"
	n.expect(clones, `{"name":"vm2","access":"nobody"}`, 201, `"volumes":["vm2-os","vm2-data"]`)
	n.expect(clones, `{"name":"vm2","access":"nobody"}`, 200)
	n.expect("GET /v1/volumes/vm2-os", "", 200, `"access":"nobody"`, `"snapshot":"a"`)
	n.expect("POST /v1/group-snapshots/@b/clones", `{"name":"vm2"}`, 409, `"code":"exists"`)
	n.expect("DELETE /v1/groups/vm1", "", 409, `"code":"in_use"`, "vm2-")

	// While the response to a deletion is lost, somebody gives the name to a new object.
	ctx, good := t.Context(), "unix:"+n.socket
	c := newClient(t, "", good).Groups()
	racing := func(meanwhile func()) client.Groups {
		return newClient(t, "", n.losesResponses(meanwhile), good).Groups()
	}
	newGroup := func() { must(c.Create(ctx, api.GroupSpec{Name: "g", Volumes: []string{"other"}})) }
	newGroup()
	must(racing(newGroup).Delete(ctx, "g", api.ActionOptions{}))
	newSnapshot := func() { must(c.CreateSnapshot(ctx, api.GroupSnapshotSpec{Group: "g", Name: "s"})) }
	newSnapshot()
	must(racing(newSnapshot).DeleteSnapshot(ctx, "g@s", api.ActionOptions{}))
	must(c.Snapshot(ctx, "g@s"))
}
