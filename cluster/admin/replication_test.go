package admin

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"clade/cluster/api"
	"clade/cluster/local/config"
)

func TestReplicationRoutes(t *testing.T) {
	t.Parallel()
	ownPort := func(c *config.Config) { c.Admin.Peer = freeAddr(t) }
	prod, dr := newStorageNode(t, ownPort), newStorageNode(t, ownPort)
	prod.expect("POST /v1/volumes", `{"name":"db","size_bytes":4194304}`, 201)
	prod.expect("GET /v1/replications", "", 200, "[]")
	prod.expect("GET /v1/volumes/db/replication", "", 404, `"code":"not_found"`)

	var invitation api.Invitation
	text := prod.expect("POST /v1/invitations", `{"name":"dr"}`, 201)
	if err := json.Unmarshal([]byte(text), &invitation); err != nil {
		t.Fatal(err)
	}
	peer := `{"token":%q,"name":"prod","capacity_bytes":1073741824,"slots":{"first":%d,"last":29}}`
	dr.expect("POST /v1/peers", fmt.Sprintf(peer, invitation.Token, 30), 400, `"code":"invalid"`)
	for range 2 {
		dr.expect("POST /v1/peers", fmt.Sprintf(peer, invitation.Token, 20), 201, `"name":"prod"`)
	}
	dr.expect("PATCH /v1/peers/prod", `{"mbps":50}`, 200, `"mbps":50`, `"first":20`)

	const link = " /v1/volumes/db/replication"
	prod.expect("POST"+link, `{"peer":"dr","interval_seconds":5}`, 400, "10s to 24h")
	prod.expect("POST"+link, `{"peer":"dr"}`, 201, `"role":"primary"`, `"alert_seconds":180`)
	prod.expect("POST"+link, `{"peer":"dr"}`, 200)
	prod.expect("POST"+link+"/sync", "", 200, `"peer_volume":"e7.20"`)
	prod.expect("POST"+link+"/demote?dry_run=true", "", 200, `"dry_run":true`)
	site, err := newClient(t, "", "unix:"+prod.socket).Replication().Site("dr").Demote(t.Context(),
		api.DemoteOptions{DryRun: true})
	if err != nil || len(site.Outcomes) != 1 || !strings.Contains(site.Outcomes[0].Summary, "e7.1 is demoted") {
		t.Errorf("demoting the site: %+v, %v", site, err)
	}
	prod.expect("DELETE"+link+"?dry_run=true", "", 200, `"dry_run":true`)
	prod.expect("GET /v1/volumes/db", "", 200, `"role":"primary"`, `"lag_seconds":`)
	dr.expect("DELETE /v1/volumes/e7.20?dry_run=true", "", 200, "no longer be protected")
	dr.expect("PATCH /v1/volumes/e7.20", `{"size_bytes":8388608}`, 409, "grow the primary")
	prod.eventually("/metrics", `clade_replication_lag_seconds{peer="dr",role="primary",volume="e7.1"}`)
	dr.eventually("/metrics", `clade_replication_lag_seconds{peer="prod",role="replica",volume="e7.20"}`)

	prod.expect("DELETE /v1/peers/dr", "", 204)
	prod.expect("DELETE /v1/peers/dr", "", 404)
	dr.r.Stop()
	if log := dr.log.String(); !strings.Contains(log, "peer add prod") || strings.Contains(log, invitation.Token) {
		t.Errorf("the audit log must have the command, but not its token:\n%s", log)
	}
}
