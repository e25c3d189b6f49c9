package admin

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"clade/cluster/api"
)

func TestHealthMigrationsScrubsAndInvitations(t *testing.T) {
	t.Parallel()
	n := newStorageNode(t, nil)
	ctx, c := t.Context(), newClient(t, "", "unix:"+n.socket)
	n.expect("POST /v1/disks", fmt.Sprintf(`{"path":%q,"size_bytes":%d}`, n.dir+"/d2.img", diskBytes), 201)
	n.expect("POST /v1/volumes", `{"name":"db","size_bytes":4194304,"layout":"1+0","failure_domain":"disk"}`, 201)
	n.eventually("/v1/health", `{"health":"healthy","cluster":"lab","node":"n1","quorum":true,"problems":0}`)

	n.expect("PUT /v1/volumes/db/migration", `{}`, 400)
	n.expect("PUT /v1/volumes/db/migration?dry_run=true", `{"layout":"4+2"}`, 409)
	n.expect("PUT /v1/volumes/db/migration?dry_run=true", `{"layout":"1+1"}`, 200, "gets the layout 1+1")
	n.expect("GET /v1/volumes/db", "", 200, `"layout":"1+0"`, `"operations":[]`)
	must(c.Migrate(ctx, "db", api.MigrationSpec{Layout: "1+1"}, api.ActionOptions{}))
	n.eventually("/v1/volumes/db", `"layout":"1+1","failure_domain":"disk","health":"healthy"`)
	n.expect("PUT /v1/volumes/db/migration?dry_run=true", `{"layout":"1+0"}`, 200, "no redundancy")
	must(c.StartScrub(ctx, "db"))
	n.eventually("/v1/volumes/db/scrub", `"running":false,"percent":0,"passes":1,"corrupt_blocks":0`)

	n.expect("POST /v1/request", `{"kind":"propose","type":"disk_state","body":{"disk":2,"gen":1,"state":"detached"}}`,
		200)
	n.eventually("/v1/health", `"health":"degraded"`)
	if p := must(c.Problems(ctx))[0]; p.Severity == "notice" || p.Next == "" || p.SinceMs == 0 {
		t.Errorf("a detached disk: %+v", p)
	}

	node := must(c.InviteNode(ctx))
	peer := must(c.Replication().Invite(ctx, api.InvitationSpec{Name: "dr", Addresses: []string{"127.0.0.1:1"}}))
	want := []api.OpenInvitation{{ID: node.ID, Kind: "node", ExpiresMs: node.ExpiresMs},
		{ID: peer.ID, Kind: "peer", Name: "dr", ExpiresMs: peer.ExpiresMs}}
	secret := must(n.r.State(ctx)).Credentials.Invites[1].Secret // the first is that of clade init
	for _, i := range want {
		if open := must(c.Invitations(ctx)); !slices.Contains(open, i) {
			t.Errorf("%+v is not in %+v", i, open)
		}
		n.expect("DELETE /v1/invitations/"+i.ID, "", 204)
		n.expect("DELETE /v1/invitations/"+i.ID, "", 404, `"code":"not_found"`)
	}
	if open := must(c.Invitations(ctx)); len(open) != 1 {
		t.Errorf("left: %+v", open)
	}
	if state := must(n.r.State(ctx)); state.Invited(secret, time.Now().UnixMilli()) == nil {
		t.Error("a revoked token still admits a machine")
	}
}
