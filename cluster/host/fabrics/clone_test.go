//go:build linux

package fabrics

import (
	"context"
	"net"
	"testing"

	"clade/cluster/core/nvme/targettest"
	"clade/cluster/host/nvmehost"
	"clade/integration/nvmetest"
)

func TestACloneIsRefusedUntilTheOriginalDisconnects(t *testing.T) {
	ctx := t.Context()
	state := targettest.New(1, 1<<20, attachment)
	nqn := state.NQN(attachment)
	c := nvmetest.Start(t, state)
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	opt := nvmehost.Options{NQN: web.NQN, Key: web.Key, Dial: dialer.DialContext}
	original, err := nvmehost.Connect(ctx, opt, nqn, c.Addresses)
	if err != nil {
		t.Fatal(err)
	}
	v, err := Locate(ctx, web, c.Addresses, nqn)
	if err != nil {
		t.Fatal(err)
	}
	short, cancel := context.WithTimeout(ctx, probeEvery)
	defer cancel()
	wantError(t, v.AwaitUnused(short, web), "a second machine")
	original.Close()
	if err := v.AwaitUnused(ctx, web); err != nil {
		t.Error(err)
	}
}
