package history

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"time"

	bolt "go.etcd.io/bbolt"
)

// A node fills its gaps with the records of other nodes, so that any node can say what happened
// while it was down. It asks for a span of one tier, and receives the records as a stream: each
// with its start time and its length.

const (
	chunkBytes       = 40 << 10 // a reply between nodes may have 64 KiB, in base64
	frameHeaderBytes = 12
	// gapsMax is how many of the newest gaps of a tier are asked for. Nobody can fill some.
	gapsMax = 16
)

// request has a key of its own, by which a node tells it from other requests.
type request struct {
	Span *span `json:"history"`
	NowS int64 `json:"now_s"` // by the asking node's clock
}

type span struct {
	Level         int
	FromS, UntilS int64
	Skip          int // bytes of the stream that have been received
}

// isComplete allows for a late sample, and in a longer interval for a brief restart.
func (t tier) isComplete(seconds float64) bool {
	return seconds >= float64(t.stepS)-1.5*SampleEvery.Seconds()-float64(t.stepS)/100
}

// TakeGap reports whether a gap has ended since the last call.
func (h *History) TakeGap() (ended bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	ended, h.gapEnded = h.gapEnded, false
	return ended
}

// gaps returns the spans in which records are missing or incomplete, up to the current intervals.
func (h *History) gaps(now time.Time) (all []span, _ error) {
	err := h.view(func(tx *bolt.Tx) {
		for level, t := range tiers {
			var spans []span
			nowS := t.floor(now.Unix())
			fromS := nowS - int64(t.kept)*t.stepS
			t.each(tx, fromS, nowS, func(r *record) {
				if t.isComplete(r.Seconds) {
					if r.startS > fromS {
						spans = append(spans, span{Level: level, FromS: fromS, UntilS: r.startS})
					}
					fromS = r.endS
				}
			})
			if fromS < nowS {
				spans = append(spans, span{Level: level, FromS: fromS, UntilS: nowS})
			}
			all = append(all, spans[max(len(spans)-gapsMax, 0):]...)
		}
	})
	return all, err
}

// Answer answers a request of another node's Fill. It returns false for any other request.
func (h *History) Answer(now time.Time, raw json.RawMessage) (reply json.RawMessage, isOurs bool, _ error) {
	var q request
	if json.Unmarshal(raw, &q) != nil || q.Span == nil {
		return nil, false, nil
	}
	x := q.Span
	if x.Level < 0 || x.Level >= len(tiers) || x.Skip < 0 || x.Skip > 1<<20 {
		return nil, true, errors.New("the request for history is malformed")
	}
	if offS := now.Unix() - q.NowS; max(offS, -offS) > minuteS { // the records would land at a wrong time
		return nil, true, errors.New("the clocks of the two nodes differ")
	}
	var stream []byte
	err := h.view(func(tx *bolt.Tx) {
		for r := range tiers[x.Level].records(tx, x.FromS, x.UntilS) {
			stream = binary.BigEndian.AppendUint32(append(stream, key(r.startS)...), uint32(len(r.encoded)))
			if stream = append(stream, r.encoded...); len(stream) >= x.Skip+chunkBytes {
				break
			}
		}
	})
	reply, _ = json.Marshal(stream[min(x.Skip, len(stream)):min(x.Skip+chunkBytes, len(stream))]) // they are bytes
	return reply, true, err
}

// Ask sends a request to one other node.
type Ask func(context.Context, json.RawMessage) (json.RawMessage, error)

// Fill copies the records that this node lacks from another node.
func (h *History) Fill(ctx context.Context, now func() time.Time, ask Ask) error {
	spans, err := h.gaps(now())
	for i := 0; i < len(spans) && err == nil; i++ {
		err = h.fillSpan(ctx, spans[i], now, ask)
	}
	return err
}

func (h *History) fillSpan(ctx context.Context, x span, now func() time.Time, ask Ask) error {
	t := tiers[x.Level]
	for stream := []byte(nil); ; x.Skip = len(stream) {
		q, _ := json.Marshal(request{&x, now().Unix()}) // it has only numbers
		reply, err := ask(ctx, q)
		var chunk []byte
		if err == nil {
			err = json.Unmarshal(reply, &chunk)
		}
		if err != nil {
			return err
		}
		var received []*record
		for stream = append(stream, chunk...); len(stream) >= frameHeaderBytes; {
			end := frameHeaderBytes + int64(binary.BigEndian.Uint32(stream[8:]))
			if end > int64(len(stream)) {
				break
			}
			r := decode(stream[frameHeaderBytes:end], numberOf(stream), t.stepS)
			if r == nil || r.startS < x.FromS {
				return errors.New("the other node's history has changed meanwhile")
			}
			received, stream, x.FromS = append(received, r), stream[end:], r.endS
		}
		if err := h.adopt(t, received, now().Unix()); err != nil || len(chunk) < chunkBytes {
			return err
		}
	}
}

// adopt stores the records that cover more time than this node's own.
func (h *History) adopt(t tier, received []*record, nowS int64) error {
	if len(received) == 0 {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.file.use(true, func(tx *bolt.Tx) (err error) {
		for _, r := range received {
			own := 0.0
			t.each(tx, r.startS, r.startS+1, func(r *record) { own = r.Seconds })
			if r.Seconds > own && (t.stepS > minuteS || r.startS != h.minuteS) { // that one is in memory
				err = errors.Join(err, t.insert(tx, r.startS, r.encoded, nowS))
			}
		}
		return err
	})
}
