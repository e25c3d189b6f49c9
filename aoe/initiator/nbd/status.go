package nbd

import (
	"context"
	"encoding/binary"
	"slices"
)

// allocationContext is the only metadata context: it tells holes from data.
const (
	allocationContext = "base:allocation"
	allocationID      = 1

	stateHole = 1 << 0
	stateZero = 1 << 1
)

// searchesMax bounds the work for one BLOCK_STATUS request. The client asks again for the rest.
const searchesMax = 256

// metaContext answers LIST_META_CONTEXT and SET_META_CONTEXT.
func (h *handshake) metaContext(dst []byte, option uint32, data []byte) []byte {
	set := option == optSetMeta
	if set {
		h.mapped = ""
	}
	name, queries, ok := parseMetaContext(data)
	if !ok || !h.structured {
		why := "metadata contexts need structured replies and a well-formed option"
		return appendOption(dst, option, repInvalid, []byte(why)...)
	}
	found, why := h.find(name)
	if found == nil {
		return appendOption(dst, option, repUnknown, []byte(why)...)
	}
	listsAll := !set && (len(queries) == 0 || slices.Contains(queries, "base:"))
	if listsAll || slices.Contains(queries, allocationContext) {
		id := uint32(0) // a list has no ids
		if set {
			id, h.mapped = allocationID, found.name
		}
		reply := append(binary.BigEndian.AppendUint32(nil, id), allocationContext...)
		dst = appendOption(dst, option, repMeta, reply...)
	}
	return appendOption(dst, option, repAck)
}

// parseMetaContext reads an export name and a counted list of queries.
func parseMetaContext(data []byte) (name string, queries []string, ok bool) {
	next := func() (string, bool) {
		if len(data) < 4 || uint64(binary.BigEndian.Uint32(data)) > uint64(len(data)-4) {
			return "", false
		}
		end := 4 + int(binary.BigEndian.Uint32(data))
		text := string(data[4:end])
		data = data[end:]
		return text, true
	}
	if name, ok = next(); !ok || len(data) < 4 {
		return "", nil, false
	}
	count := binary.BigEndian.Uint32(data)
	for data = data[4:]; count > 0; count-- {
		query, ok := next()
		if !ok {
			return "", nil, false
		}
		queries = append(queries, query)
	}
	return name, queries, len(data) == 0
}

// extents are the block status descriptors of one reply, in wire format.
type extents []byte

// add appends an extent, or lengthens the last one if it has the same state.
func (x extents) add(length int64, state uint32) extents {
	be, n := binary.BigEndian, len(x)
	switch {
	case length <= 0:
		return x
	case n > 0 && be.Uint32(x[n-4:]) == state:
		be.PutUint32(x[n-8:], be.Uint32(x[n-8:])+uint32(length))
		return x
	}
	return be.AppendUint32(be.AppendUint32(x, uint32(length)), state)
}

// blockStatus describes a range from its start, possibly not to its end. Only thin volumes have
// holes.
func (e *Export) blockStatus(ctx context.Context, r *request, thin bool) (extents, error) {
	at, end := int64(r.offset), int64(r.offset)+int64(r.length)
	var out extents
	if !thin {
		return out.add(end-at, 0), e.volume.gone()
	}
	place := e.order.enter(at, end, false)
	defer e.order.leave(place)
	for searches := 0; at < end && searches < searchesMax; searches++ {
		limited, cancel := e.limit(ctx)
		from, to, err := e.Client.FindData(limited, at/sector*sector)
		cancel()
		if err != nil {
			return nil, e.volume.explain(err)
		}
		from, to = min(max(from, at), end), min(to, end)
		out, at = out.add(from-at, stateHole|stateZero).add(to-from, 0), to
		if r.flags&cmdFlagOne != 0 && len(out) > 8 {
			return out[:8], nil
		}
	}
	return out, nil
}

// appendStatusHead appends the start of a BLOCK_STATUS reply whose extents have the given size.
func appendStatusHead(dst []byte, r *request, extentBytes int) []byte {
	be := binary.BigEndian
	dst = be.AppendUint32(dst, magicStructured)
	dst = be.AppendUint16(be.AppendUint16(dst, chunkDone), chunkStatus)
	dst = be.AppendUint64(dst, r.cookie)
	return be.AppendUint32(be.AppendUint32(dst, uint32(4+extentBytes)), allocationID)
}
