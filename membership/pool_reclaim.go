package membership

// GrowsIfShrunk reports whether the pool would have space to grow if another volume kept only its
// first parts. It may not: the freed space can lie in too few failure domains for this layout.
func (v *Volume) GrowsIfShrunk(s *State, other *Volume, parts int) bool {
	shrunk, pool := *other, *other.Pool
	shrunk.Data, shrunk.Pool, pool.Shrink = other.Data.Clone(), &pool, &Shrink{Parts: parts}
	shrunk.dropParts(shrunk.Data)
	s = s.Clone()
	s.putVolume(&shrunk)
	return v.PoolHeadroomMiB(s, s.Working()) > 0
}
