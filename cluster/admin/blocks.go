package admin

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"

	"clade/cluster/api"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/cluster/snapcopy"
	"clade/raid"
)

// batchBodyMax leaves space for the line that lists a batch's spans.
const batchBodyMax = snapcopy.BatchBytesMax + 128<<10

// blocks serves lowlevel.PathBlocks.
func (s *Server) blocks(w http.ResponseWriter, req *http.Request) {
	id, ok := number(w, req, "volume", "")
	if !ok {
		return
	}
	body := bytes.NewBuffer(make([]byte, 0, min(req.ContentLength, batchBodyMax)+bytes.MinRead))
	req.Body = http.MaxBytesReader(w, req.Body, batchBodyMax)
	conn := &flowing{w: w, req: req}
	_, err := body.ReadFrom(conn)
	line, data, _ := bytes.Cut(body.Bytes(), []byte("\n"))
	var q wire.TransferRequest
	if err := cmp.Or(err, json.Unmarshal(line, &q)); err != nil {
		refuse(w, http.StatusBadRequest, fmt.Errorf("request: %.400s", err.Error()))
		return
	}
	q.Data = data
	vol := raid.VolumeID(id)
	reply, err := s.work.Copies.Batch(req.Context(), vol, &q)
	if q.Step == wire.StepEnd {
		s.audit(req.Context(), vol, "restore into volume "+s.stateOrEmpty(req.Context()).VolumeName(vol), err)
	}
	switch {
	case snapcopy.IsLost(err):
		answer(w, http.StatusConflict, api.Error{Message: err.Error(), Refused: true, Code: string(refusal.Damaged)})
	case err != nil:
		failed(w, err)
	default:
		head := *reply
		head.Data = nil
		w.Header().Set("Content-Type", "application/octet-stream")
		_ = json.NewEncoder(w).Encode(head) // the client notices a short response
		_, _ = conn.Write(reply.Data)
	}
}
