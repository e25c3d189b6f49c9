package raid

// StreamOffset returns an offset by which sequential writes follow each other. ok is false if the
// write is not sequential in itself.
//
// A block map allocates row by row, so its streams alternate between the units of a stripe. Their
// offsets count each stripe's bytes in that order, and so stay within the same stripe.
func (g *Geometry) StreamOffset(io *IO) (offset uint64, ok bool) {
	switch {
	case len(io.Pieces) == 0 && !io.Allocated:
		return io.Offset, len(io.Pieces) == 0
	case len(io.Pieces) == 0:
		if offset, ok = g.rowOrderRange(io.Offset, io.Offset+uint64(io.Bytes), io.Bytes); ok {
			return offset, true
		}
		return io.Offset, true // it was allocated while the volume was a mirror
	}
	last := io.Pieces[len(io.Pieces)-1]
	return g.rowOrderRange(io.Pieces[0].Offset, last.Offset+uint64(last.Bytes), io.Bytes)
}

// rowOrderRange converts the start of a request, and reports whether its end fits its length.
func (g *Geometry) rowOrderRange(start, end uint64, bytes int) (offset uint64, ok bool) {
	offset = g.rowOrder(start)
	return offset, g.rowOrder(end-1)+1 == offset+uint64(bytes)
}

func (g *Geometry) rowOrder(offset uint64) uint64 {
	k, unit := uint64(g.Layout.K), uint64(g.Layout.UnitBytes)
	inStripe := offset % (k * unit)
	role, row := inStripe/unit, inStripe%unit/BlockBytes
	return offset - inStripe + (row*k+role)*BlockBytes + offset%BlockBytes
}
