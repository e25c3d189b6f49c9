package admin

import (
	"testing"

	"clade/cluster/local/config"
)

func TestManualSnapshotsAreDeletedOnlyOnRequest(t *testing.T) {
	t.Parallel()
	n := newStorageNode(t, func(*config.Config) {})
	for _, name := range []string{"db", "logs"} {
		n.expect("POST /v1/volumes", `{"name":"`+name+`","size_bytes":4194304,"thin":true}`, 201)
	}
	n.expect("POST /v1/volumes/db/snapshots", `{"name":"monday"}`, 201)
	for _, query := range []string{"", "?force=true", "?dry_run=true"} {
		n.expect("DELETE /v1/volumes/db"+query, "", 409, "monday", "delete_snapshots")
	}
	n.expect("DELETE /v1/volumes/db?delete_snapshots=true", "", 204)
	n.expect("PUT /v1/volumes/logs/schedule", `{"daily":7}`, 200)
	n.expect("DELETE /v1/volumes/logs", "", 204)
}
