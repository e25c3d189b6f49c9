package admin

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"net/http/httptest"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"clade/cluster/admin/rest"
	"clade/cluster/admin/service"
)

var rewriteRoutes = flag.Bool("rewrite", false, "regenerate the table of routes in docs/reference/api.md")

const (
	apiPage    = "../../docs/operate/admin-api.md"
	routesPage = "../../docs/reference/api.md"
)

// description is the part of an OpenAPI description that the table of routes shows.
type description struct {
	OpenAPI string
	Paths   map[string]map[string]struct {
		Summary     string
		Parameters  []struct{ Name, In string }
		RequestBody payload
		Responses   map[string]payload
	}
}

type payload struct {
	Content map[string]struct {
		Schema struct {
			Ref   string `json:"$ref"`
			Items struct {
				Ref string `json:"$ref"`
			}
		}
	}
}

func (p payload) typeName() string {
	switch schema := p.Content["application/json"].Schema; {
	case schema.Ref != "":
		return path.Base(schema.Ref)
	case schema.Items.Ref != "":
		return "list of " + path.Base(schema.Items.Ref)
	}
	return ""
}

func allRoutes() []rest.Route {
	s := service.New(nil)
	s.EnableReplication(nil, nil)
	return rest.Routes(s)
}

func TestTheManualListsTheRoutesOfTheOpenAPIDescription(t *testing.T) {
	routes, served := allRoutes(), httptest.NewRecorder()
	routes[0].Handler.ServeHTTP(served, httptest.NewRequest("GET", rest.PathOpenAPI, nil))
	var d description
	if err := json.Unmarshal(served.Body.Bytes(), &d); err != nil || d.OpenAPI != "3.0.3" {
		t.Fatalf("version %q: %v", d.OpenAPI, err)
	}
	table := "| Request | Purpose | Options | Body | Response |\n|---|---|---|---|---|\n"
	for _, route := range routes {
		method, path, _ := strings.Cut(route.Pattern, " ")
		op := d.Paths[path][strings.ToLower(method)]
		if op.Responses["default"].typeName() != "Error" {
			t.Errorf("%s does not describe its errors", route.Pattern)
		}
		delete(op.Responses, "default")
		var options []string
		for _, p := range op.Parameters {
			if p.In == "query" {
				options = append(options, "`"+p.Name+"`")
			}
		}
		statuses := slices.Sorted(maps.Keys(op.Responses))
		response := strings.Join(statuses, ", ") + " " + op.Responses[statuses[0]].typeName()
		table += fmt.Sprintf("| `%s` | %s | %s | %s | %s |\n", route.Pattern, op.Summary,
			strings.Join(options, ", "), op.RequestBody.typeName(), strings.TrimSpace(response))
	}
	page := string(must(os.ReadFile(routesPage)))
	want := regexp.MustCompile(`(?s)<!-- begin routes -->.*<!-- end routes -->`).ReplaceAllLiteralString(page,
		"<!-- begin routes -->\n"+table+"<!-- end routes -->")
	switch {
	case *rewriteRoutes:
		if err := os.WriteFile(routesPage, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	case page != want || !strings.Contains(page, table):
		t.Error("the table is out of date: go test ./cluster/admin -run TestTheManualLists -rewrite")
	}
}

func TestTheManualsExampleOfTheResourceAPI(t *testing.T) {
	t.Parallel()
	n := newStorageNode(t, nil)
	n.expect("GET "+rest.PathOpenAPI, "", 200, `"operationId":"createVolume"`)
	page := string(must(os.ReadFile(apiPage)))
	calls := regexp.MustCompile(`(?m)^    rest (\w+) '?([^ '\n]+)'?(?: '(.*)')?$`).FindAllStringSubmatch(page, -1)
	if len(calls) < 10 {
		t.Fatalf("the page has only %d calls", len(calls))
	}
	for _, c := range calls {
		if status, text := ask(t, n.overSocket(), c[1], "http://node"+c[2], c[3]); status > 204 {
			t.Fatalf("%s: %d %s", c[0], status, text)
		}
		if strings.HasPrefix(c[2], "/v1/operations/") {
			n.eventually(c[2], `"state":"done"`)
		}
	}
}
