package disktest

// trackSectors is the length of a track.
const trackSectors = 64

// track holds neighbouring sectors.
type track [trackSectors]*[sectorBytes]byte

// sectors is a sparse array of sectors. It looks up tracks of them, and remembers the last: with a map of single sectors, the simulator
// spent a tenth of its time hashing.
type sectors struct {
	tracks map[int64]*track
	last   *track // nil if there is none at lastAt
	lastAt int64
}

func (s *sectors) trackOf(sector int64) *track {
	if n := sector / trackSectors; n != s.lastAt {
		s.last, s.lastAt = s.tracks[n], n
	}
	return s.last
}

// at returns a sector, or nil.
func (s *sectors) at(sector int64) *[sectorBytes]byte {
	if r := s.trackOf(sector); r != nil {
		return r[sector%trackSectors]
	}
	return nil
}

func (s *sectors) set(sector int64, b *[sectorBytes]byte) {
	if s.trackOf(sector) == nil {
		if s.tracks == nil {
			s.tracks = map[int64]*track{}
		}
		s.last = new(track)
		s.tracks[s.lastAt] = s.last
	}
	s.last[sector%trackSectors] = b
}

// clone returns another array of the same sectors.
func (s *sectors) clone() sectors {
	c := sectors{tracks: make(map[int64]*track, len(s.tracks))}
	for n, r := range s.tracks {
		if *r != (track{}) {
			c.tracks[n] = new(*r)
		}
	}
	c.last = c.tracks[0]
	return c
}
