package admin

import (
	"fmt"
	"testing"
)

// These are the options that the command line and the CSI driver need.
func TestOptionsOfVolumeRequests(t *testing.T) {
	t.Parallel()
	n := newStorageNode(t, nil)
	const numbered = `{"name":"vol{slot}","size_bytes":1048576,"unit_bytes":4096,"exclusive":true}`
	n.expect("POST /v1/volumes", numbered, 201, `"name":"vol1"`)
	n.expect("POST /v1/volumes", numbered, 201, `"name":"vol2"`)
	n.expect("POST /v1/volumes", `{"name":"vol1","size_bytes":1048576}`, 200)
	n.expect("POST /v1/volumes", `{"name":"vol1","size_bytes":1048576,"exclusive":true}`, 409, `"code":"exists"`)
	n.expect("POST /v1/volumes", `{"name":"vol1","size_bytes":1048576,"unit_bytes":8192}`, 409, "unit_bytes 4096")
	for _, option := range []string{`"unit_bytes":4294971392`, `"extent_bytes":5`, `"receives":"x","thin":true`} {
		n.expect("POST /v1/volumes", `{"name":"bad","size_bytes":4096,`+option+`}`, 400)
	}
	n.expect("POST /v1/disks", fmt.Sprintf(`{"path":%q,"exclusive":true}`, n.dir+"/d1.img"), 409, "in use")

	// An id does not lead to the next volume with the same name and address.
	n.expect("DELETE /v1/volumes/id:2", "", 204)
	n.expect("POST /v1/volumes", numbered, 201, `"name":"vol2"`)
	n.expect("DELETE /v1/volumes/id:2", "", 404)

	n.expect("PATCH /v1/volumes/vol1", `{"size_bytes":4194304,"from_bytes":2097152}`, 409, `"code":"exists"`)
	n.expect("PATCH /v1/volumes/vol1", `{"size_bytes":4194304,"disks":[9]}`, 404)
	n.expect("PATCH /v1/volumes/vol1", `{"labels":{"team":"shop"}}`, 200, `"labels":{"team":"shop"}`)
	n.expect("PATCH /v1/volumes/vol1", `{"labels":{"team":"","tier":"1"}}`, 200, `"labels":{"tier":"1"}`)
	n.expect("PATCH /v1/volumes/vol1", `{"name":"csi-1"}`, 409, "CSI driver")
	n.expect("PATCH /v1/volumes/vol1", `{"name":"csi-1","force":true}`, 200)
	n.expect("PATCH /v1/volumes/csi-1", `{"name":"db"}`, 409, `"code":"in_use"`)

	n.expect("POST /v1/hosts", webSpec, 201)
	n.expect("POST /v1/hosts", `{"name":"app","macs":["02:00:00:00:00:12"]}`, 201)
	n.expect("PATCH /v1/volumes/vol2/access", `{}`, 400)
	n.expect("PATCH /v1/volumes/vol2/access", `{"hosts":["web","none"]}`, 404)
	n.expect("GET /v1/volumes/vol2", "", 200, `"access":"open"`)
	n.expect("PATCH /v1/volumes/vol2/access", `{"hosts":["web","app"]}`, 204)
	n.expect("GET /v1/volumes/vol2", "", 200, `"hosts":["app","web"]`)
	n.expect("PATCH /v1/volumes/vol2/access", `{"detach":true,"hosts":["web"],"by":"app"}`, 204)
	n.expect("PATCH /v1/volumes/vol2/access", `{"detach":true,"hosts":["app"],"by":"web"}`, 409)
	n.expect("GET /v1/volumes/vol2", "", 200, `"hosts":["app"]`)
}
