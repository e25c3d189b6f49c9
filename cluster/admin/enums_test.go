package admin

import (
	"encoding/json"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"clade/cluster/admin/rest"
)

// A generated client rejects a value that its description does not list.
func TestClosedSetsAreCompleteEnums(t *testing.T) {
	served := httptest.NewRecorder()
	allRoutes()[0].Handler.ServeHTTP(served, httptest.NewRequest("GET", rest.PathOpenAPI, nil))
	type property struct {
		Type, Description string
		Enum              []string
	}
	var d struct {
		Components struct {
			Schemas map[string]struct{ Properties map[string]property }
		}
	}
	if err := json.Unmarshal(served.Body.Bytes(), &d); err != nil {
		t.Fatal(err)
	}
	choices := regexp.MustCompile(`^(\w+, )*\w+ or \w+$`)
	for name, schema := range d.Components.Schemas {
		for key, p := range schema.Properties {
			closed := slices.Contains([]string{"state", "kind", "role", "health", "access", "severity"}, key)
			listed := choices.MatchString(p.Description) && p.Description[0] >= 'a'
			if p.Type == "string" && (closed || listed) && len(p.Enum) == 0 {
				t.Errorf("%s.%s needs a row in rest/enums.go", name, key)
			}
		}
	}
	where := map[string][2]string{"Code": {"Error", "code"}, "Kind": {"Operation", "kind"},
		"State": {"Operation", "state"}, "Origin": {"Origin", "state"}, "Peer": {"Peer", "state"},
		"Replication": {"Replication", "state"}, "Role": {"Replication", "role"}, "Access": {"Volume", "access"},
		"Event": {"Event", "kind"}}
	constant := regexp.MustCompile(`(?m)^(?:const |\t)([A-Z][a-z]+)\w* +(Code +)?= "(\w+)"`)
	for _, file := range append(must(filepath.Glob("../api/*.go")), "../refusal/code.go") {
		for _, m := range constant.FindAllStringSubmatch(string(must(os.ReadFile(file))), -1) {
			at, known := where[m[1]]
			if m[2] != "" {
				at, known = where["Code"], true
			}
			if known && !slices.Contains(d.Components.Schemas[at[0]].Properties[at[1]].Enum, m[3]) {
				t.Errorf("%s: add %q to %s.%s in rest/enums.go", file, m[3], at[0], at[1])
			}
		}
	}
}
