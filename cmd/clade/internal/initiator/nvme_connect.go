package initiator

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"clade/cluster/core/volref"
	"clade/cluster/host/fabrics"
	"clade/cluster/host/nvmehost"
	"clade/cluster/refusal"
)

func (f *nvmeFlags) hostNQN() string { return cmp.Or(f.nqn, fabrics.LocalNQN()) }

func (f *nvmeFlags) locate(ctx context.Context, volume string) (*fabrics.Volume, error) {
	nodes, err := fabrics.ParseNodes(ctx, f.nodes)
	if err != nil {
		return nil, err
	}
	host := fabrics.Host{NQN: f.hostNQN()}
	if host.NQN == "" {
		return nil, refusal.UsageError("this host has no %s: give the --nqn that 'clade host list' shows",
			fabrics.NQNFile)
	}
	return fabrics.Locate(ctx, host, nodes, volume)
}

func (f *nvmeFlags) addressOf(ctx context.Context, name string) (string, error) {
	v, err := f.locate(ctx, name)
	if err != nil {
		return "", err
	}
	return v.Address, nil
}

func (f *nvmeFlags) connect(ctx context.Context, at volref.Address) (*nvmehost.Host, error) {
	v, err := f.locate(ctx, at.String())
	if err != nil {
		return nil, err
	}
	if fabrics.Find(v.NQN) != nil { // two initiators with one NQN close each other's controllers (N3)
		return nil, refusal.Fail(refusal.Refused, "Use its block device, or the --nqn of a second host.",
			"this host's kernel is connected to %s", at)
	}
	opt := nvmehost.Options{NQN: f.hostNQN(), KeepAlive: 2 * time.Second}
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
