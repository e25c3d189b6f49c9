//go:build !linux

package initiator

import (
	"context"

	"clade/cluster/core/volref"
	"clade/cluster/host/nvmehost"
	"clade/cmd/clade/internal/cli"
)

func (f *nvmeFlags) connect(context.Context, volref.Address) (*nvmehost.Host, error) {
	return nil, cli.ErrLinux
}

func (f *nvmeFlags) addressOf(context.Context, string) (string, error) { return "", cli.ErrLinux }
