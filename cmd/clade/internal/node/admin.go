//go:build linux

package node

import (
	"io"

	"clade/cluster/admin"
	"clade/cluster/daemon"
	"clade/integration/lab/outside"
)

// OpenAdmin opens the admin API of a node that this program runs. Tests have one without a page.
var OpenAdmin = func(r *daemon.Runtime) (io.Closer, error) {
	outside.FollowClock()
	o := r.Options()
	return admin.Serve(admin.Options{Dir: o.Dir, Config: o.Config, Log: o.Log, Faults: o.FaultSocket, Page: outside.PageListener()})(r)
}
