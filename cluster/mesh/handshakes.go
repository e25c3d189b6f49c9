package mesh

import (
	"context"
	"net"
)

// handshakesMax bounds the handshakes in progress, and with them the memory and descriptors that strangers can occupy.
const handshakesMax = 64

// handshakes holds the handshakes in progress, oldest first. If there are too many, the oldest one of the address with the most is dropped. So a machine that
// opens many connections without completing them does not lock others out.
type handshakes []handshake

type handshake struct {
	host string
	ctx  context.Context //nolint:containedctx // says whether it is over
	end  context.CancelFunc
}

// begin makes room for another handshake and returns its context.
func (h *handshakes) begin(ctx context.Context, from net.Addr) (context.Context, context.CancelFunc) {
	host, _, err := net.SplitHostPort(from.String())
	if err != nil {
		host = from.String()
	}
	under, counts := (*h)[:0], map[string]int{}
	for _, x := range *h {
		if x.ctx.Err() == nil {
			under = append(under, x)
			counts[x.host]++
		}
	}
	clear((*h)[len(under):])
	if len(under) >= handshakesMax {
		counts[host]++ // the new one counts: of several that are alone, the oldest goes
		oldest := 0
		for i, x := range under {
			if counts[x.host] > counts[under[oldest].host] {
				oldest = i
			}
		}
		under[oldest].end()
		under = append(under[:oldest], under[oldest+1:]...)
	}
	ctx, end := context.WithCancel(ctx)
	*h = append(under, handshake{host, ctx, end})
	return ctx, end
}
