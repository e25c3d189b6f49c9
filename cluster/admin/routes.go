package admin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/pprof"
	"path"
	"slices"
	"strings"
	"time"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/admin/rest"
	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/core/wire"
	"clade/cluster/daemon/disks"
	"clade/cluster/refusal"
	"clade/cluster/token"
	"clade/membership"
)

const (
	requestTimeout = 15 * time.Second
	statusTimeout  = 3 * time.Second
	// commandTimeout is only reached on a saturated cluster, and is below the default of clients.
	commandTimeout = 44 * time.Second
)

const (
	pathMetrics = "/metrics"
	pathHealth  = "/healthz"
	pathReady   = "/readyz"
)

// handler returns what an entrance serves.
func (s *Server) handler(e *entrance) http.Handler {
	mux := http.NewServeMux()
	route := func(pattern string, role membership.Role, h http.HandlerFunc, params ...string) {
		large := pattern == "POST "+lowlevel.PathReceive || pattern == "POST "+lowlevel.PathBlocks
		if role == membership.RoleAdmin && !large { // no other role sends a body
			h = whole(h)
		}
		known := rest.Params{}
		for _, name := range params {
			known[name] = false
		}
		mux.Handle(pattern, needs(role, rest.Strict(known, h)))
	}
	mux.Handle("GET "+pathHealth, healthCheck(s.node.Ready))
	mux.HandleFunc("GET "+pathReady, s.readiness)
	route("GET "+pathMetrics, membership.RoleMetrics, s.node.Metrics().ServeHTTP)
	if e.setting != settingMetrics {
		mux.Handle("GET "+lowlevel.PathStatus,
			needs(membership.RoleRead, rest.Strict(rest.Params{"volume": true}, http.HandlerFunc(s.status))))
		route("GET "+lowlevel.PathLoad, membership.RoleRead, s.load, "since_ms", "until_ms", "volume", "disk")
		route("GET "+lowlevel.PathTop, membership.RoleRead, s.top, "since_ms", "until_ms")
		route("GET "+lowlevel.PathTrends, membership.RoleRead, s.trends)
		route("GET "+lowlevel.PathSnapshots, membership.RoleRead, s.snapshots, "volume", "usage")
		route("POST "+lowlevel.PathRequest, membership.RoleAdmin, s.request)
		route("POST "+lowlevel.PathPlan, membership.RoleAdmin, s.plan)
		route("POST "+lowlevel.PathDisk, membership.RoleAdmin, s.disk)
		route("POST "+lowlevel.PathDiskUse, membership.RoleAdmin, s.diskUse)
		route("GET "+lowlevel.PathSend, membership.RoleAdmin, s.send, "volume", "name", "from", "at")
		route("POST "+lowlevel.PathReceive, membership.RoleAdmin, s.receive, "volume")
		route("POST "+lowlevel.PathCopy, membership.RoleAdmin, s.copySnapshot)
		route("POST "+lowlevel.PathBlocks, membership.RoleAdmin, s.blocks, "volume")
		route("POST "+lowlevel.PathBackupWork, membership.RoleAdmin, serveJSON(s.agents.work))
		route("POST "+lowlevel.PathBackupReport, membership.RoleAdmin, serveJSON(s.agents.report))
		route("POST "+lowlevel.PathBackupSet, membership.RoleAdmin, serveJSON(s.agents.set))
		route("POST "+lowlevel.PathBackupListing, membership.RoleAdmin, serveJSON(s.agents.listings.receive))
		route("GET "+lowlevel.PathBackupSecrets, membership.RoleAdmin, s.agents.secrets, "repository")
		for _, r := range s.resources {
			mux.Handle(r.Pattern, needs(r.Role, s.withinFenceScope(r.Handler)))
		}
		for pattern, h := range map[string]http.HandlerFunc{
			"/debug/pprof/": pprof.Index, "/debug/pprof/profile": pprof.Profile,
			"/debug/pprof/symbol": pprof.Symbol, "/debug/pprof/trace": pprof.Trace,
		} {
			mux.Handle(pattern, needs(membership.RoleAdmin, whole(h)))
		}
	}
	if s.opt.Faults && e.local {
		route("POST "+lowlevel.PathFault, membership.RoleAdmin, s.fault)
	}
	pages := e.setting == settingPage || e.setting == settingHTTPS
	if pages {
		mux.Handle("/", pageFiles())
		mux.HandleFunc("GET "+token.ProofPath, s.proof)
	}
	if e.setting == settingPage {
		mux.HandleFunc("GET "+pathPageProof, s.pageProof)
	}
	known := http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		c, denied := s.identify(e, req)
		if denied != nil {
			if denied.Status == http.StatusUnauthorized {
				w.Header().Set("WWW-Authenticate", "Bearer")
			}
			answer(w, denied.Status, denied)
			return
		}
		w.Header().Set("Clade-Role", string(c.role)) // the page offers only what this role may do
		if refuseUnknown(mux, w, req) {
			return
		}
		ctx := context.WithValue(req.Context(), callerKey{}, c)
		mux.ServeHTTP(w, req.WithContext(ctx))
	})
	if e.local {
		return known
	}
	limited, names := timed(known), s.names()
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if err := foreign(req, pages, names); err != nil {
			refuse(w, http.StatusForbidden, err)
			return
		}
		limited.ServeHTTP(w, req)
	})
}

