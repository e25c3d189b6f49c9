package admin

import (
	"context"
	"errors"
	"net/http"

	"clade/cluster/refusal"
	"clade/cluster/runtime"
)

// PathPlan is the route of dry runs: it takes a request about moves as PathRequest does, changes nothing, and answers with the moves that there would
// be.
const PathPlan = "/v1/plan"

func (s *Server) plan(w http.ResponseWriter, req *http.Request) {
	var body requestBody
	if !read(w, req, &body) {
		return
	}
	ctx, cancel := context.WithTimeout(req.Context(), requestTimeout)
	defer cancel()
	moves, err := runtime.Moves{Node: s.node}.Plan(ctx, body.request())
	var refused *refusal.Error
	switch {
	case errors.As(err, &refused):
		refuse(w, http.StatusConflict, err)
	case err != nil:
		refuse(w, http.StatusServiceUnavailable, err)
	default:
		answer(w, http.StatusOK, moves)
	}
}
