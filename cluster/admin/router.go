package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/membership"
)

const (
	pathOpenAPI = "/v1/openapi.json"
	mediaJSON   = "application/json"
	// problemsShown limits how many validation errors one response lists.
	problemsShown = 5
)

// huma takes both settings from global variables.
func init() {
	huma.DefaultArrayNullable = false
	huma.NewError = validationError
}

// validationError gives the requests that huma rejects the API's error shape. It does not repeat
// the offending values, which may be large or secret.
func validationError(status int, message string, problems ...error) huma.StatusError {
	var texts []string
	for _, p := range problems[:min(len(problems), problemsShown)] {
		if d, ok := errors.AsType[*huma.ErrorDetail](p); ok {
			texts = append(texts, fmt.Sprintf("%.100s: %.200s", d.Location, d.Message))
		}
	}
	if len(texts) > 0 {
		message = strings.Join(texts, "; ")
	}
	if status >= http.StatusInternalServerError {
		return &api.Error{Status: status, Message: message}
	}
	return &api.Error{Status: http.StatusBadRequest, Message: "request: " + message,
		Refused: true, Code: api.CodeInvalid}
}

// router holds the routes of the resource API. One call defines a route's handler, its validation,
// its role and its OpenAPI description, so these cannot drift apart.
type router struct {
	huma.Adapter
	api    huma.API
	routes []route
}

type route struct {
	pattern string
	role    membership.Role
	handler http.Handler
}

func newRouter() *router {
	r := &router{}
	r.api = huma.NewAPI(huma.Config{
		OpenAPI: &huma.OpenAPI{
			Info: &huma.Info{Title: "Clade resource API", Version: "1"},
			Components: &huma.Components{SecuritySchemes: map[string]*huma.SecurityScheme{
				"token": {Type: "http", Scheme: "bearer", Description: "Create one with: clade token create"},
			}},
			Security: []map[string][]string{{"token": {}}, {}}, // the unix socket needs none
		},
		Formats: map[string]huma.Format{mediaJSON: huma.DefaultJSONFormat},
	}, r)
	description := sync.OnceValues(r.describe)
	handle(r, endpoint{"GET " + pathOpenAPI, "getOpenAPI", "Get this OpenAPI description", statusOK},
		func(context.Context, *struct{}) (int, map[string]any, error) { return ok(description()) })
	return r
}

// Handle implements huma.Adapter.
func (r *router) Handle(op *huma.Operation, serve func(huma.Context)) {
	handler := func(w http.ResponseWriter, req *http.Request) {
		if err := checkRequest(w, req, op); err != nil {
			answer(w, err.Status, err)
			return
		}
		serve(humago.NewContext(op, req, w))
	}
	role := roleFor(op.Method, op.Path)
	r.routes = append(r.routes, route{op.Method + " " + op.Path, role, http.HandlerFunc(handler)})
}

// roleFor returns the weakest role that may use a route.
func roleFor(method, path string) membership.Role {
	if method == http.MethodGet && !strings.HasPrefix(path, PathTokens) {
		return membership.RoleRead
	}
	return membership.RoleAdmin
}

// checkRequest rejects the input to a change that huma would ignore. A misplaced or empty dry_run
// must not turn into a real deletion.
func checkRequest(w http.ResponseWriter, req *http.Request, op *huma.Operation) *api.Error {
	if op.Method == http.MethodGet {
		return nil
	}
	invalid := func(format string, args ...any) *api.Error {
		return &api.Error{Status: http.StatusBadRequest, Code: api.CodeInvalid, Refused: true,
			Message: fmt.Sprintf("request: "+format, args...)}
	}
	body, err := bufferBody(w, req)
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return &api.Error{Status: http.StatusRequestEntityTooLarge, Code: api.CodeTooLarge, Refused: true,
			Message: fmt.Sprintf("request: its body is longer than %d bytes", bodyMax)}
	} else if err != nil {
		return invalid("its body did not arrive")
	}
	if body = bytes.TrimSpace(body); op.RequestBody == nil && len(body) > 0 && string(body) != "{}" {
		return invalid("this route takes no body; its options are query parameters")
	}
	query, err := url.ParseQuery(req.URL.RawQuery)
	if err != nil {
		return invalid("%.200s", err)
	}
	for name, values := range query {
		if len(values) != 1 || values[0] == "" {
			return invalid("the query parameter %.100q needs exactly one value", name)
		}
	}
	req.Header.Set("Content-Type", mediaJSON) // curl -d labels JSON as a form; foreign has seen the original
	return nil
}

