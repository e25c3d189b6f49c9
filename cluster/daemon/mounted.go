package daemon

import (
	"context"

	"clade/cluster/daemon/inbox"
	"clade/membership"
)

// MountedFiles name credentials that the admin API installs whenever they change. Each may be "".
type MountedFiles struct {
	JoinSecret, AdminToken string
}

// Credentials is cheaper than State. The caller must not change the slices.
func (r *Runtime) Credentials(ctx context.Context) (membership.Credentials, error) {
	return inbox.Ask(ctx, &r.inbox, func() membership.Credentials { return r.node.State().Credentials })
}
