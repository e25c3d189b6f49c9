package node

import (
	"net"
	"strconv"

	"github.com/spf13/cobra"

	"clade/cluster/local/config"
	"clade/cluster/mesh"
	"clade/cluster/resolve"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

// followCluster gives a node that joins a cluster without a SAN the default --san none.
func (f *nodeFlags) followCluster(cluster *mesh.Joined) {
	if len(f.transports.san) == 0 && cluster.NoSAN && cluster.NVMe {
		f.transports.san = []string{noSAN}
	}
	f.joins.members = cluster.Members
	f.joins.needsIP = len(cluster.Members) > 0 && !membership.CapNamedListeners.At(cluster.FeatureLevel)
}

// defaultListener has a node without a SAN serve NVMe/TCP on its cluster address, because no host
// could use the node otherwise. Nodes that share an address get consecutive ports.
func (f *nodeFlags) defaultListener(cmd *cobra.Command) (err error) {
	if !f.transports.withoutSAN() || f.witness || len(f.transports.nvme) > 0 {
		return nil
	}
	own := config.Config{Listen: f.listen, Advertise: f.advertise}.WithDefaults()
	port := config.NVMePort
	for _, member := range f.joins.members {
		if member.Addr != own.Advertise && hostOf(member.Addr) == hostOf(own.Advertise) {
			port++
		}
	}
	for _, address := range []string{own.Listen, own.Advertise} {
		host := hostOf(address)
		if host == "" || net.ParseIP(host).IsUnspecified() {
			continue
		}
		listener := net.JoinHostPort(host, strconv.Itoa(port))
		if f.joins.needsIP {
			if listener, err = resolve.Own(cmd.Context(), listener, resolve.ForHosts); err != nil {
				return err
			}
		}
		f.transports.nvme = []string{listener}
		return nil
	}
	return cli.WrongUsage(cmd, "%q has no IP address to serve NVMe/TCP on: give --nvme IP:4420, or --nvme none",
		own.Advertise)
}

// completeTransports is setup.JoinOptions.Complete. For init, cluster is empty.
func (f *nodeFlags) completeTransports(cmd *cobra.Command, c *config.Config, cluster *mesh.Joined) error {
	f.followCluster(cluster)
	if err := f.defaultListener(cmd); err != nil {
		return err
	}
	return f.transports.apply(c)
}

func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address) // Config.Validate reports a malformed address
	return host
}
