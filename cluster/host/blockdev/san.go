//go:build linux

package blockdev

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/aoe/link"
	"clade/cluster/core/volref"
	"clade/cluster/host/machine"
	"clade/cluster/refusal"
)

// AnswerMax is how long a call waits for a silent volume. A failover takes much less.
const AnswerMax = 20 * time.Second

func unavailable(format string, args ...any) error {
	return refusal.WithCode(refusal.NoAnswer, refusal.Fail(refusal.Unreachable, "", format, args...))
}

// san is this host's side of the SAN.
type san struct {
	*initiator.Host
	ports []link.Port
}

// openSAN opens interfaces for one volume, or for all if at is nil.
func openSAN(interfaces []string, at *volref.Address) (*san, error) {
	s := &san{}
	for _, name := range interfaces {
		cfg := link.Config{Interface: name}
		if at != nil {
			cfg.Volume = &link.Volume{Shelf: at.Shelf, Slot: at.Slot}
		}
		p, err := link.Open(cfg)
		if err != nil {
			s.close()
			return nil, err
		}
		s.ports = append(s.ports, p)
	}
	var err error
	if s.Host, err = initiator.NewHost(initiator.HostConfig{Ports: s.ports}); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (s *san) close() {
	if s.Host != nil {
		s.Close()
	}
	for _, p := range s.ports {
		_ = p.Close() // nothing is left to send
	}
}

func (s *san) client(at volref.Address) (*initiator.Client, error) {
	return s.NewClient(initiator.Config{MAC: s.ports[0].MAC(), Shelf: at.Shelf, Slot: at.Slot})
}

// FindInterfaces returns the names and MACs of the SAN interfaces: the given ones, or those on
// which nodes are heard.
func FindInterfaces(ctx context.Context, given []string) (names []string, macs []aoe.MAC, err error) {
	if len(given) == 0 {
		nics, err := machine.NICs()
		if err == nil {
			err = machine.Listen(ctx, nics)
		}
		chosen, _ := machine.ChooseSAN(nics)
		if err != nil || len(chosen) == 0 || len(chosen[0].Paths) != 1 {
			return nil, nil, refusal.Fail(refusal.Usage, "Name the SAN interface: --interface NAME (see: ip link)",
				"no interface leads to the nodes of exactly one cluster")
		}
		given = machine.Names(chosen)
	}
	s, err := openSAN(given, nil)
	if errors.Is(err, os.ErrPermission) {
		return nil, nil, refusal.Fail(refusal.Failed, "Connecting volumes needs root. Try: sudo", "%w", err)
	}
	if err != nil {
		return nil, nil, refusal.Fail(refusal.Failed, "See the interfaces: ip link", "%w", err)
	}
	defer s.close()
	for _, p := range s.ports {
		names = append(names, p.Name())
		if !slices.Contains(macs, p.MAC()) { // VLANs on one card share its MAC
			macs = append(macs, p.MAC())
		}
	}
	return names, macs, nil
}

// Request is what Ask does with a volume.
type Request func(context.Context, *initiator.Client) error

// Ask identifies the volume and checks its serial number, or records the number if d has none yet.
// Then it runs the request, which may be nil. It returns the volume's size in bytes.
func (d *Device) Ask(ctx context.Context, limit time.Duration, request Request) (size int64, err error) {
	s, err := openSAN(d.Interfaces, &d.Address)
	if err != nil {
		return 0, err
	}
	defer s.close()
	c, err := s.client(d.Address)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	id, err := c.Identify(ctx)
	if d.Volume == "" {
		d.Volume = id.Serial
	}
	if err == nil && id.Serial != d.Volume {
		return 0, refusal.Refuse(refusal.NotFound, "",
			"%s has the serial number %q, not %q: that volume was deleted, or is on another SAN",
			d.Address, id.Serial, d.Volume)
	}
	if err == nil && request != nil {
		err = request(ctx, c)
	}
	if errors.Is(err, initiator.ErrTimeout) {
		return 0, unavailable("%s does not answer on %v. Check the link, and on a node: clade status",
			d.Address, d.Interfaces)
	}
	return id.Bytes(), err
}

// Open is the Request that begins this host's use of a volume. It fails with initiator.ErrReserved
// if the host is not attached. Otherwise the cluster counts the volume as open until EndUse,
// because a client that has only flushed does not close it. The AoE driver's own count would not
// do: it ends whenever no program has the device open, and with each revalidation.
func Open(ctx context.Context, c *initiator.Client) error {
	// The cluster ignores a host that has not closed the slot's previous volume.
	if err := c.EndUse(ctx); err != nil {
		return err
	}
	return c.Flush(ctx)
}

// EndUse tells the cluster that this host has closed the volume, and reports whether the cluster
// has answered. After a reboot, forDriver also speaks for the kernel's AoE driver, which the
// cluster counts separately for each interface.
func (d *Device) EndUse(ctx context.Context, forDriver bool) bool {
	s, err := openSAN(d.Interfaces, &d.Address)
	if err != nil {
		return false
	}
	defer s.close()
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	ports, end := s.ports[:1], (*initiator.Client).EndUse
	if forDriver {
		ports, end = s.ports, (*initiator.Client).EndDriverUse
	}
	for _, p := range ports {
		c, err := s.NewClient(initiator.Config{MAC: p.MAC(), Shelf: d.Address.Shelf, Slot: d.Address.Slot})
		if err != nil || end(c, ctx) != nil {
			return false
		}
	}
	return true
}

// identifyingMax bounds the sessions of Discover, because each session sees the frames of all.
const identifyingMax = 64

// Discover returns the address and serial number of each volume that answers.
func Discover(ctx context.Context, interfaces []string) ([]*Device, error) {
	s, err := openSAN(interfaces, nil)
	if err != nil {
		return nil, err
	}
	defer s.close()
	scanning, scanned := context.WithTimeout(ctx, time.Second)
	defer scanned()
	found, err := s.Scan(scanning, s.ports[0].MAC(), aoe.ShelfWildcard, aoe.SlotWildcard)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, AnswerMax+time.Duration(len(found)/identifyingMax)*time.Second)
	defer cancel()
	var all []*Device
	var identifying errgroup.Group
	identifying.SetLimit(identifyingMax)
	known := map[volref.Address]bool{}
	for _, f := range found {
		d := &Device{Address: volref.Address{Shelf: f.Shelf, Slot: f.Slot}}
		if known[d.Address] {
			continue
		}
		known[d.Address], all = true, append(all, d)
		identifying.Go(func() error {
			c, err := s.client(d.Address)
			if err != nil {
				return err
			}
			id, _ := c.Identify(ctx) // a volume that has gone silent keeps an empty serial number
			d.Volume = id.Serial
			return c.Close()
		})
	}
	return all, identifying.Wait()
}

// Locate finds the address of the volume with a serial number.
func Locate(ctx context.Context, interfaces []string, serial string) (volref.Address, error) {
	all, err := Discover(ctx, interfaces)
	if err != nil {
		return volref.Address{}, err
	}
	for _, d := range all {
		if d.Volume == serial {
			return d.Address, nil
		}
	}
	return volref.Address{}, refusal.Refuse(refusal.NotFound, "", "no volume with the serial number %q answers on %v",
		serial, interfaces)
}
