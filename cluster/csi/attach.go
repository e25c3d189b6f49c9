//go:build linux

package csi

import (
	"context"
	"slices"
	"strings"
	"time"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	resources "clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/membership"
)

// hostOf returns the host that a node id stands for. A bare name is that of a host which was added by hand, or of this process' own.
func (c *controller) hostOf(s *report.LocalStatus, id string) host {
	h := parseNodeID(id)
	if h.identified() {
		return h
	}
	if c.own != nil && c.own.name == id {
		return *c.own
	}
	for _, known := range s.Hosts {
		if known.Name != id {
			continue
		}
		if h.macs = known.MACs; len(h.macs) == 0 {
			h.nqn = known.NQN
		}
	}
	return h
}

// namesIn returns the cluster's hosts that have the host's NQN or one of its MACs. Names do not
// count: two machines may have the same, and an operator may have chosen another.
func (h *host) namesIn(s *report.LocalStatus) (names []string) {
	for _, known := range s.Hosts {
		if h.is(known) {
			names = append(names, known.Name)
		}
	}
	return names
}

// has reports whether the host has a volume open.
func (h *host) has(v *report.VolumeStatus) bool {
	return slices.ContainsFunc(v.Clients, func(c report.ClientStatus) bool { return c.Open && !c.Former && h.sends(c.MAC) })
}

// register ensures that the cluster knows the MACs or NQN of a host, and returns its name there.
func (c *controller) register(ctx context.Context, a *api, s *report.LocalStatus, h host) (string, error) {
	if h.nqn != "" {
		return c.logins.register(ctx, a, s, h)
	}
	names := h.namesIn(s)
	if len(names) > 1 {
		return "", status.Errorf(codes.FailedPrecondition, "the MACs of node %s belong to several hosts, %s. See: clade host list",
			h.id(), strings.Join(names, " and "))
	}
	add := &membership.HostAdd{Name: h.name, MACs: slices.Clone(h.macs)}
	for _, known := range s.Hosts {
		switch {
		case len(names) == 1 && known.Name == names[0]:
			add.Name, add.Replace, add.MACs = known.Name, true, slices.Clone(known.MACs)
			for _, mac := range h.macs {
				if !slices.Contains(add.MACs, mac) {
					add.MACs = append(add.MACs, mac)
				}
			}
			if len(add.MACs) == len(known.MACs) {
				return known.Name, nil
			}
		case len(names) == 0 && known.Name == h.name: // another machine, or this one's former card, which may still be attached
			add.Name = h.distinctName()
		}
	}
	register := a.node.CreateHost
	if add.Replace {
		register = a.node.PutHost
	}
	_, err := register(ctx, resources.HostSpec{Name: add.Name, MACs: macTexts(add.MACs)})
	return add.Name, a.translate(err)
}

// changeAccess proposes what was decided on the status s. The cluster refuses it if a change in the other direction came after that status, so a
// request that was held up cannot undo a later one.
func (a *api) changeAccess(ctx context.Context, s *report.LocalStatus, v *report.VolumeStatus,
	change *resources.AccessUpdate) error {
	change.DecidedAt = s.Applied
	return a.translate(a.node.ChangeAccess(ctx, byID(v), *change))
}

// closeMax is how long a publication waits for a host to close the volume: its server notices a fence within a second.
const closeMax = 5 * time.Second

// ControllerPublishVolume attaches the node's host. Unless the access mode is for several nodes, the cluster refuses that while another is attached.
func (c *controller) ControllerPublishVolume(ctx context.Context, req *spec.ControllerPublishVolumeRequest) (
	*spec.ControllerPublishVolumeResponse, error) {
	if err := required("volume_id", req.GetVolumeId(), "node_id", req.GetNodeId()); err != nil {
		return nil, err
	}
	u, err := useOf(req.GetVolumeCapability(), isEncryptedID(req.GetVolumeId()))
	if err != nil {
		return nil, invalid("%v", err)
	}
	out := &spec.ControllerPublishVolumeResponse{}
	return out, c.change(ctx, req.GetVolumeId(), func(a *api) error {
		s, v, err := a.latestVolume(ctx, req.GetVolumeId()) // unlike volumes, hosts are attached by name
		if err != nil {
			return err
		}
		if err := matchEncryption(v, u.encrypted); err != nil {
			return err
		}
		h := c.hostOf(s, req.GetNodeId())
		if !h.identified() {
			return status.Errorf(codes.NotFound, "there is no node %q: give the id that NodeGetInfo returns, or a name of: clade host list", req.GetNodeId())
		}
		name, err := c.register(ctx, a, s, h)
		if is(err, refusal.Exists) { // a call for another volume was quicker
			if s, err = a.status(ctx); err == nil {
				name, err = c.register(ctx, a, s, h)
			}
		}
		if err != nil {
			return err
		}
		if err := a.awaitClosed(ctx, v, h, name, u.shared); err != nil {
			return err
		}
		if err := a.noteAccessMode(ctx, s, v, name, u.shared); err != nil {
			return err
		}
		out.PublishContext = map[string]string{addressKey: v.Address}
		if u.encrypted && v.Thin {
			out.PublishContext[discardKey] = "true"
		}
		attach := &resources.AccessUpdate{Hosts: []string{name}, Exclusive: !u.shared, NVMe: h.nqn != ""}
		attach.Shared = u.shared && membership.CapShared.At(s.FeatureLevel) // older nodes reject the key
		if attach.NVMe {
			out.PublishContext[listenersKey] = strings.Join(s.NVMeAddresses(), ",")
		}
		return a.changeAccess(ctx, s, v, attach)
	})
}