// endpoint describes a route.
type endpoint struct {
	pattern, id, summary string
	statuses             map[int]string // of success, and what each means
}

// response is what huma sends. It omits the body if the status is 204.
type response[T any] struct {
	Status int
	Body   T
}

// handle adds a route. The tags of In describe its parameters, and In.Body its request body.
func handle[In, Out any](r *router, e endpoint, serve func(context.Context, *In) (int, Out, error)) {
	method, path, _ := strings.Cut(e.pattern, " ")
	op := huma.Operation{
		Method: method, Path: path, OperationID: e.id, Summary: e.summary,
		Description:                  fmt.Sprintf("Requires the role %s.", roleFor(method, path)),
		RejectUnknownQueryParameters: method != http.MethodGet,
		BodyReadTimeout:              -1, // checkRequest has read it
		MaxBodyBytes:                 -1,
	}
	huma.Register(r.api, op, func(ctx context.Context, in *In) (*response[Out], error) {
		status, body, err := serve(ctx, in)
		if err != nil {
			return nil, service.AsError(err)
		}
		if e.statuses[status] == "" {
			return nil, huma.Error500InternalServerError(fmt.Sprintf("%s has an undocumented status %d", e.id, status))
		}
		return &response[Out]{status, body}, nil
	})
	item := r.api.OpenAPI().Paths[path]
	responses := map[string]*huma.Operation{
		"GET": item.Get, "POST": item.Post, "PUT": item.Put, "PATCH": item.Patch, "DELETE": item.Delete,
	}[method].Responses
	content := responses["200"].Content
	delete(responses, "200")
	for status, meaning := range e.statuses {
		x := &huma.Response{Description: meaning}
		if responses[strconv.Itoa(status)] = x; status != http.StatusNoContent {
			x.Content = content
		}
	}
}

// describe returns the OpenAPI description in version 3.0, which more generators support than 3.1.
func (r *router) describe() (map[string]any, error) {
	raw, err := r.api.OpenAPI().Downgrade()
	if err != nil {
		return nil, err
	}
	var out map[string]any
	if err := json.Unmarshal(raw, &out); err != nil {
		return nil, err
	}
	// Requests must not have unknown keys, but responses get new ones in later releases.
	components, _ := out["components"].(map[string]any)
	schemas, _ := components["schemas"].(map[string]any)
	for name, schema := range schemas {
		isRequest := slices.ContainsFunc([]string{"Spec", "Update", "Ref"},
			func(suffix string) bool { return strings.HasSuffix(name, suffix) })
		if fields, ok := schema.(map[string]any); ok && !isRequest {
			delete(fields, "additionalProperties")
		}
	}
	return out, nil
}

// The usual sets of statuses, each with the function that chooses among them.
var (
	statusOK        = map[int]string{200: "OK"}
	statusNoContent = map[int]string{204: "Done"}
	statusCreated   = map[int]string{201: "Created", 200: "It existed already"}
	statusDeleted   = map[int]string{204: "Deleted", 200: "The result of a dry run"}
	statusStarted   = map[int]string{202: "The operation continues", 200: "Done, or the result of a dry run"}
)

func ok[T any](body T, err error) (int, T, error) { return http.StatusOK, body, err }

func noContent(err error) (int, *api.Result, error) { return http.StatusNoContent, nil, err }

func created[T any](body T, isNew bool, err error) (int, T, error) {
	if isNew {
		return http.StatusCreated, body, err
	}
	return ok(body, err)
}

func deleted(result *api.Result, err error) (int, *api.Result, error) {
	if err == nil && result.DryRun {
		return ok(result, nil)
	}
	return noContent(err)
}

func started(result *api.Result, err error) (int, *api.Result, error) {
	if err == nil && result.Operation != nil && !result.Operation.Ended() {
		return http.StatusAccepted, result, nil
	}
	return ok(result, err)
}
