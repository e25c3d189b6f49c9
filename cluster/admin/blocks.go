package admin

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"clade/cluster/api"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/cluster/snapcopy"
	"clade/raid"
)

// batchBodyMax leaves space for the line that lists a batch's spans.
const batchBodyMax = snapcopy.BatchBytesMax + 128<<10

// readBatch reads a line with a request, and the data that follows it.
func readBatch(body *bufio.Reader) (q wire.TransferRequest, _ error) {
	line, err := body.ReadBytes('\n')
	if err == nil || errors.Is(err, io.EOF) {
		err = json.Unmarshal(line, &q)
	}
	if err != nil {
		return q, err
	}
	var expected uint64
	if q.Step == wire.StepWrite {
		expected, _ = snapcopy.SpanBytes(q.Spans) // Batch refuses invalid spans
	}
	data := bytes.NewBuffer(make([]byte, 0, expected+bytes.MinRead))
	_, err = data.ReadFrom(body)
	q.Data = data.Bytes()
	return q, err
}

// blocks serves lowlevel.PathBlocks.
func (s *Server) blocks(w http.ResponseWriter, req *http.Request) {
	id, ok := number(w, req, "volume", "")
	if !ok {
		return
	}
	req.Body = http.MaxBytesReader(w, req.Body, batchBodyMax)
	conn := &flowing{w: w, req: req}
	q, err := readBatch(bufio.NewReader(conn))
	if err != nil {
		refuse(w, http.StatusBadRequest, fmt.Errorf("request: %.400s", err.Error()))
		return
	}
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