// refuseUnknown answers a request for an API route that does not exist, and reports whether it did.
func refuseUnknown(mux *http.ServeMux, w http.ResponseWriter, req *http.Request) bool {
	serves := func(method string) bool {
		probe := *req
		probe.Method = method
		_, pattern := mux.Handler(&probe)
		return pattern != "" && pattern != "/"
	}
	// The mux would redirect such a path, and so turn the deletion of the snapshot ".." into that
	// of its volume.
	if at := req.URL.EscapedPath(); at != "/" && path.Clean(at) != strings.TrimSuffix(at, "/") {
		answer(w, http.StatusBadRequest, api.Error{Code: api.CodeInvalid, Refused: true,
			Message: fmt.Sprintf(`request: the path %.200s has an empty name, "." or ".."`, at)})
		return true
	}
	if !strings.HasPrefix(req.URL.Path, "/v1/") || serves(req.Method) {
		return false
	}
	allowed := slices.DeleteFunc([]string{"GET", "POST", "PUT", "PATCH", "DELETE"},
		func(method string) bool { return !serves(method) })
	status := http.StatusNotFound
	if len(allowed) > 0 {
		status = http.StatusMethodNotAllowed
		w.Header().Set("Allow", strings.Join(allowed, ", "))
	}
	message := fmt.Sprintf("there is no %.20s %.200s; see %s", req.Method, req.URL.EscapedPath(), rest.PathOpenAPI)
	answer(w, status, api.Error{Message: message, Refused: true, Code: api.CodeNoRoute})
	return true
}

func answer(w http.ResponseWriter, code int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(v) // the client is gone if this fails
}

// defaultCodes has the code of an error that brings none, by HTTP status. Any other is no_answer.
var defaultCodes = map[int]string{
	http.StatusBadRequest: api.CodeInvalid, http.StatusUnauthorized: api.CodeUnauthorized,
	http.StatusForbidden: api.CodeForbidden, http.StatusNotFound: api.CodeNoRoute,
	http.StatusConflict: api.CodeConflict,
}

func refuse(w http.ResponseWriter, code int, err error) {
	out := api.Error{Message: err.Error(), Refused: defaultCodes[code] != "",
		Code: cmp.Or(string(refusal.CodeOf(err)), defaultCodes[code], api.CodeNoAnswer)}
	var refused *refusal.Error
	if errors.As(err, &refused) && len(refused.Destroy) > 0 {
		out.Next, out.Destroy = refused.Next, refused.Destroy
	}
	answer(w, code, out)
}

// conclude sends a result, or its error: a refusal as a conflict, any other with the status failed.
func conclude(w http.ResponseWriter, result any, err error, failed int) {
	var refused *refusal.Error
	switch {
	case errors.As(err, &refused):
		refuse(w, http.StatusConflict, err)
	case err != nil:
		refuse(w, failed, err)
	default:
		answer(w, http.StatusOK, result)
	}
}

// read parses a body. If it returns false it has sent an error.
func read(w http.ResponseWriter, req *http.Request, v any) bool {
	body, err := io.ReadAll(req.Body) // whole has buffered it
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	err = cmp.Or(err, rest.CheckJSON(body), d.Decode(v))
	if err == nil {
		err = expectEnd(d)
	}
	if err != nil {
		refuse(w, http.StatusBadRequest, fmt.Errorf("request: %.400s", err.Error()))
		return false
	}
	return true
}

// expectEnd rejects anything after the first JSON value, such as a second request.
func expectEnd(d *json.Decoder) error {
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return errors.New("there is text after the JSON value")
	}
	return nil
}

// requestBody is a wire.AdminRequest as people and scripts write it.
type requestBody struct {
	wire.AdminRequest
	Body command `json:"body"`
}

func (b *requestBody) request() wire.AdminRequest {
	b.AdminRequest.Body = b.Body
	return b.AdminRequest
}

// command is the JSON of a membership command: an object, or the same in base64, as releases before this one take it.
type command []byte

// UnmarshalJSON takes both.
func (c *command) UnmarshalJSON(b []byte) error {
	switch b[0] {
	case '{':
		*c = slices.Clone(b)
		return nil
	case '"', 'n':
		if err := json.Unmarshal(b, (*[]byte)(c)); err != nil {
			return err
		}
		if d := json.NewDecoder(bytes.NewReader(*c)); d.Decode(new(json.RawMessage)) == nil {
			return expectEnd(d)
		}
		return nil // parsing the command reports what is wrong with it
	}
	return errors.New("body has to be the command's JSON object")
}

