package rest

import (
	"context"
	"errors"
	"net/http"
	"reflect"
	"strings"

	"clade/cluster/admin/service"
	"clade/cluster/api"
)

// A confirmation holds only for what it showed: see api.HeaderPlan. Before a confirmed change, the
// router repeats the change's dry run, so every route with a dry run has this guard.

// headers gives a route's handler access to the headers of its request and its response.
type headers struct{ request, response http.Header }

type headersKey struct{}

func withHeaders(w http.ResponseWriter, req *http.Request) *http.Request {
	return req.WithContext(context.WithValue(req.Context(), headersKey{}, headers{req.Header, w.Header()}))
}

// preview is the dry run of a change whose own route has no dry_run. It takes the name in the
// change's path, and its body.
type preview func(ctx context.Context, name string, body any) (*api.Result, error)

func previewOf[Body any](dryRun func(context.Context, string, Body) (*api.Result, error)) preview {
	return func(ctx context.Context, name string, body any) (*api.Result, error) {
		return dryRun(ctx, name, body.(Body))
	}
}

// previews returns the previews by the id of the change's route.
func previews(s *service.Service) map[string]preview {
	groups := service.NewGroups(s)
	return map[string]preview{
		"setSchedule":      previewOf(s.PreviewSchedule),
		"setGroupSchedule": previewOf(groups.PreviewSchedule),
		"updateVolume":     previewOf(s.PreviewUpdate),
		"updateGroup":      previewOf(groups.PreviewUpdate),
		"createGroup": previewOf(func(ctx context.Context, _ string, spec api.GroupSpec) (*api.Result, error) {
			return groups.PreviewCreate(ctx, spec)
		}),
	}
}

// dryRunField returns the option or the key of the body that makes a request a dry run, if any.
func dryRunField(in any) reflect.Value {
	fields := reflect.ValueOf(in).Elem()
	if option := fields.FieldByName("DryRun"); option.IsValid() {
		return option
	}
	if body := fields.FieldByName("Body"); body.Kind() == reflect.Struct {
		return body.FieldByName("DryRun")
	}
	return reflect.Value{}
}

// planOf returns what the response to a dry run says about the effects, or nil.
func planOf(response any) *api.Result {
	switch x := response.(type) {
	case *api.Result:
		return x
	case *api.Replication:
		return &api.Result{Loss: x.Loss}
	case *api.SiteResult:
		all := &api.Result{}
		for _, o := range x.Outcomes {
			if o.Result != nil {
				all.Effects = append(all.Effects, o.Address+o.Group+": "+o.Summary)
				for _, warning := range o.Result.Warnings {
					all.Warnings = append(all.Warnings, o.Address+o.Group+": "+warning)
				}
			}
		}
		return all
	}
	return nil
}

// serveConfirmed serves a request. It adds the digest to a dry run, and refuses a change that has
// become another one since its dry run.
func serveConfirmed[In, Out any](ctx context.Context, r *router, e endpoint, in *In,
	serve func(context.Context, *In) (int, Out, error)) (status int, out Out, err error) {
	h, _ := ctx.Value(headersKey{}).(headers)
	plan, planning := service.NewPlan(ctx)
	rehearsal := *in
	dryRun := dryRunField(&rehearsal)
	if strings.HasSuffix(e.pattern, "/dry-run") || (dryRun.IsValid() && dryRun.Bool()) {
		if status, out, err = serve(planning, in); err == nil && planOf(out) != nil {
			h.response.Set(api.HeaderPlan, plan.Digest(planOf(out)))
		}
		return status, out, err
	}
	digest, preview := h.request.Get(api.HeaderConfirm), r.previews[e.id]
	if digest == "" {
		status, out, err = serve(ctx, in)
		if refused, ok := errors.AsType[*api.Error](err); ok && refused.Loss != "" && preview != nil {
			h.response.Set(api.HeaderPlan, plan.Digest(&api.Result{Loss: refused.Loss})) // it serves as the dry run
		}
		return status, out, err
	}
	var now *api.Result
	if preview != nil {
		fields := reflect.ValueOf(rehearsal)
		now, err = preview(planning, fields.FieldByName("Name").String(), fields.FieldByName("Body").Interface())
	} else if dryRun.IsValid() {
		dryRun.SetBool(true)
		if _, out, err = serve(planning, &rehearsal); err == nil {
			now = planOf(out)
		}
	}
	switch {
	case err != nil:
	case now == nil:
		err = invalid("header.%s: this route has no dry run that describes its effects", api.HeaderConfirm)
	default:
		err = plan.Check(now, digest)
	}
	if err != nil {
		return 0, out, err
	}
	return serve(ctx, in)
}
