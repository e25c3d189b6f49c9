//go:build linux

package vm

import (
	"context"
	"errors"
	"slices"
	"time"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/poll"
	"clade/cluster/refusal"
)

// Devices is the host's NVMe/TCP driver. It knows a volume by its NGUID, because names and device
// numbers are reused. An error with the code refusal.NoAnswer is temporary.
type Devices interface {
	// Login returns the host's NQN, and optionally its key. It creates what is missing. The key is
	// empty if the kernel cannot authenticate.
	Login(withKey bool) (api.HostLogin, error)
	// Connect returns the path of a working device. Repeating it is harmless.
	Connect(ctx context.Context, a *api.Attachment, readOnly bool) (string, error)
	// CheckUnused fails with the code refusal.InUse if something on the host needs the device.
	CheckUnused(ctx context.Context, nguid string) error
	// Disconnect succeeds if the volume is not connected.
	Disconnect(ctx context.Context, nguid string) error
	// AwaitSize returns when the device, if there is one, has at least this size.
	AwaitSize(ctx context.Context, nguid string, bytes uint64) error
	// List returns the devices by NGUID. It asks the nodes over NVMe/TCP, not the admin API.
	List(ctx context.Context) map[string]Device
}

// Device is a connected volume.
type Device struct {
	Path   string
	Volume string // its current name; empty unless a node has confirmed that the device works
	Ended  bool   // a detach or a rollback has made all its I/O fail
}

// Host is a machine that runs guests. Several processes may use it simultaneously.
type Host struct {
	Cluster *client.Client
	Devices Devices
	Name    string // under which it registers, unless the cluster knows its NQN
	Root    string // the directory that contains dev, etc and run

	// Patience is how long a starting guest waits for the cluster, which may still be booting.
	Patience time.Duration

	queued time.Duration // spent waiting for turns
}

// Temporary reports whether repeating an operation may succeed.
func Temporary(err error) bool {
	return client.Temporary(err) || api.HasCode(err, api.CodeChanged) || refusal.CodeOf(err) == refusal.NoAnswer
}

// Retry repeats a job while its error is temporary and the limit has not passed.
func Retry(ctx context.Context, limit time.Duration, job func() error) (err error) {
	poll.Until(ctx, limit, func() bool {
		err = job()
		return !Temporary(err)
	})
	return err
}

// Current calls read with a node that has applied every completed change, also another host's.
func (h *Host) Current(ctx context.Context, read func(node *client.Client) error) error {
	return h.Cluster.Failover(ctx, func(node *client.Client) error {
		if err := node.Sync(ctx); err != nil {
			return err
		}
		return read(node)
	})
}

// Volume returns the current state of a volume.
func (h *Host) Volume(ctx context.Context, name string) (v *api.Volume, err error) {
	err = h.Current(ctx, func(node *client.Client) error {
		v, err = node.Volume(ctx, name)
		return err
	})
	return v, err
}

// AttachmentOf returns a host's NVMe attachment, or nil.
func AttachmentOf(v *api.Volume, host string) *api.NVMeAttachment {
	i := slices.IndexFunc(v.NVMe, func(a api.NVMeAttachment) bool { return a.Host == host })
	if i < 0 {
		return nil
	}
	return &v.NVMe[i]
}

// RefuseReplica returns an error if the volume is a replica.
func RefuseReplica(v *api.Volume) error {
	if v.Replication == nil || v.Replication.Role != api.RoleReplica {
		return nil
	}
	if v.Replication.RoleUnconfirmed { // it may hold the only copy of writes since a promotion
		return refusal.Fail(refusal.Refused, "Find out why with clade status.",
			"volume %s may be a replica: its owner does not report", v.Name)
	}
	return refusal.Fail(refusal.Refused, "To fail over: "+refusal.Command("replication", "promote", v.Name)+"\n"+
		"If it is no longer needed: "+refusal.Command("volume", "delete", v.Name), "volume %s is a replica", v.Name)
}

// Acquire makes a volume available at the claim's link. self is the result of Register. Repeating
// it is harmless. After a failure, the claim may remain for Release.
func (h *Host) Acquire(ctx context.Context, self string, v *api.Volume, want Want) error {
	if err := RefuseReplica(v); err != nil { // its device would never work
		return err
	}
	c := &Claim{Want: want, Host: self, Volume: v.Name, ID: v.ID, Serial: v.Serial}
	return h.withVolume(ctx, c, func() error {
		if err := h.admit(ctx, c, v); err != nil {
			return err
		}
		if err := h.save(ctx, c); err != nil {
			return err
		}
		shared := want.Shared || want.Arriving
		a, err := h.Cluster.Attach(ctx, api.VolumeByID(v.ID), self,
			api.AttachOptions{NVMe: true, Shared: shared, Exclusive: !shared})
		if err != nil {
			return err
		}
		c.NGUID = a.NGUID
		if err := h.save(ctx, c); err != nil {
			return err
		}
		if err := h.InTurn(ctx, func() (err error) {
			c.Device, err = h.Devices.Connect(ctx, a, want.ReadOnly)
			return err
		}); err != nil {
			return err
		}
		c.Attached = true
		return h.save(ctx, c)
	})
}

