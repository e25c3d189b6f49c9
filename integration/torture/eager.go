package torture

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"clade/aoe/initiator"
	"clade/aoe/initiator/load"
)

const (
	eagerLBA     = slotBytes/load.SectorBytes - 1 // nobody else uses it
	eagerTimeout = 2 * time.Millisecond
	eagerPause   = 5 * time.Millisecond
)

// eagerHost overwrites a sector twice, reads it, and begins again. It retransmits on any SAN path
// long before an answer is overdue. The lab's switches delay no frame, so all copies of a write
// arrive before the next write, and none may undo it (A.4.1). load.Check cannot demand that: it
// allows for any delay in the network.
func (r *run) eagerHost(ctx, io context.Context) error {
	c, err := r.host.NewClient(initiator.Config{MAC: r.hosts.mac(eagerMAC), Shelf: r.lab.Spec.Shelf, Slot: 1,
		RTOMinNs: int64(eagerTimeout), RTOStartNs: int64(eagerTimeout), RTOMaxNs: int64(eagerTimeout)})
	if err != nil {
		return err
	}
	defer c.Close() //nolint:errcheck // nothing is under way
	do := func(kind initiator.OpKind, data []byte) error {
		op := &initiator.Op{Kind: kind, LBA: eagerLBA, Data: data, DeadlineNs: initiator.BootNs() + int64(opMax)}
		return c.Do(io, op)
	}
	for version := 0; ctx.Err() == nil; time.Sleep(eagerPause) {
		want, got := make([]byte, load.SectorBytes), make([]byte, load.SectorBytes)
		for range 2 {
			version++
			copy(want, fmt.Sprintf("%20d", version))
			if err := do(initiator.OpWrite, want); err != nil {
				return err
			}
		}
		if err := do(initiator.OpRead, got); err != nil {
			return err
		}
		if !bytes.Equal(got, want) {
			return fmt.Errorf("write %d was acknowledged, but the sector holds %q", version, got[:20])
		}
	}
	return nil
}
