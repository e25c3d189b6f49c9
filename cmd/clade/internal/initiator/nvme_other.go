//go:build !linux

package initiator

import (
	"context"

	"clade/cmd/clade/internal/cli"
	"clade/integration/nvmehost"
)

func (f *nvmeFlags) connect(context.Context, cli.Address) (*nvmehost.Host, error) {
	return nil, cli.ErrLinux
}

func (f *nvmeFlags) addressOf(context.Context, string) (string, error) { return "", cli.ErrLinux }
