package membership

// TakesMiB returns how much room a volume's shards take on all disks together. With what disks keep of unknown volumes, these add up to what is used.
func (v *Volume) TakesMiB() (mib uint64) {
	for _, t := range v.totals() {
		for _, used := range t.used {
			mib += used
		}
	}
	for _, t := range v.Destinations() {
		mib += uint64(t.MiB(v.Data))
	}
	return mib
}
