package upgrade

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"clade/cluster/client"
	"clade/integration/need"
)

const oasdiff = "github.com/oasdiff/oasdiff@v1.46.0"

// TestTheAPIStaysCompatible compares the descriptions that running nodes serve.
func TestTheAPIStaysCompatible(t *testing.T) {
	t.Parallel()
	skipIfShort(t)
	now := describeAPI(t, need.Clade(t))
	for _, r := range rolling {
		t.Run(r.name, func(t *testing.T) {
			if err := compareAPIs(t, describeAPI(t, fromHistory(t, r.program)), now); err != nil {
				t.Error(err)
			}
		})
	}
	// Each of these renames must be reported by the named check.
	for check, rename := range map[string][2]string{
		"api-path-removed-without-deprecation": {`"/v1/volumes/{name}"`, `"/v1/luns/{name}"`},
		"api-removed-without-deprecation":      {`"patch":`, `"trace":`},
		"response-required-property-removed":   {`"health"`, `"fitness"`},
		"response-optional-property-removed":   {`"wear_percent"`, `"wear"`},
		"request-parameter-removed":            {`"name":"dry_run"`, `"name":"preview"`},
	} {
		err := compareAPIs(t, now, strings.ReplaceAll(now, rename[0], rename[1]))
		if err == nil || !strings.Contains(err.Error(), check) {
			t.Errorf("after renaming %s: %.500v", rename[0], err)
		}
	}
}

func describeAPI(t *testing.T, program string) string {
	n := newNode(t, "n1")
	n.must(program, "init", "--node", "n1", "--advertise", n.addr, "--disk", n.dir+".disk", "--disk-size", "64MiB")
	n.start(program)
	defer n.stop()
	n.await(program, "up", allUp(1))
	var description json.RawMessage
	c, err := client.New(client.Config{Addresses: []string{"unix:" + filepath.Join(n.dir, "admin.sock")}})
	if err == nil {
		err = c.Do(t.Context(), http.MethodGet, "/v1/openapi.json", nil, &description)
	}
	if err != nil {
		t.Fatal(err)
	}
	return string(description)
}

// compareAPIs returns the changes that could break a client. Unlike oasdiff's defaults, the promise
// covers optional keys, values and generated names too, and lets responses gain new values.
func compareAPIs(t *testing.T, before, after string) error {
	const severities = `response-optional-property-removed err
response-property-enum-value-removed err
api-operation-id-removed err
response-property-enum-value-added info
`
	dir := t.TempDir()
	for name, text := range map[string]string{"before.json": before, "after.json": after, "severities": severities} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return run(dir, "go", "run", oasdiff, "breaking", "before.json", "after.json",
		"--fail-on", "WARN", "--severity-levels", "severities", "--format", "singleline")
}