// matchEncryption refuses a volume id that disagrees with the volume's label, as the id in a
// hand-written PersistentVolume may.
func matchEncryption(v *report.VolumeStatus, wanted bool) error {
	switch {
	case wanted == Encrypted(v.Labels):
		return nil
	case wanted:
		return status.Errorf(codes.FailedPrecondition, "%s is not labeled as encrypted. If it is blank, or a copy of "+
			"an encrypted volume, run: %s", v.Address,
			refusal.Command("volume", "label", v.Address, labelEncrypted+"=true"))
	}
	return status.Errorf(codes.FailedPrecondition, "%s is encrypted: its PersistentVolume needs the volumeHandle %q, "+
		"nodeStageSecretRef and nodePublishSecretRef", v.Address, VolumeID(v.Serial, true))
}

// awaitClosed refuses a host that was fenced and still has the volume open. It may hold writes from before, which the fence has kept off so far.
func (a *api) awaitClosed(ctx context.Context, v *report.VolumeStatus, h host, name string, shared bool) error {
	if !shared && len(v.Attached) > 0 && !slices.Contains(v.Attached, name) {
		return status.Errorf(codes.FailedPrecondition, "%s is published to %s, and the access mode is for one node", v.Address, strings.Join(v.Attached, ", "))
	}
	v, safe, err := a.watch(ctx, v.Serial, closeMax, func(v *report.VolumeStatus) bool {
		return v.Access == report.AccessOpen || slices.Contains(v.Attached, name) || !h.has(v)
	})
	if err != nil || safe {
		return err
	}
	return status.Errorf(codes.FailedPrecondition, "host %s was fenced from %s and has not closed it since, so it may still hold old writes: "+
		"unstage the volume there, or restart that host and its plugin. If it holds none: %s",
		name, v.Address, refusal.Command("volume", "attach", v.Address, name))
}

// ControllerUnpublishVolume fences the node's host, or all hosts if no node is named. It does so whatever reason the caller gives, and returns
// when no write of that host can arrive any more.
func (c *controller) ControllerUnpublishVolume(ctx context.Context, req *spec.ControllerUnpublishVolumeRequest) (
	*spec.ControllerUnpublishVolumeResponse, error) {
	return &spec.ControllerUnpublishVolumeResponse{}, c.change(ctx, req.GetVolumeId(), func(a *api) error {
		s, v, err := a.volume(ctx, req.GetVolumeId())
		if err != nil {
			return goneIsDone(err)
		}
		former, err := a.formerSelves(ctx, s, v, c.hostOf(s, req.GetNodeId()))
		if err != nil {
			return goneIsDone(err)
		}
		fence, err := c.fenceOf(s, v, req.GetNodeId(), former)
		if err == nil {
			err = a.changeAccess(ctx, s, v, fence)
		}
		if is(err, refusal.NotFound) { // the volume or a host has just been removed: the next status says which
			return &apiError{kind: refusal.Changed, status: status.Convert(err)}
		}
		return err
	})
}

// fenceOf returns the command after which a node cannot write to a volume. There is one also if the node is not attached: an earlier command may
// have shut it out without having waited for its writes, and the cluster refuses a command that was decided on an outdated status.
func (c *controller) fenceOf(s *report.LocalStatus, v *report.VolumeStatus, node string, former []string) (
	*resources.AccessUpdate, error) {
	h := c.hostOf(s, node)
	switch names := append(h.namesIn(s), former...); {
	case node == "":
		return &resources.AccessUpdate{Detach: true, Everybody: true, Force: true}, nil
	case v.Access == report.AccessOpen: // an operator has left it so, and one host can then be fenced only with all others
		if slices.ContainsFunc(v.Clients, func(c report.ClientStatus) bool { return c.Open && !c.Former && !h.sends(c.MAC) }) {
			return nil, status.Errorf(codes.FailedPrecondition, "%s is open to all, and others use it, so node %q cannot be fenced: "+
				"attach those that shall keep it with clade volume attach --force", v.Address, node)
		}
		return &resources.AccessUpdate{Detach: true, Everybody: true, Force: h.has(v)}, nil
	case len(names) > 0:
		return &resources.AccessUpdate{Detach: true, Hosts: names}, nil
	case len(v.Attached) > 0: // this changes nothing, and waits for the writes of all other hosts
		return &resources.AccessUpdate{Hosts: v.Attached, Exclusive: true, NVMe: len(v.NVMe) == len(v.Attached)}, nil
	}
	return &resources.AccessUpdate{Detach: true, Everybody: true}, nil
}
