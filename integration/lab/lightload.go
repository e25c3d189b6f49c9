package lab

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"clade/aoe/initiator"
)

// LightLoad reads random 4 KiB blocks from the first spanBytes of a volume, one per interval, for
// as long as during runs. It returns the latency of each read in microseconds.
func (l *Lab) LightLoad(ctx context.Context, slot uint8, spanBytes int64, interval time.Duration,
	during func() error) (latenciesUs []float64, err error) {
	h, err := l.OpenHost()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, h.Close()) }()
	c, err := h.NewClient(initiator.Config{MAC: initiator.NewMAC(), Shelf: l.Spec.Shelf, Slot: slot})
	if err != nil {
		return nil, err
	}
	block, over := make([]byte, 4096), make(chan error, 1)
	if err := c.ReadAt(ctx, block, 0); err != nil { // finds the volume
		return nil, err
	}
	go func() { over <- during() }()
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case err := <-over:
			return latenciesUs, err
		case <-tick.C:
		}
		began := time.Now()
		if err := c.ReadAt(ctx, block, rand.Int64N(spanBytes/4096)*4096); err != nil {
			return nil, errors.Join(err, <-over)
		}
		latenciesUs = append(latenciesUs, time.Since(began).Seconds()*1e6)
	}
}
