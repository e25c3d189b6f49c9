package admin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/core/volref"
	"clade/cluster/refusal"
	"clade/membership"
)

const attachmentPath = "/v1/volumes/{name}/attachments/{host}"

// fenceRoutes are all that a token with the role fence may use.
var fenceRoutes = []string{"GET " + lowlevel.PathStatus, "GET /v1/sync", "GET /v1/hosts",
	"PUT " + attachmentPath, "DELETE " + attachmentPath}

// withinFenceScope keeps a fence token to the hosts of its volumes. The route then gets the
// volume's id, so that a concurrent rename cannot redirect the request.
func (s *Server) withinFenceScope(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if callerOf(req.Context()).role != membership.RoleFence || req.Method == http.MethodGet {
			h.ServeHTTP(w, req)
			return
		}
		state, err := backend{s}.currentState(req.Context())
		if err != nil {
			failure := service.AsError(err)
			answer(w, failure.Status, failure)
			return
		}
		v, err := checkFenceScope(state, req)
		if err != nil {
			refuse(w, http.StatusForbidden, err)
			return
		}
		req.SetPathValue("name", api.VolumeByID(uint64(v.ID())))
		h.ServeHTTP(w, req)
	})
}

func (b backend) currentState(ctx context.Context) (*membership.State, error) {
	if err := b.Barrier(ctx); err != nil {
		return nil, err
	}
	return b.State(ctx)
}

// checkFenceScope returns the volume of an attach or detach that the caller's token permits.
func checkFenceScope(s *membership.State, req *http.Request) (*membership.Volume, error) {
	found := volref.Find(volref.Parse(req.PathValue("name"), volref.VolumeRoutes), volref.InState(s))
	if len(found) != 1 || !slices.Contains(callerOf(req.Context()).volumes, found[0].ID()) {
		return nil, errOutOfScope
	}
	v, host := found[0], req.PathValue("host")
	if req.Method == http.MethodPut && !v.Access.MayUnfence(host) {
		return nil, fmt.Errorf("a fence token cannot add host %.300q to volume %s; attach it once as an "+
			"administrator: %s", host, v.Name, refusal.Command("volume", "attach", v.Name, "HOST"))
	}
	return v, nil
}

var errOutOfScope = errors.New("the token does not cover this volume; create one for all shared volumes: " +
	"clade token create NAME --role fence --volumes VOLUMES")

// scopeOf names the volumes of a fence token, except deleted ones.
func scopeOf(s *membership.State, t *membership.Token) *api.TokenScope {
	if t.Role != membership.RoleFence {
		return nil
	}
	scope := &api.TokenScope{Volumes: []string{}}
	for _, id := range t.Volumes {
		if v := s.Volume(id); v != nil {
			scope.Volumes = append(scope.Volumes, v.Name)
		}
	}
	return scope
}