func (s *Server) status(w http.ResponseWriter, req *http.Request) {
	ctx, cancel := context.WithTimeout(req.Context(), statusTimeout)
	defer cancel()
	out, err := s.work.Status.Listing(ctx, req.URL.Query()["volume"])
	if err != nil {
		refuse(w, http.StatusServiceUnavailable, err)
		return
	}
	answer(w, http.StatusOK, out)
}

func (s *Server) request(w http.ResponseWriter, req *http.Request) {
	var body requestBody
	if !read(w, req, &body) {
		return
	}
	q := body.request()
	if q.Snapshot != nil && q.Snapshot.Transfer != nil {
		refuse(w, http.StatusBadRequest, fmt.Errorf("request: snapshots are transferred by %s and %s", lowlevel.PathSend, lowlevel.PathReceive))
		return
	}
	if q.Snapshot != nil && q.Snapshot.Replication != nil {
		refuse(w, http.StatusBadRequest, errors.New("request: replication has routes of its own"))
		return
	}
	ctx, cancel := context.WithTimeout(req.Context(), requestTimeout)
	defer cancel()
	var alsoKept []wire.Snapshot
	err := s.checkConfirmation(ctx, q, req.Header.Get(api.HeaderConfirm))
	if err == nil {
		alsoKept, err = service.NewGroups(s.manager).ProtectPoint(ctx, q.Vol, q.Snapshot)
	}
	if err != nil {
		failure := service.AsError(err)
		answer(w, failure.Status, failure)
		return
	}
	reply, err := s.execute(req.Context(), &q)
	if len(alsoKept) > 0 && reply.Snapshots != nil {
		reply.Snapshots = &wire.SnapshotReply{Snapshots: slices.Concat(reply.Snapshots.Snapshots, alsoKept)}
	}
	failed := reply.Failure()
	var refused *refusal.Error
	switch {
	case errors.As(err, &refused):
		refuse(w, http.StatusConflict, err)
	case err != nil:
		refuse(w, http.StatusServiceUnavailable, err)
	case reply.Code == refusal.NoAnswer && changesAccess(&q): // time-outs of older commands stay 409, as scripts know them
		refuse(w, http.StatusServiceUnavailable, failed)
	case reply.Err != "":
		refuse(w, http.StatusConflict, failed)
	default:
		answer(w, http.StatusOK, reply)
	}
}

// execute runs a request and records it in the audit log.
func (s *Server) execute(ctx context.Context, q *wire.AdminRequest) (wire.AdminReply, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	before := s.stateOrEmpty(ctx)
	what := describe(before, q)
	reply, err := s.node.Command(ctx, *q)
	if what != "" { // a read barrier changes nothing
		s.auditAbout(ctx, objectsOf(before, q), what, cmp.Or(err, reply.Failure()))
	}
	return reply, err
}

// changesAccess reports whether a request is an attach or a detach.
func changesAccess(q *wire.AdminRequest) bool {
	_, ok := q.Command.(membership.AccessChange)
	return ok
}

func (s *Server) disk(w http.ResponseWriter, req *http.Request) {
	var q disks.AddRequest
	if !read(w, req, &q) {
		return
	}
	reply, err := s.node.Disks().Add(req.Context(), q)
	s.auditDisk(req.Context(), &q, "", reply.Disk, err)
	conclude(w, reply, err, http.StatusInternalServerError)
}

// diskUse says what a disk is to the cluster that somebody wants to make blank. It changes nothing.
func (s *Server) diskUse(w http.ResponseWriter, req *http.Request) {
	var q disks.UseRequest
	if !read(w, req, &q) {
		return
	}
	u, err := s.node.Disks().UseOf(req.Context(), q)
	if err != nil {
		refuse(w, http.StatusServiceUnavailable, err)
		return
	}
	answer(w, http.StatusOK, u)
}

func (s *Server) fault(w http.ResponseWriter, req *http.Request) {
	var q disks.FaultRequest
	if !read(w, req, &q) {
		return
	}
	err := s.node.Disks().SetFault(q)
	s.audit(req.Context(), 0, "fault of disk "+q.Path, err)
	if err != nil {
		refuse(w, http.StatusConflict, err)
		return
	}
	answer(w, http.StatusOK, struct{}{})
}

// healthCheck answers load balancers and containers with a status code and one line.
type healthCheck func(context.Context) error

// ServeHTTP implements http.Handler.
func (check healthCheck) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	ctx, cancel := context.WithTimeout(req.Context(), statusTimeout)
	defer cancel()
	code, text := http.StatusOK, "ok"
	if err := check(ctx); err != nil {
		code, text = http.StatusServiceUnavailable, err.Error()
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(code)
	fmt.Fprintln(w, text)
}

func (s *Server) readiness(w http.ResponseWriter, req *http.Request) {
	rebuilt := req.URL.Query().Has("rebuilt")
	healthCheck(func(ctx context.Context) error { return s.node.CaughtUp(ctx, rebuilt) }).ServeHTTP(w, req)
}
