package node

import (
	"net"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"clade/cluster/local/config"
	"clade/cluster/mesh"
	"clade/cmd/clade/internal/cli"
)

// followCluster gives a node that joins a cluster without a SAN the default --san none.
func (f *nodeFlags) followCluster(cluster *mesh.Joined) {
	if len(f.transports.san) == 0 && cluster.NoSAN && cluster.NVMe {
		f.transports.san = []string{noSAN}
	}
	f.joins.members = cluster.Members
	if cluster.Predecessor != nil {
		f.joins.inherited = cluster.Predecessor.NVMe.List()
	}
}

// defaultListener has a node without a SAN serve NVMe/TCP on its cluster address, because no host
// could use the node otherwise. Nodes that share an address get consecutive ports.
func (f *nodeFlags) defaultListener(cmd *cobra.Command) error {
	if !f.transports.withoutSAN() || f.witness || len(f.transports.nvme) > 0 {
		return nil
	}
	own := config.Config{Listen: f.listen, Advertise: f.advertise}.WithDefaults()
	port := config.NVMePort
	for _, other := range f.joins.earlier(own.Advertise) {
		if other != own.Advertise && hostOf(other) == hostOf(own.Advertise) {
			port++
		}
	}
	if len(f.joins.inherited) > 0 { // hosts keep trying that port
		port = int(f.joins.inherited[0].Port())
	}
	for _, address := range []string{own.Listen, own.Advertise} {
		host := hostOf(address)
		if host == "" || net.ParseIP(host).IsUnspecified() {
			continue
		}
		f.transports.nvme = []string{net.JoinHostPort(host, strconv.Itoa(port))}
		return nil
	}
	return cli.WrongUsage(cmd, "%q has no IP address to serve NVMe/TCP on: give --nvme IP:4420, or --nvme none",
		own.Advertise)
}

// earlier returns the addresses of the nodes before this one. Peers join simultaneously, so their
// order is that of the list.
func (t *joinTarget) earlier(own string) (addresses []string) {
	if i := slices.Index(t.peers, own); i >= 0 {
		return t.peers[:i]
	}
	for _, member := range t.members {
		addresses = append(addresses, member.Addr)
	}
	return addresses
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