// admit checks a new claim against the other users on this host, and continues an earlier one.
func (h *Host) admit(ctx context.Context, c *Claim, v *api.Volume) error {
	claims, err := h.Claims()
	if err != nil {
		return err
	}
	own := AttachmentOf(v, c.Host)
	c.Attached = own == nil
	known := false
	for _, other := range claims {
		same, shared := c.sameVolume(other), c.Shared && other.Shared
		if same {
			known = true
			c.Attached = c.Attached || other.Attached
			c.NGUID = other.NGUID
		}
		switch {
		case other.User == c.User && same && other.Link == c.Link:
			c.Device = other.Device // the link stays while a running guest is activated again
		case other.User == c.User || other.Link == "":
		case same && !shared:
			return refusal.Refuse(refusal.InUse, "Stop that guest first.",
				"volume %s is in use by %s on this host", v.Name, other.User)
		case !same && other.Link == c.Link:
			return refusal.Refuse(refusal.InUse, "Stop that guest first.",
				"%s on this host uses another volume that was named %s", other.User, v.Name)
		}
	}
	if own == nil || known {
		return nil
	}
	return h.Devices.CheckUnused(ctx, own.NGUID) // an operator may have mounted it
}

// Release ends a claim. Unless another claim needs the volume, it disconnects the device and
// detaches this host. It changes nothing if the device is in use.
func (h *Host) Release(ctx context.Context, c *Claim) error {
	return h.withVolume(ctx, c, func() error { return h.release(ctx, c) })
}

func (h *Host) release(ctx context.Context, stale *Claim) error {
	claims, err := h.Claims()
	claims = slices.DeleteFunc(claims, func(c *Claim) bool { return !c.sameVolume(stale) })
	i := slices.IndexFunc(claims, func(c *Claim) bool { return c.User == stale.User })
	if i < 0 {
		return err
	}
	c := claims[i]
	if slices.ContainsFunc(claims, func(other *Claim) bool { return other != c && other.Link != "" }) {
		return h.remove(ctx, c)
	}
	if err := h.Devices.CheckUnused(ctx, c.NGUID); err != nil {
		return err
	}
	c.Link = "" // first, because the next volume may get the same device number
	if err := h.save(ctx, c); err != nil {
		return err
	}
	if err := h.Devices.Disconnect(ctx, c.NGUID); err != nil {
		return err
	}
	if c.Attached {
		err := h.Cluster.Detach(ctx, api.VolumeByID(c.ID), c.Host, api.DetachOptions{})
		if err != nil && !api.HasCode(err, api.CodeNotFound) && !api.HasCode(err, api.CodeOpenToAll) {
			return err
		}
	}
	for _, c := range claims { // the others are remains of interrupted releases
		err = errors.Join(err, h.remove(ctx, c))
	}
	return err
}

// DetachUnclaimed ends an attachment that has outlived a reboot of this host: one that has neither
// a claim nor a connection.
func (h *Host) DetachUnclaimed(ctx context.Context, self string, v *api.Volume) error {
	return h.withVolume(ctx, &Claim{ID: v.ID, Serial: v.Serial}, func() error {
		claims, err := h.Claims()
		if err != nil || slices.ContainsFunc(claims, func(c *Claim) bool { return c.Is(v) }) {
			return err
		}
		now, err := h.Volume(ctx, api.VolumeByID(v.ID))
		if err != nil {
			return err
		}
		if a := AttachmentOf(now, self); a == nil || len(a.Paths) > 0 {
			return nil
		}
		return h.Cluster.Detach(ctx, api.VolumeByID(v.ID), self, api.DetachOptions{})
	})
}

// ReleaseAll releases the claims that match, and tries each of them.
func (h *Host) ReleaseAll(ctx context.Context, match func(*Claim) bool) error {
	claims, err := h.Claims()
	for _, c := range claims {
		if match(c) {
			err = errors.Join(err, h.Release(ctx, c))
		}
	}
	return err
}

// Sweep releases a user's devices that no longer work, because another host has ended their
// attachments. It skips those that are in use.
func (h *Host) Sweep(ctx context.Context, user string) error {
	claims, err := h.Claims()
	claims = slices.DeleteFunc(claims, func(c *Claim) bool { return c.User != user })
	if len(claims) == 0 {
		return err
	}
	dead := func(devices map[string]Device, c *Claim) bool {
		d, connected := devices[c.NGUID]
		return !connected || d.Ended
	}
	devices := h.Devices.List(ctx)
	for _, c := range claims {
		if !dead(devices, c) {
			continue
		}
		err = errors.Join(err, h.withVolume(ctx, c, func() error {
			// An activation may have finished since the first look.
			now, err := h.Claims()
			if i := slices.IndexFunc(now, c.sameClaim); i < 0 || !dead(h.Devices.List(ctx), now[i]) {
				return err
			}
			return h.release(ctx, c)
		}))
	}
	return err
}

// Works reports whether a link leads to a working device of the volume with that name. It needs no
// admin API.
func (h *Host) Works(ctx context.Context, link, volume string) bool {
	claims, _ := h.Claims() // without them, nothing is known to work
	return slices.ContainsFunc(claims, func(c *Claim) bool {
		working := Device{Path: c.Device, Volume: volume}
		return c.Link == link && c.Device != "" && h.Devices.List(ctx)[c.NGUID] == working
	})
}
