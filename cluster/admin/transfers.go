package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/api"
	"clade/cluster/core/events"
	"clade/cluster/refusal"
	"clade/cluster/snapcopy"
	"clade/raid"
	"clade/raid/blockmap/transfer"
)

// stallMax is how long the client of a transfer may neither send nor read.
const stallMax = time.Hour

// number reads a number of the query. If it returns false it has sent an error.
func number(w http.ResponseWriter, req *http.Request, key, otherwise string) (uint64, bool) {
	n, err := strconv.ParseUint(cmp.Or(req.URL.Query().Get(key), otherwise), 10, 64)
	if err != nil {
		refuse(w, http.StatusBadRequest, fmt.Errorf("request: it needs a number as %s=", key))
	}
	return n, err == nil
}

// failed answers a transfer that has failed.
func failed(w http.ResponseWriter, err error) {
	var stopped *snapcopy.Stopped
	var refused *refusal.Error
	switch {
	case errors.As(err, &stopped):
		answer(w, http.StatusInternalServerError, api.Error{Message: err.Error(),
			Code: cmp.Or(string(refusal.CodeOf(err)), api.CodeNoAnswer), AtBytes: &stopped.AtBytes})
	case errors.As(err, &refused):
		refuse(w, http.StatusConflict, err)
	default:
		refuse(w, http.StatusServiceUnavailable, err)
	}
}

// flowing is the connection of a transfer. Each read and write puts its deadline off.
type flowing struct {
	w   http.ResponseWriter
	req *http.Request

	flushed time.Time
}

func (f *flowing) Read(p []byte) (int, error) {
	_ = http.NewResponseController(f.w).SetReadDeadline(time.Now().Add(stallMax)) // a connection has deadlines
	return f.req.Body.Read(p)
}

// Write holds nothing back for long: a long run of zeros takes a few bytes of the stream, by which the receiver knows that the sender lives.
func (f *flowing) Write(p []byte) (int, error) {
	conn := http.NewResponseController(f.w)
	_ = conn.SetWriteDeadline(time.Now().Add(stallMax)) // likewise
	n, err := f.w.Write(p)
	if err == nil && time.Since(f.flushed) >= time.Second {
		f.flushed, err = time.Now(), conn.Flush()
	}
	return n, err
}

func (s *Server) send(w http.ResponseWriter, req *http.Request) {
	vol, ok := number(w, req, "volume", "")
	if !ok {
		return
	}
	at, ok := number(w, req, "at", "0")
	if !ok {
		return
	}
	ctx := req.Context()
	from := snapcopy.Source{Vol: raid.VolumeID(vol), Name: req.URL.Query().Get("name"),
		From: req.URL.Query().Get("from"), At: at}
	h, err := s.work.Copies.Describe(ctx, from)
	s.audit(ctx, from.Vol, fmt.Sprintf("snapshot send of %q of volume %s begins", from.Name,
		s.stateOrEmpty(ctx).VolumeName(from.Vol)), err)
	if err != nil {
		failed(w, err)
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Trailer", lowlevel.TrailerError)
	w.WriteHeader(http.StatusOK)
	source := s.stateOrEmpty(ctx).Volume(from.Vol)
	properties := transfer.Properties{Strict: source != nil && source.Strict}
	if err := s.work.Copies.SendWith(ctx, from.Vol, h, properties, &flowing{w: w, req: req}); err != nil {
		w.Header().Set(lowlevel.TrailerError, events.OneLine(err.Error(), 400))
	}
}

func (s *Server) receive(w http.ResponseWriter, req *http.Request) {
	vol, ok := number(w, req, "volume", "")
	if !ok {
		return
	}
	ctx := context.WithoutCancel(req.Context()) // what has come from a client that is gone is still written
	got, err := s.work.Copies.Receive(ctx, raid.VolumeID(vol), &flowing{w: w, req: req})
	command := fmt.Sprintf("snapshot receive of %q", got.Name)
	if got.Name == lowlevel.ImportSnapshot(got.ID) {
		command = "volume import"
	}
	s.audit(ctx, raid.VolumeID(vol), command+" into volume "+s.stateOrEmpty(ctx).VolumeName(raid.VolumeID(vol)), err)
	w.Header().Set("Connection", "close") // so that the answer need not wait for the rest of a stream that is of no use
	if err != nil {
		failed(w, err)
		return
	}
	answer(w, http.StatusOK, got)
}

func (s *Server) copySnapshot(w http.ResponseWriter, req *http.Request) {
	var q lowlevel.CopyRequest
	if !read(w, req, &q) {
		return
	}
	got, err := s.startCopy(req.Context(), q.Vol, q.FromVol, q.Name)(req.Context())
	if err != nil {
		failed(w, err)
		return
	}
	answer(w, http.StatusOK, got)
}

// startCopy is snapcopy.Supervisor.Start on behalf of a request's caller.
func (s *Server) startCopy(ctx context.Context, to, from raid.VolumeID, name string) (
	wait func(context.Context) (snapcopy.Received, error)) {
	return s.work.Copies.Start(to, from, name, func(what string, err error) { s.audit(ctx, from, what, err) })
}
