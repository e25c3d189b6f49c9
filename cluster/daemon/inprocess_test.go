package daemon_test

import (
	"clade/aoe/link"
	"clade/cluster/daemon"
	"clade/integration/inprocess"
)

// Package inprocess imports daemon, so the tests inside daemon cannot import it themselves.
func init() {
	daemon.NewInProcess = func() daemon.InProcess {
		c := inprocess.New("lab", 9000)
		c.Ports[0].Filter = &link.Filter{Shelf: c.Shelf, Announcements: true}
		return c
	}
}
