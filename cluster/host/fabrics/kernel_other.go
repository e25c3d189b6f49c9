//go:build !linux

package fabrics

import (
	"context"
	"errors"
	"net/netip"
)

// Other systems use only Locate and the keys, for 'clade initiator --nvme'.

func watchUevents(context.Context, func(map[string]string)) error { return errors.ErrUnsupported }

func abortConnections(netip.AddrPort) error { return errors.ErrUnsupported }

func readControllers(string) []entry { return nil }
