package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"golang.org/x/sync/singleflight"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/api"
	"clade/cluster/core/events"
	"clade/cluster/refusal"
	"clade/cluster/snapcopy"
	"clade/membership"
	"clade/raid"
)

// stallMax is how long the client of a transfer may neither send nor read.
const stallMax = time.Hour

// transferRoutes serves the transfers of a node.
type transferRoutes struct {
	*Server
	run    *snapcopy.Runner
	copies singleflight.Group
}

// number reads a number of the query. If it returns false it has sent an error.
func number(w http.ResponseWriter, req *http.Request, key, otherwise string) (uint64, bool) {
	n, err := strconv.ParseUint(cmp.Or(req.URL.Query().Get(key), otherwise), 10, 64)
	if err != nil {
		refuse(w, http.StatusBadRequest, fmt.Errorf("request: it needs a number as %s=", key))
	}
	return n, err == nil
}

// volume names a volume for the log.
func (t *transferRoutes) volume(ctx context.Context, id raid.VolumeID) string {
	st, err := t.node.State(ctx)
	if err != nil {
		st = &membership.State{} // then its number has to do
	}
	return st.VolumeName(id)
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

func (t *transferRoutes) send(w http.ResponseWriter, req *http.Request) {
	vol, ok := number(w, req, "volume", "")
	if !ok {
		return
	}
	at, ok := number(w, req, "at", "0")
	if !ok {
		return
	}
	ctx := req.Context()
	s := snapcopy.Source{Vol: raid.VolumeID(vol), Name: req.URL.Query().Get("name"), From: req.URL.Query().Get("from"), At: at}
	h, err := t.run.Describe(ctx, s)
	t.record(req, fmt.Sprintf("snapshot send of %q of volume %s begins", s.Name, t.volume(ctx, s.Vol)), err)
	if err != nil {
		failed(w, err)
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Trailer", lowlevel.TrailerError)
	w.WriteHeader(http.StatusOK)
	if err := t.run.Send(ctx, s.Vol, h, &flowing{w: w, req: req}); err != nil {
		w.Header().Set(lowlevel.TrailerError, events.OneLine(err.Error(), 400))
	}
}

func (t *transferRoutes) receive(w http.ResponseWriter, req *http.Request) {
	vol, ok := number(w, req, "volume", "")
	if !ok {
		return
	}
	ctx := context.WithoutCancel(req.Context()) // what has come from a client that is gone is still written
	got, err := t.run.Receive(ctx, raid.VolumeID(vol), &flowing{w: w, req: req})
	t.record(req, fmt.Sprintf("snapshot receive of %q into volume %s", got.Name, t.volume(ctx, raid.VolumeID(vol))), err)
	w.Header().Set("Connection", "close") // so that the answer need not wait for the rest of a stream that is of no use
	if err != nil {
		failed(w, err)
		return
	}
	answer(w, http.StatusOK, got)
}

func (t *transferRoutes) clone(w http.ResponseWriter, req *http.Request) {
	var q lowlevel.CopyRequest
	if !read(w, req, &q) {
		return
	}
	got, err := t.copySnapshot(req.Context(), q)
	if err != nil {
		failed(w, err)
		return
	}
	answer(w, http.StatusOK, got)
}
