package initiator

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"clade/cmd/clade/internal/cli"
	"clade/cmd/clade/internal/fabrics"
	"clade/integration/nvmehost"
)

func (f *nvmeFlags) connect(ctx context.Context, at cli.Address) (*nvmehost.Host, error) {
	nodes, err := fabrics.ParseNodes(ctx, f.nodes)
	if err != nil {
		return nil, err
	}
	host := fabrics.Host{NQN: cmp.Or(f.nqn, fabrics.LocalNQN())}
	if host.NQN == "" {
		return nil, cli.UsageError("this host has no %s: give the --nqn that 'clade host list' shows", fabrics.NQNFile)
	}
	v, err := fabrics.Locate(ctx, host, nodes, at.String())
	if err != nil {
		return nil, err
	}
	if fabrics.Find(v.NQN) != nil { // two initiators with one NQN close each other's controllers (N3)
		return nil, cli.Fail(cli.Refused, "Use its block device, or the --nqn of a second host.",
			"this host's kernel is connected to %s", at)
	}
	opt := nvmehost.Options{NQN: host.NQN, KeepAlive: 2 * time.Second}
	if v.NeedsKey {
		if opt.Key, err = fabrics.ReadKey(f.keyFile); err != nil {
			return nil, err
		}
	}
	h, err := nvmehost.Connect(ctx, opt, v.NQN, v.Ports)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", at, err)
	}
	return h, nil
}
