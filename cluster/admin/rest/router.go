package rest

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/membership"
)

// PathOpenAPI is the route of the OpenAPI description.
const PathOpenAPI = "/v1/openapi.json"

const mediaJSON = "application/json"

// Route is a route of the resource API.
type Route struct {
	Pattern string          // as for http.ServeMux
	Role    membership.Role // the weakest role that may use it
	Handler http.Handler
}

// router collects routes. One call defines a route's handler, its validation, its role and its
// OpenAPI description, so these cannot drift apart. It leaves huma's global settings alone,
// because programs that import the client may use huma themselves.
type router struct {
	huma.Adapter
	api    huma.API
	routes []Route

	adviseTrash func(context.Context, *api.Error) *api.Error // may be nil
	previews    map[string]preview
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
		Formats:       map[string]huma.Format{mediaJSON: huma.DefaultJSONFormat, "json": huma.DefaultJSONFormat},
		DefaultFormat: mediaJSON,
		Transformers:  []huma.Transformer{reshapeError},
	}, r)
	description := sync.OnceValues(r.describe)
	handle(r, endpoint{"GET " + PathOpenAPI, "getOpenAPI", "Get this OpenAPI description", statusOK},
		func(context.Context, *struct{}) (int, map[string]any, error) { return ok(description()) })
	return r
}

// reshapeError gives huma's own errors the API's shape. It does not repeat the offending values,
// which may be large or secret.
func reshapeError(ctx huma.Context, _ string, body any) (any, error) {
	e, isError := body.(*huma.ErrorModel)
	if !isError {
		return body, nil
	}
	ctx.SetHeader("Content-Type", mediaJSON)
	if e.Status >= http.StatusInternalServerError {
		return &api.Error{Message: e.Detail, Code: api.CodeNoAnswer}, nil
	}
	var texts []string
	for _, d := range e.Errors[:min(len(e.Errors), problemsShown)] {
		texts = append(texts, fmt.Sprintf("%.100s: %.200s", d.Location, d.Message))
	}
	return invalid("%s", cmp.Or(strings.Join(texts, "; "), e.Detail)), nil
}

// badRequests sends 400 where huma sends 422.
type badRequests struct{ http.ResponseWriter }

func (w badRequests) WriteHeader(status int) {
	if status == http.StatusUnprocessableEntity {
		status = http.StatusBadRequest
	}
	w.ResponseWriter.WriteHeader(status)
}

// Handle implements huma.Adapter.
func (r *router) Handle(op *huma.Operation, serve func(huma.Context)) {
	params := Params{}
	for _, p := range op.Parameters {
		if p.In == "query" {
			params[p.Name] = p.Explode != nil && *p.Explode
		}
	}
	handler := func(w http.ResponseWriter, req *http.Request) {
		if err := checkInput(w, req, params, op.RequestBody != nil); err != nil {
			reject(w, err)
			return
		}
		req.Header.Set("Content-Type", mediaJSON) // curl -d labels JSON as a form
		confirmed := req.Header.Get(api.HeaderAcceptLoss) == "true" || req.Header.Get(api.HeaderConfirm) != ""
		req = req.WithContext(service.WithConfirmation(req.Context(), confirmed))
		serve(humago.NewContext(op, withHeaders(w, req), badRequests{w}))
	}
	r.routes = append(r.routes,
		Route{op.Method + " " + op.Path, roleFor(op.Method, op.Path), Strict(params, http.HandlerFunc(handler))})
}

// roleFor returns the weakest role that may use a route.
func roleFor(method, path string) membership.Role {
	if method == http.MethodGet && !strings.HasPrefix(path, lowlevel.PathTokens) {
		return membership.RoleRead
	}
	return membership.RoleAdmin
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
		Description:     fmt.Sprintf("Requires the role %s.", roleFor(method, path)),
		BodyReadTimeout: -1, // checkInput has read it
		MaxBodyBytes:    -1,
	}
	if _, hasObject := any(new(In)).(huma.Resolver); hasObject {
		op.Parameters = objectParam(path)
	}
	// On the other routes, no_room means that a table is full.
	allocates := strings.HasPrefix(path, "/v1/volumes") || strings.HasPrefix(path, "/v1/group") ||
		strings.HasPrefix(path, "/v1/disks/")
	huma.Register(r.api, op, func(ctx context.Context, in *In) (*response[Out], error) {
		status, body, err := serveConfirmed(ctx, r, e, in, serve)
		if err != nil && allocates && r.adviseTrash != nil {
			return nil, r.adviseTrash(ctx, service.AsError(err))
		}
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
	failure := r.api.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[api.Error](), true, "")
	responses["default"].Content = map[string]*huma.MediaType{mediaJSON: {Schema: failure}}
	for status, meaning := range e.statuses {
		x := &huma.Response{Description: meaning}
		responses[strconv.Itoa(status)] = x
		if status != http.StatusNoContent {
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
	delete(schemas, "ErrorModel") // see reshapeError
	delete(schemas, "ErrorDetail")
	for name, schema := range schemas {
		isRequest := slices.ContainsFunc([]string{"Spec", "Update", "Ref", "Login"},
			func(suffix string) bool { return strings.HasSuffix(name, suffix) })
		if fields, ok := schema.(map[string]any); ok && !isRequest {
			delete(fields, "additionalProperties")
		}
	}
	addEnums(schemas)
	forbidNullLists(out)
	return out, nil
}

// forbidNullLists corrects huma's assumption that a list may be null. An empty one is [].
func forbidNullLists(description any) {
	switch x := description.(type) {
	case []any:
		for _, child := range x {
			forbidNullLists(child)
		}
	case map[string]any:
		if x["type"] == "array" {
			delete(x, "nullable")
		}
		for _, child := range x {
			forbidNullLists(child)
		}
	}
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
	if err == nil && !result.DryRun && result.Operation != nil && !result.Operation.Ended() {
		return http.StatusAccepted, result, nil
	}
	return ok(result, err)
}
