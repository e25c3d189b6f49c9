package wire

import "fmt"

// LinkSpeeds lists the speeds of a node's interfaces in Mbit/s: that of the cluster network, then
// those of the SAN paths. 0 means unknown.
type LinkSpeeds []int

// LinkSpeeds returns the speeds that the sender reports.
func (h *Heartbeat) LinkSpeeds() LinkSpeeds {
	out := LinkSpeeds{h.ClusterMbit}
	for i := range h.Paths {
		out = append(out, h.Paths[i].SpeedMbit)
	}
	return out
}

// At returns the speed at an index, or 0.
func (s LinkSpeeds) At(i int) int {
	if i >= len(s) {
		return 0
	}
	return s[i]
}

// Max returns the higher speed for each network.
func (s LinkSpeeds) Max(other LinkSpeeds) LinkSpeeds {
	out := make(LinkSpeeds, max(len(s), len(other)))
	for i := range out {
		out[i] = max(s.At(i), other.At(i))
	}
	return out
}

// NetworkText names the network at an index of LinkSpeeds.
func NetworkText(i int) string {
	if i == 0 {
		return "the cluster network"
	}
	return fmt.Sprintf("SAN path %d", i-1)
}

// SpeedText writes a speed as in "100 Mbit/s" or "2.5 Gbit/s".
func SpeedText(mbit int) string {
	if mbit < 1000 {
		return fmt.Sprintf("%d Mbit/s", mbit)
	}
	return fmt.Sprintf("%g Gbit/s", float64(mbit)/1000)
}
