package front

// blank reports whether nothing was ever written to the volume, which saves a host from reading it
// before formatting. Because a wrong answer would destroy data, it relies only on what the first
// owner has seen itself. Strict volumes never say so: their answers need the disks' confirmation.
func (v *Volume) blank() bool {
	const firstEpoch = 1
	plain := v.Map == nil && v.shown.of == nil && !v.Conf.Strict
	return plain && v.Owner != nil && v.Epoch == firstEpoch && v.Owner.AdmittingReads() && v.Owner.Committed() == 0
}
