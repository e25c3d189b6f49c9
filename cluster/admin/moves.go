package admin

import (
	"context"
	"net/http"

	"clade/cluster/daemon"
)

func (s *Server) plan(w http.ResponseWriter, req *http.Request) {
	var body requestBody
	if !read(w, req, &body) {
		return
	}
	q := body.request()
	ctx, cancel := context.WithTimeout(req.Context(), requestTimeout)
	defer cancel()
	moves, err := daemon.Moves{Node: s.node}.Plan(ctx, q)
	conclude(w, moves, err, http.StatusServiceUnavailable)
}
