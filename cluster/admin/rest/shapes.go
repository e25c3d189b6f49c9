package rest

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"clade/cluster/api"
)

// Most handlers have one of the signatures in this file, from which their input and their statuses
// follow. The others use handle.

type op api.Op

func (o op) with(statuses map[int]string) endpoint {
	return endpoint{o.Route, o.ID, o.Summary, statuses}
}

// Object is the one object that a route's path names.
type Object struct{ Name string }

// Resolve implements huma.Resolver.
func (o *Object) Resolve(ctx huma.Context) []error {
	o.Name = cmp.Or(ctx.Param("name"), ctx.Param("id"))
	return nil
}

// objectDocs says how a path may name an object, by its collection.
var objectDocs = map[string]string{
	"volumes":         "The volume's name, its address such as e7.1, or its id as in id:5",
	"groups":          "The group's name, or its id as in id:5",
	"group-snapshots": "The group snapshot's id, or GROUP@NAME",
	"disks":           "The disk's id or UUID",
}

// objectParam describes the Object of a path such as /v1/disks/{id}/detach.
func objectParam(path string) []*huma.Param {
	parts := strings.Split(path, "/")
	doc := objectDocs[parts[2]]
	return []*huma.Param{{Name: strings.Trim(parts[3], "{}"), In: "path", Required: true, Description: doc,
		Schema: &huma.Schema{Type: huma.TypeString, Description: doc}}}
}

// plain adds a route without input.
func plain[Out any](r *router, o op, serve func(context.Context) (Out, error)) {
	handle(r, o.with(statusOK), func(ctx context.Context, _ *struct{}) (int, Out, error) { return ok(serve(ctx)) })
}

// submit adds a route whose only input is its body.
func submit[In, Out any](r *router, o op, serve func(context.Context, In) (Out, error)) {
	handle(r, o.with(statusOK), func(ctx context.Context, in *struct{ Body In }) (int, Out, error) {
		return ok(serve(ctx, in.Body))
	})
}

// named adds a route whose only input is its object.
func named[Out any](r *router, o op, serve func(context.Context, string) (Out, error)) {
	handle(r, o.with(statusOK), func(ctx context.Context, in *Object) (int, Out, error) {
		return ok(serve(ctx, in.Name))
	})
}

// silent is named for a route without a response.
func silent(r *router, o op, serve func(context.Context, string) error) {
	handle(r, o.with(statusNoContent), func(ctx context.Context, in *Object) (int, *api.Result, error) {
		return noContent(serve(ctx, in.Name))
	})
}

// update is named for a route with a body.
func update[In, Out any](r *router, o op, serve func(context.Context, string, In) (Out, error)) {
	handle(r, o.with(statusOK), func(ctx context.Context, in *struct {
		Object
		Body In
	}) (int, Out, error) {
		return ok(serve(ctx, in.Name, in.Body))
	})
}

// action is named for a route with a dry run. A PUT starts an operation.
func action(r *router, o op, serve func(context.Context, string, api.ActionOptions) (*api.Result, error)) {
	statuses, conclude := statusOK, ok[*api.Result]
	switch method, _, _ := strings.Cut(o.Route, " "); method {
	case http.MethodDelete:
		statuses, conclude = statusDeleted, deleted
	case http.MethodPut:
		statuses, conclude = statusStarted, started
	}
	handle(r, o.with(statuses), func(ctx context.Context, in *struct {
		Object
		api.ActionOptions
	}) (int, *api.Result, error) {
		return conclude(serve(ctx, in.Name, in.ActionOptions))
	})
}
