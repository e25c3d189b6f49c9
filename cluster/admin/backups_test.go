package admin

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/local/config"
	"clade/membership"
)

func TestOnlyTheSocketGivesOutBackupSecrets(t *testing.T) {
	t.Parallel()
	tcp, https := freeAddr(t), freeAddr(t)
	n := newStorageNode(t, func(c *config.Config) { c.Admin.TCP, c.Admin.HTTPS = tcp, https })
	const spec = `{"name":"off","url":"s3://bucket","key":"HUSH1",` +
		`"settings":{"access_key":"HUSH2","secret_key":"HUSH3"}}`
	const secrets = lowlevel.PathBackupSecrets + "?repository=off"
	seen := n.expect("POST /v1/backup-repositories", spec, 201) + n.expect("POST /v1/backup-repositories", spec, 409) +
		n.expect("PATCH /v1/backup-repositories/off", `{"endpoint":"http://me:HUSH4@127.0.0.1"}`, 400)
	n.expect("POST /v1/volumes", `{"name":"db","size_bytes":4194304}`, 201)
	n.expect("POST /v1/backup-schedules", `{"repository":"off","all":true,"keep":{"daily":1}}`, 200, "No backup agent")
	n.expect("GET "+secrets, "", 200, "HUSH1", "HUSH2", "HUSH3")

	bearer := "Bearer " + n.token("csi", membership.RoleAdmin, time.Time{})
	for _, base := range []string{"http://" + tcp, "https://" + https} {
		code, text := ask(t, insecure, "GET", base+secrets, "", "Authorization", bearer)
		if code != http.StatusForbidden {
			t.Errorf("the secrets at %s: %d %s", base, code, text)
		}
	}
	for _, q := range [][3]string{{"POST", "/v1/backup-repositories", spec}, {"DELETE", "/v1/backup-repositories/off"},
		{"PATCH", "/v1/backup-repositories/off", `{"mbps":1}`},
		{"POST", lowlevel.PathRequest, proposal(&membership.RepositoryRemove{Name: "off"})}} {
		if code, text := ask(t, insecure, q[0], "http://"+tcp+q[1], q[2]); code != http.StatusForbidden {
			t.Errorf("%s through admin.tcp: %d %s", q, code, text)
		}
	}
	n.expect("POST "+lowlevel.PathBackupReport, `{"type":"repository_remove","body":{"name":"off"}}`, 400)
	seen += n.expect("POST "+lowlevel.PathBackupWork, `{"agent":"a"}`, 200, `"name":"db"`)
	for _, path := range []string{"/v1/status", "/metrics", "/v1/events", "/v1/volumes", "/v1/backup-repositories",
		"/v1/backup-series", "/v1/backup-schedules"} {
		seen += n.expect("GET "+path, "", 200, "off")
	}
	seen += fmt.Sprintf("%+v", must(n.r.State(t.Context())))
	n.r.Stop()
	if seen += n.log.String(); strings.Contains(seen, "HUSH") || !strings.Contains(seen, "backup repository add off") {
		t.Errorf("a secret is visible, or the command is not:\n%s", seen)
	}
}

func TestTheWorkOfADeadAgentIsOfferedAgain(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for the node to notice")
	}
	t.Parallel()
	n := newStorageNode(t, nil)
	n.expect("POST /v1/backup-repositories", `{"name":"nas","url":"/nas","key":"k"}`, 201)
	n.expect("POST /v1/volumes", `{"name":"db","size_bytes":4194304}`, 201)
	n.expect("POST /v1/backups", `{"repository":"nas","volume":"db"}`, 200)
	id := must(n.r.State(t.Context())).Backups().Series[0].ID
	n.expect("POST "+lowlevel.PathBackupReport,
		`{"type":"backup_begin","body":{"series":"`+id+`","number":1,"agent":"dead","kind":"manual"}}`, 200, `"claim"`)
	n.eventually("/v1/backup-series", `"newest":false},"request"`) // without "running"
	n.expect("POST "+lowlevel.PathBackupWork, `{"agent":"other"}`, 200, id)
}

func TestMalformedBatchesOfBlocksAreRefused(t *testing.T) {
	t.Parallel()
	n := newStorageNode(t, nil)
	n.expect("POST /v1/volumes", `{"name":"db","size_bytes":4194304,"thin":true}`, 201)
	const route = "POST " + lowlevel.PathBlocks + "?volume=1"
	n.expect(route, "no JSON", 400)
	for _, body := range []string{`{"step":99}`, `{"step":2,"spans":[{"bytes":1099511627776}]}`,
		`{"step":4,"spans":[{"bytes":4096}]}` + "\nshort", `{"step":2,"spans":[{"offset":4194304,"bytes":512}]}`,
		`{"step":4,"stream":{"ID":[1]},"spans":[{"bytes":512}]}` + "\n" + strings.Repeat("x", 512)} {
		n.expect(route, body, 409)
	}
	n.expect(route, `{"step":3,"stream":{"ID":[1],"Name":"a"},"need_bytes":1099511627776}`, 409, `"no_room"`)
}
