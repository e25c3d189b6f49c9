package admin

import (
	"slices"
	"testing"

	"clade/cluster/api"
)

func TestRacksInTheAPI(t *testing.T) {
	n := newStorageNode(t, nil)
	ctx, racks := t.Context(), newClient(t, "", "unix:"+n.socket).Racks()
	n.expect("GET /v1/racks", "", 200, "[]")
	n.expect("PATCH /v1/nodes/n1", `{"rack":"a b"}`, 400, "rack name")
	if node := must(racks.Assign(ctx, "n1", "east")); node.Rack != "east" {
		t.Errorf("%+v", node)
	}
	n.expect("PATCH /v1/nodes/n1", `{}`, 200, `"rack":"east"`)
	n.expect("GET /v1/racks/eats", "", 404, "the racks are: east")
	if all := must(racks.List(ctx)); len(all) != 1 || !slices.Equal(all[0].Nodes, []string{"n1"}) || all[0].MayFail {
		t.Errorf("%+v", all)
	}

	must(racks.Drain(ctx, "east", api.ActionOptions{}))
	n.eventually("/v1/racks/east", `"draining":true`)
	if err := racks.Undrain(ctx, "east"); err != nil {
		t.Fatal(err)
	}
	n.eventually("/v1/racks/east", `"draining":false`)

	n.expect("POST /v1/volumes", `{"name":"db","size_bytes":4194304,"layout":"1+0"}`, 201)
	n.expect("PATCH /v1/volumes/db", `{"failure_domain":"rack"}`, 200)
	n.eventually("/v1/volumes/db", `"failure_domain":"rack"`)
	n.expect("PUT /v1/volumes/db/migration?dry_run=true", `{"layout":"2+1"}`, 409, "clade volume domain db machine")
	n.eventually("/metrics", `clade_node_rack_info{node="n1",rack="east"} 1`)
}
