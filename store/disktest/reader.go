package disktest

import (
	"clade/store/device"
)

// Reader adds reads in the background to a device that has none. Every second read returns the data from its beginning, the others those from their
// end, and they end in another order and with different delays.
type Reader struct {
	under []underWay
	n     int
}

type underWay struct {
	*device.Read
	read bool
}

// Start is the device's StartReads.
func (r *Reader) Start(dev device.Device, list []*device.Read) int {
	for _, x := range list {
		r.n++
		r.under = append(r.under, underWay{x, r.n%2 == 0})
		if r.n%2 == 0 {
			_, x.Err = dev.ReadAt(x.P, x.Off)
		}
	}
	return len(list)
}

// Ended is the device's EndedReads.
func (r *Reader) Ended(dev device.Device, out []*device.Read) []*device.Read {
	left := len(r.under) / 3
	for i := len(r.under) - 1; i >= left; i-- {
		x := r.under[i]
		if !x.read {
			_, x.Err = dev.ReadAt(x.P, x.Off)
		}
		out = append(out, x.Read)
	}
	r.under = r.under[:left]
	return out
}

// Under returns how many reads are under way.
func (r *Reader) Under() int { return len(r.under) }
