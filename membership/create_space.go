package membership

// Candidates returns every disk on which Apply would place the new volume if it had to, and the
// failure domain that the volume would get.
func (c *Create) Candidates(s *State) (Space, FailureDomain) {
	largest := *c
	largest.Domain = c.domain(s)
	largest.SizeBytes = maxVolumeBytes
	largest.Thin = false
	return largest.allocation(s).disks, largest.Domain
}

// Fits reports whether the disks have space for what the new volume allocates immediately.
func (c *Create) Fits(s *State) bool { return c.allocation(s).possible(s) }
