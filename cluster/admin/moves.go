package admin

import (
	"context"
	"net/http"

	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/core/wire"
	"clade/cluster/daemon"
	"clade/cluster/refusal"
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
	if err == nil {
		plan, planning := service.NewPlan(ctx)
		var effects *api.Result
		if effects, err = s.effectsOf(planning, q); effects != nil {
			w.Header().Set(api.HeaderPlan, plan.Digest(effects))
		}
	}
	conclude(w, moves, err, http.StatusServiceUnavailable)
}

// effectsOf returns the effects that a confirmation of a request depends on, or nil.
func (s *Server) effectsOf(ctx context.Context, q wire.AdminRequest) (*api.Result, error) {
	if err := q.Parse(); err != nil {
		return nil, refusal.New("", "%v", err)
	}
	return s.manager.ProposalEffects(ctx, q.Command)
}

// checkConfirmation refuses a request whose effects are no longer those in its digest, if any.
func (s *Server) checkConfirmation(ctx context.Context, q wire.AdminRequest, digest string) error {
	if digest == "" {
		return nil
	}
	plan, planning := service.NewPlan(ctx)
	effects, err := s.effectsOf(planning, q)
	if err != nil || effects == nil {
		return err
	}
	return plan.Check(effects, digest)
}
