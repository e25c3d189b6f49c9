package disktest

// runSectors is the length of a run.
const runSectors = 64

// run holds neighbouring sectors.
type run [runSectors]*[sectorBytes]byte

// sectors is a sparse array of sectors. It looks up runs of them, and remembers the last: with a map of single sectors, the simulator
// spent a tenth of its time hashing.
type sectors struct {
	runs   map[int64]*run
	last   *run // nil if there is none at lastAt
	lastAt int64
}

func (s *sectors) runOf(sector int64) *run {
	if n := sector / runSectors; n != s.lastAt {
		s.last, s.lastAt = s.runs[n], n
	}
	return s.last
}

// at returns a sector, or nil.
func (s *sectors) at(sector int64) *[sectorBytes]byte {
	if r := s.runOf(sector); r != nil {
		return r[sector%runSectors]
	}
	return nil
}

func (s *sectors) set(sector int64, b *[sectorBytes]byte) {
	if s.runOf(sector) == nil {
		if s.runs == nil {
			s.runs = map[int64]*run{}
		}
		s.last = new(run)
		s.runs[s.lastAt] = s.last
	}
	s.last[sector%runSectors] = b
}

// clone returns another array of the same sectors.
func (s *sectors) clone() sectors {
	c := sectors{runs: make(map[int64]*run, len(s.runs))}
	for n, r := range s.runs {
		if *r != (run{}) {
			c.runs[n] = new(*r)
		}
	}
	c.last = c.runs[0]
	return c
}
