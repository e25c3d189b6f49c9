//go:build linux

package vm

import (
	"context"
	"net/http"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/refusal"
)

// Register returns the name under which the cluster knows this host's NQN. It registers a new host,
// but never changes an existing one.
func (h *Host) Register(ctx context.Context) (name string, err error) {
	if name, err = h.Registered(ctx); name != "" || err != nil {
		return name, err
	}
	login, err := h.login(ctx, true) // the key is stored before the cluster learns it
	if err != nil {
		return "", err
	}
	add := []any{"host", "add", h.Name, "--nqn", login.NQN}
	if login.Key == "" {
		return "", refusal.Fail(refusal.Refused, "Use a kernel with CONFIG_NVME_HOST_AUTH, such as Debian's 6.12, "+
			"or admit the host by its IP address: "+refusal.Command(append(add, "--no-auth", "--from", "ADDRESS")...),
			"this host is not registered, and its kernel lacks NVMe authentication")
	}
	_, err = h.Cluster.CreateHost(ctx, api.HostSpec{Name: h.Name, NVMe: &login})
	if api.HasCode(err, api.CodeExists) {
		return "", refusal.Fail(refusal.Refused, "If that is this machine, run: "+
			refusal.Command(append(add, "--replace")...)+" > /etc/nvme/hostkey\n"+
			"Otherwise, do the same with another name, and without --replace.",
			"host %s is registered, but not with this machine's NQN", h.Name)
	}
	return h.Name, err
}

// NQN returns this host's NQN.
func (h *Host) NQN(ctx context.Context) (string, error) {
	login, err := h.login(ctx, false)
	return login.NQN, err
}

// Registered returns the name under which the cluster knows this host's NQN, or "".
func (h *Host) Registered(ctx context.Context) (string, error) {
	nqn, err := h.NQN(ctx)
	if err != nil {
		return "", err
	}
	return h.NameOf(ctx, nqn)
}

// NameOf returns the name of the host with an NQN, or "".
func (h *Host) NameOf(ctx context.Context, nqn string) (name string, err error) {
	err = h.Current(ctx, func(node *client.Client) error {
		var hosts []api.Host
		err := node.Do(ctx, http.MethodGet, "/v1/hosts?brief=true", nil, &hosts)
		for _, known := range hosts {
			if known.NQN == nqn {
				name = known.Name
			}
		}
		return err
	})
	return name, err
}

// login keeps guests that start simultaneously from creating an identity each.
func (h *Host) login(ctx context.Context, withKey bool) (login api.HostLogin, err error) {
	err = h.withLock(ctx, "the host's identity", func() error {
		login, err = h.Devices.Login(withKey)
		return err
	})
	return login, err
}
