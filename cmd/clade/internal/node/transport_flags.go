package node

import (
	"slices"

	"github.com/spf13/pflag"

	"clade/cluster/local/config"
	"clade/cluster/refusal"
)

// noSAN is the value of --san for a node that serves no AoE.
const noSAN = "none"

// transportFlags say how hosts reach a node.
type transportFlags struct {
	san, nvme, nvmeAdvertise []string
}

func (f *transportFlags) add(fl *pflag.FlagSet, sanUsage, nvmeUsage string) {
	fl.StringSliceVar(&f.san, "san", nil, sanUsage)
	fl.StringSliceVar(&f.nvme, "nvme", nil, nvmeUsage)
	fl.StringSliceVar(&f.nvmeAdvertise, "nvme-advertise", nil,
		"address that hosts connect to instead of each --nvme, as behind NAT")
}

func (f *transportFlags) withoutSAN() bool { return slices.Contains(trimmed(f.san), noSAN) }

// apply puts what was given into a configuration. After --san none, SAN is empty but not nil.
func (f *transportFlags) apply(c *config.Config) error {
	switch san := trimmed(f.san); {
	case f.withoutSAN() && len(san) > 1:
		return refusal.UsageError("--san: give either interfaces or none")
	case f.withoutSAN():
		c.SAN = []string{}
	case len(san) > 0:
		c.SAN = san
	}
	if slices.Equal(trimmed(f.nvme), []string{"none"}) {
		c.NVMe = config.NVMe{}
	} else if len(f.nvme) > 0 {
		c.NVMe.Listen = trimmed(f.nvme)
		c.NVMe.Advertise = trimmed(f.nvmeAdvertise)
		c.NVMe = c.WithDefaults().NVMe // adds the ports
	} else if len(f.nvmeAdvertise) > 0 {
		return refusal.UsageError("--nvme-advertise needs --nvme, the address to listen on")
	}
	return nil
}
