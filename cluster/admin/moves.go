package admin

import (
	"context"
	"net/http"

	"clade/cluster/daemon"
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
	moves, err := daemon.Moves{Node: s.node}.Plan(ctx, body.request())
	conclude(w, moves, err, http.StatusServiceUnavailable)
}
