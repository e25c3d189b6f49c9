//go:build linux

package csi

import (
	"context"
	"errors"
	"os"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/aoe/link"
	"clade/cmd/clade/internal/cli"
	"clade/cmd/clade/internal/machine"
)

// san is this host's side of the SAN. It is opened for each use, since an open port gets a copy of every AoE frame.
type san struct {
	*initiator.Host
	ports []link.Port
}

func openSAN(interfaces []string) (*san, error) {
	s := &san{}
	for _, name := range interfaces {
		p, err := link.Open(link.Config{Interface: name})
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

func (s *san) client(at cli.Address) (*initiator.Client, error) {
	return s.NewClient(initiator.Config{MAC: s.ports[0].MAC(), Shelf: at.Shelf, Slot: at.Slot})
}

// findInterfaces returns the names and MACs of the SAN's interfaces: those that were given, or those on which nodes are heard.
func findInterfaces(ctx context.Context, given []string) (names []string, macs []aoe.MAC, err error) {
	if len(given) == 0 {
		nics, err := machine.NICs()
		if err == nil {
			err = machine.Listen(ctx, nics)
		}
		chosen, _ := machine.ChooseSAN(nics)
		if err != nil || len(chosen) == 0 || len(chosen[0].Paths) != 1 {
			return nil, nil, cli.Fail(cli.Usage, "Name the SAN's interface: --interface NAME (see: ip link). A controller needs none: --mode controller",
				"the nodes of exactly one cluster were not heard on any interface")
		}
		given = cli.Texts(chosen, func(n machine.NIC) string { return n.Name })
	}
	s, err := openSAN(given)
	if errors.Is(err, os.ErrPermission) {
		return nil, nil, cli.Fail(cli.Failed, "The node service needs root. A controller does not: --mode controller", "%w", err)
	}
	if err != nil {
		return nil, nil, cli.Fail(cli.Failed, "See the interfaces: ip link", "%w", err)
	}
	defer s.close()
	seen := map[aoe.MAC]bool{}
	for _, p := range s.ports {
		names = append(names, p.Name())
		if !seen[p.MAC()] { // VLANs on one card share its MAC
			seen[p.MAC()], macs = true, append(macs, p.MAC())
		}
	}
	return names, macs, nil
}

// answerMax is how long a call waits for a volume that is silent. A failover takes much less.
const answerMax = 20 * time.Second

// ask runs some requests to the volume at an address, after it has compared the serial number. size is the volume's in bytes.
func (n *node) ask(ctx context.Context, at cli.Address, serial string, then func(context.Context, *initiator.Client) error) (size int64, err error) {
	s, err := openSAN(n.interfaces)
	if err != nil {
		return 0, err
	}
	defer s.close()
	c, err := s.client(at)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	id, err := c.Identify(ctx)
	if err == nil && id.Serial != serial {
		return 0, status.Errorf(codes.NotFound, "%s has the serial number %q, not %q: volume %[3]s was deleted, or is on another SAN", at, id.Serial, serial)
	}
	if err == nil && then != nil {
		err = then(ctx, c)
	}
	switch {
	case errors.Is(err, initiator.ErrReserved):
		return 0, status.Errorf(codes.FailedPrecondition, "%s refuses this host: it is not published to node %s, or is reserved. See: clade volume show %[1]s",
			at, n.host.id())
	case errors.Is(err, initiator.ErrTimeout):
		return 0, status.Errorf(codes.Unavailable, "%s does not answer on %v. See: clade status", at, n.interfaces)
	}
	return id.Bytes(), err
}

// locate finds the address of a volume for a caller that has not passed on what ControllerPublishVolume returned.
func (n *node) locate(ctx context.Context, serial string) (cli.Address, error) {
	s, err := openSAN(n.interfaces)
	if err != nil {
		return cli.Address{}, err
	}
	defer s.close()
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	scanning, scanned := context.WithTimeout(ctx, time.Second)
	defer scanned()
	found, err := s.Scan(scanning, s.ports[0].MAC(), aoe.ShelfWildcard, aoe.SlotWildcard)
	if err != nil {
		return cli.Address{}, err
	}
	asked := map[cli.Address]bool{}
	for _, f := range found {
		at := cli.Address{Shelf: f.Shelf, Slot: f.Slot}
		if asked[at] {
			continue
		}
		asked[at] = true
		c, err := s.client(at)
		if err != nil {
			return cli.Address{}, err
		}
		if id, err := c.Identify(ctx); err == nil && id.Serial == serial {
			return at, nil
		}
	}
	return cli.Address{}, status.Errorf(codes.NotFound, "no volume with the serial number %q answers this host: is it published to node %s?",
		serial, n.host.id())
}

// endUse tells the cluster that this host has closed a volume, in the place of a server that was killed. After a restart of the host it also
// speaks for the kernel's driver, which the cluster counts apart and for each interface. It reports whether the cluster has heard it.
func (n *node) endUse(ctx context.Context, at cli.Address, forDriver bool) bool {
	s, err := openSAN(n.interfaces)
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
		if c, err := s.NewClient(initiator.Config{MAC: p.MAC(), Shelf: at.Shelf, Slot: at.Slot}); err != nil || end(c, ctx) != nil {
			return false
		}
	}
	return true
}
