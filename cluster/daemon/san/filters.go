package san

import (
	"errors"
	"sync/atomic"

	"clade/aoe"
	"clade/aoe/link"
	"clade/membership"
)

// filters says which frames a path's port receives. Once the SAN is open, only its driverCalls use
// it, except for again.
type filters struct {
	card   link.Port // nil: it is not open yet
	wanted wantedFrames
	slots  []link.ShelfSlots // for which the port takes requests; nil: it has not been told
	again  atomic.Bool       // the interface has refused a change: try again
}

// wantedFrames is what the node has asked for.
type wantedFrames struct {
	addresses membership.Addresses
	joined    map[aoe.MAC]bool
	all       bool // promiscuous mode
}

// applyTo begins to use a port.
func (f *filters) applyTo(port link.Port) error {
	f.card, f.slots = port, nil
	return f.rejoin()
}

// change joins or leaves a serving MAC. A port that is not open does so when it is opened.
func (f *filters) change(mac aoe.MAC, join bool) error {
	if f.wanted.joined == nil {
		f.wanted.joined = map[aoe.MAC]bool{}
	}
	if join {
		f.wanted.joined[mac] = true
	} else {
		delete(f.wanted.joined, mac)
	}
	if f.card == nil {
		return nil
	}
	if !join {
		return f.card.Leave(mac)
	}
	err := f.card.Join(mac)
	if err != nil {
		f.again.Store(true)
	}
	return err
}

// receiveAll makes the interface receive all frames (promiscuous mode). A port that is not open
// does so when it is opened.
func (f *filters) receiveAll() error {
	f.wanted.all = true
	if f.card == nil {
		return nil
	}
	return f.card.ReceiveAll()
}

// rejoin joins all serving MACs again: an interface may have refused one for lack of memory, and
// would then not receive the initiators' frames.
func (f *filters) rejoin() error {
	errs := []error{f.filter(nil)}
	for mac := range f.wanted.joined {
		errs = append(errs, f.card.Join(mac))
	}
	if f.wanted.all {
		errs = append(errs, f.card.ReceiveAll())
	}
	err := errors.Join(errs...)
	f.again.Store(err != nil)
	return err
}
