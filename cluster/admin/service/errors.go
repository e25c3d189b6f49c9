package service

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"

	"clade/cluster/api"
	"clade/cluster/refusal"
)

// httpStatus has the codes whose HTTP status is not 409 Conflict.
var httpStatus = map[string]int{
	api.CodeInvalid:    http.StatusBadRequest,
	api.CodeNotFound:   http.StatusNotFound,
	api.CodeNoAnswer:   http.StatusServiceUnavailable,
	api.CodeUnfinished: http.StatusServiceUnavailable,
}

func fail(code, next, format string, args ...any) error {
	e := &api.Error{Message: fmt.Sprintf(format, args...), Refused: true, Code: code, Next: next}
	if next != "" {
		e.Message += "; " + next
	}
	return AsError(e)
}

func invalid(format string, args ...any) error { return fail(api.CodeInvalid, "", format, args...) }

// AsError returns an error of the Service, which must not be nil, in the resource API's form.
func AsError(err error) *api.Error {
	out := api.Error{Message: err.Error(), Code: string(refusal.CodeOf(err))}
	if e, ok := errors.AsType[*api.Error](err); ok {
		out = *e
		if e.Status == http.StatusUnauthorized || e.Status == http.StatusForbidden {
			return e
		}
	} else if e, ok := errors.AsType[*refusal.Error](err); ok {
		out.Refused, out.Next, out.Destroy = true, e.Next, e.Destroy
	}
	switch {
	case out.Code != "":
	case !out.Refused:
		out.Code = api.CodeNoAnswer
	default:
		out.Code = api.CodeConflict
	}
	out.Status = cmp.Or(httpStatus[out.Code], http.StatusConflict)
	out.Refused = out.Status != http.StatusServiceUnavailable
	return &out
}
