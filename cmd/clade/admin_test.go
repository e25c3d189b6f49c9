package main

import (
	"io"

	"clade/cluster/admin"
	"clade/cluster/daemon"
	"clade/cmd/clade/internal/node"
)

// Nodes of this package's tests have no page: status would name its address, which is another one each time.
func init() {
	node.OpenAdmin = func(r *daemon.Runtime) (io.Closer, error) {
		o := r.Options()
		o.Config.Admin.Page = "none"
		return admin.Serve(admin.Options{Dir: o.Dir, Config: o.Config, Log: o.Log})(r)
	}
}
