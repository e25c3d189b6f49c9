package admin

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"clade/cluster/api"
)

func TestClonesWithEveryRequestRepeated(t *testing.T) {
	t.Parallel()
	n := newStorageNode(t, nil)
	n.expect("POST /v1/volumes", `{"name":"db","size_bytes":8388608}`, 201, `"clones":[]`)
	n.expect("POST /v1/volumes/db/snapshots", `{"name":"a"}`, 201, `"clones":[]`)
	const clones, spec = "POST /v1/volumes/db/clones", `{"name":"vm","snapshot":"a"}`
	var vm api.Volume
	text := n.expect(clones, spec, 201, `"thin":true`, `"health":"healthy"`, `"size_bytes":8388608`,
		`"origin":{"volume":"db","volume_id":1,"snapshot":"a"`, `"state":"linked"`)
	if err := json.Unmarshal([]byte(text), &vm); err != nil {
		t.Fatal(err)
	}
	n.expect(clones, spec, 200, fmt.Sprintf(`"id":%d,`, vm.ID))
	for _, other := range []string{`{"name":"vm","snapshot":"a","exclusive":true}`, `{"name":"db"}`,
		`{"name":"vm","snapshot":"b"}`, `{"name":"vm","snapshot":"a","slot":9}`, `{"name":"x","slot":1}`} {
		n.expect(clones, other, 409, `"code":"exists"`)
	}
	for _, bad := range []string{`{"name":"e7.3"}`, `{"name":"a b"}`, `{}`, `{"name":"x","slot":255}`,
		`{"name":"x","dry_run":true}`,
		`{"name":"x","layout":"2"}`, `{"name":"x","from_snapshot":{"volume":"db","snapshot":"a"}}`,
		`{"name":"x","snapshot":"a","size_bytes":4096}`, `{"name":"x","size_bytes":18446744073709551615}`} {
		n.expect(clones, bad, 400, `"code":"invalid"`)
	}
	n.expect(clones, `{"name":"x","snapshot":"b"}`, 404)
	n.expect(clones, `{"name":"x","disks":[9]}`, 404)
	n.expect("POST /v1/volumes/none/clones", spec, 404)
	n.expect("GET /v1/volumes/db", "", 200, `"clones":["vm"]`)
	n.expect("GET /v1/volumes/db/snapshots/a", "", 200, `"clones":["vm"]`)
	for _, path := range []string{"db", "db?dry_run=true", "db?force=true",
		"db/snapshots/a", "db/snapshots/a?dry_run=true"} {
		n.expect("DELETE /v1/volumes/"+path, "", 409, `"code":"in_use"`, "clade volume flatten", "clone vm")
	}

	const flatten = " /v1/volumes/vm/flatten"
	operation := fmt.Sprint("/v1/operations/flatten-", vm.ID)
	n.expect("PUT /v1/volumes/db/flatten", "", 409, "not a clone")
	n.expect("DELETE"+flatten, "", 204)
	n.expect("PUT"+flatten+"?dry_run=true", "", 200, "db@a")
	n.expect("GET "+operation, "", 200, `"state":"cancelled"`)
	if status, text := ask(t, n.overSocket(), "PUT", "http://node"+flatten[1:], ""); status > 202 {
		t.Fatalf("flatten: %d %s", status, text)
	}
	n.eventually(operation, `"state":"done"`)
	n.expect("PUT"+flatten, "", 200, "independent already")
	n.expect("DELETE"+flatten, "", 409, "has completed")
	n.expect("DELETE /v1/volumes/db/snapshots/a", "", 204)
	n.expect(clones, spec, 200, `"state":"independent"`)
	n.expect("DELETE /v1/volumes/db", "", 204)
	n.expect("GET /v1/volumes/vm", "", 200, `"origin":{"volume":"",`)

	n.r.Stop()
	for _, want := range []string{"volume clone e7.1", "volume flatten e7.2"} {
		if log := n.log.String(); !strings.Contains(log, want) {
			t.Errorf("the audit log lacks %q:\n%s", want, log)
		}
	}
}

func TestConcurrentClonesAndTheDepthLimit(t *testing.T) {
	t.Parallel()
	n := newStorageNode(t, nil)
	c, ctx := newClient(t, "", "unix:"+n.socket), t.Context()
	parent := must(c.CreateVolume(ctx, api.VolumeSpec{Name: "db", SizeBytes: 1 << 20, Thin: true}))
	unnamed := api.CloneSpec{VolumeSpec: api.VolumeSpec{Name: "vm" + api.SlotPlaceholder}}
	var group errgroup.Group
	for range 6 {
		group.Go(func() error { return errorOf(c.Clones().Create(ctx, "db", unnamed)) })
	}
	if err := group.Wait(); err != nil || len(must(c.Volume(ctx, "db")).Clones) != 6 {
		t.Fatalf("six requests without a name must create six clones: %v", err)
	}
	for range 4 {
		parent = must(c.Clones().Create(ctx, parent.Name, unnamed))
	}
	if _, err := c.Clones().Create(ctx, parent.Name, unnamed); !api.HasCode(err, api.CodeTooDeep) {
		t.Fatalf("a fifth generation: %v", err)
	}
	flatten := must(c.Clones().Flatten(ctx, parent.Name, api.ActionOptions{}))
	if err := c.Wait(ctx, flatten.Operation.ID); err != nil {
		t.Fatal(err)
	}
	must(c.Clones().Create(ctx, parent.Name, unnamed))
	if err := c.Clones().CancelFlatten(ctx, parent.Name); !api.HasCode(err, api.CodeConflict) {
		t.Errorf("cancelling a completed flatten: %v", err)
	}
}

func errorOf[T any](_ T, err error) error { return err }
