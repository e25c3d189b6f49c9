package setup

import (
	"fmt"
	"slices"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/local/config"
	"clade/cluster/local/diskformat"
	"clade/cluster/local/linkspeed"
)

// usualMbit is the lowest speed of a healthy server's link. A damaged cable negotiates 100 Mbit/s.
const usualMbit = 1000

// hardwareWarnings warns about a new node's slow links and doubtful disks. peers has the speeds of
// the fastest members.
func hardwareWarnings(cfg *config.Config, witness bool, disks []*diskformat.Device, peers wire.LinkSpeeds) []string {
	if witness { // it carries no data
		return nil
	}
	own := wire.LinkSpeeds{linkspeed.OfAddress(cfg.Advertise)}
	for _, spec := range cfg.SAN {
		own = append(own, linkspeed.OfInterface(spec))
	}
	warnings := speedWarnings(own, peers)
	for _, d := range disks {
		if text := diskformat.FlushWarning(d.Path); text != "" {
			warnings = append(warnings, text)
		}
	}
	return warnings
}

func speedWarnings(own, peers wire.LinkSpeeds) (warnings []string) {
	for i, mbit := range own {
		var but string
		switch {
		case mbit == 0:
			continue
		case mbit < peers.At(i):
			but = "but other nodes have " + wire.SpeedText(peers.At(i))
		case i > 0 && mbit < slices.Max(own[1:]):
			but = "but another SAN path has " + wire.SpeedText(slices.Max(own[1:]))
		case mbit < usualMbit:
			but = "which is unusually slow"
		default:
			continue
		}
		warnings = append(warnings, fmt.Sprintf("this node's link to %s runs at %s, %s; %s",
			wire.NetworkText(i), wire.SpeedText(mbit), but, report.SlowLinkAdvice))
	}
	return warnings
}
