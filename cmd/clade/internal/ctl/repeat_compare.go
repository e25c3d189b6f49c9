package ctl

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cluster/remote/transport"
	"clade/cluster/setup"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

// These commands compare an existing object themselves, because the cluster would refuse their
// request, or change the object. Each function does nothing unless --if-not-exists finds an object.

// repeatDiskAdd keeps the request for a known disk from the node, whatever the disk's state, so
// that not even --force formats the disk again.
func repeatDiskAdd(cmd *cobra.Command, env *commandEnv, f *deviceFlags) error {
	ctx := cmd.Context()
	local := env.node.addr == "" && f.Node == ""
	disk, err := existing(env.repeat, "disk "+f.Path, func(c *client.Client) (*api.Disk, error) {
		s, err := env.node.current(ctx)
		if err != nil {
			return nil, err
		}
		d := f.findIn(s, local)
		if d == nil {
			return nil, nil
		}
		_, _ = env.node.WaitFor(ctx, newsMax, func(s *report.LocalStatus) bool { // its node may be starting
			now := f.findIn(forDisplay(s), local)
			return now == nil || now.State == "ok"
		})
		return c.Disk(ctx, fmt.Sprint(d.ID))
	})
	if err != nil {
		return err
	}
	// The first run checks the size too, so that it succeeds only if a second run would.
	if err := setup.CheckFileSize(f.Path, f.SizeBytes); err != nil && local && env.repeat.allowed {
		return refusal.Refuse(refusal.Exists, "To use the file as it is, leave out --size.", "%w", err)
	}
	if disk == nil {
		return nil
	}
	if disk.State != "ok" {
		return refusal.Refuse(refusal.Exists, "See: clade status", "%s is disk %d already, but that disk is %s",
			f.Path, disk.ID, disk.State)
	}
	var d cli.Differences
	d.Compare("--class", disk.Class, cmp.Or(f.Class, disk.Class))
	return env.out.existing(cmd, f.added(disk), d, "disk", "set")
}

// findIn returns the disk at the device's path, or nil. A local path is on this machine.
func (f *deviceFlags) findIn(s currentStatus, local bool) *report.DiskStatus {
	node := s.Node(s.Self)
	if f.Node != "" {
		node, _ = findNode(s, f.Node) // the request reports an unknown node
	}
	if node == nil {
		return nil
	}
	opened := firstOf(s.LocalDisks, func(l report.LocalDisk) bool {
		return l.Disk != 0 && (l.Path == f.Path || (local && setup.SameDevice(l.Path, f.Path)))
	})
	return firstOf(s.Disks, func(d report.DiskStatus) bool {
		if node.ID == s.Self && opened != nil {
			return d.ID == opened.Disk
		}
		return d.Node == node.ID && d.Label == membership.PathText(f.Path)
	})
}

func repeatTokenCreate(cmd *cobra.Command, env *commandEnv, spec api.TokenSpec, now time.Time) error {
	token, err := existing(env.repeat, "token "+spec.Name, func(c *client.Client) (*api.Token, error) {
		all, err := c.Tokens(cmd.Context())
		return firstOf(all, func(x api.Token) bool { return x.Name == spec.Name }), err
	})
	if token == nil {
		return err
	}
	var d cli.Differences
	d.Compare("--role", token.Role, spec.Role)
	if spec.Scope != nil {
		var named api.TokenScope
		for _, ref := range spec.Scope.Volumes {
			v, err := ask(env.node, func(c *client.Client) (*api.Volume, error) { return c.Volume(cmd.Context(), ref) })
			if err != nil {
				return err
			}
			named.Volumes = append(named.Volumes, v.Name)
		}
		d.Compare("--volumes", scopeText(token.Scope), scopeText(&named))
	}
	has, wanted := max(0, token.ExpiresMs-token.CreatedMs), max(0, spec.ExpiresMs-now.UnixMilli())
	const slackMs = 60_000 // the node has dated the token, and the command its expiry
	expired := token.ExpiresMs != 0 && token.ExpiresMs <= now.UnixMilli()
	sameLifetime := (has == 0) == (wanted == 0) && max(has-wanted, wanted-has) <= slackMs
	if expired || (!sameLifetime && token.ExpiresMs != spec.ExpiresMs) {
		d = append(d, "its validity differs: "+expiryText(token, now))
	}
	if len(d) == 0 && !env.out.json { // standard output is for the secret, which is shown only once
		env.repeat.print(cmd.ErrOrStderr())
		return nil
	}
	return env.out.existing(cmd, token, d, "token", "revoke")
}

// checkSameHost refuses to add a transport to an existing host. The cluster compares the rest.
func (r *repetition) checkSameHost(cmd *cobra.Command, spec api.HostSpec) error {
	host, err := existing(r, "host "+spec.Name, func(c *client.Client) (*api.Host, error) {
		return c.Host(cmd.Context(), spec.Name)
	})
	if host == nil {
		return err
	}
	var d cli.Differences
	if len(spec.MACs) > 0 {
		sorted := func(macs []string) []string { return slices.Compact(slices.Sorted(slices.Values(macs))) }
		d.Compare("--mac", sorted(host.MACs), sorted(spec.MACs))
	}
	if spec.NVMe != nil {
		d.Compare("--nqn", host.NQN, spec.NVMe.NQN)
	}
	return d.Refusal(r.existing, "To change it, use --replace instead of --if-not-exists.")
}

// checkSamePeer refuses to change the limits of an existing peer. The cluster compares the token.
func (r *repetition) checkSamePeer(cmd *cobra.Command, spec api.PeerSpec) error {
	name := spec.Name
	if token, err := transport.ParseToken(spec.Token); err == nil { // the request reports a bad one
		name = cmp.Or(name, token.Cluster)
	}
	peer, err := existing(r, "peer "+name, func(c *client.Client) (*api.Peer, error) {
		all, err := c.Replication().Peers(cmd.Context())
		return firstOf(all, func(p api.Peer) bool { return p.Name == name && p.State != api.PeerPairing }), err
	})
	if peer == nil {
		return err
	}
	var d cli.Differences
	d.Compare("--capacity", peer.CapacityBytes, cmp.Or(spec.CapacityBytes, peer.CapacityBytes))
	d.Compare("--mbps", float32(peer.MBps), float32(cmp.Or(spec.MBps, peer.MBps)))
	compareGiven(&d, "--slots", *cmp.Or(peer.Slots, &api.SlotRange{}), spec.Slots)
	return d.Refusal(r.existing, "To change it, see: clade peer set --help")
}

func repeatRepositoryAdd(cmd *cobra.Command, env *commandEnv, spec api.BackupRepositorySpec, keyFile string) error {
	r, err := existing(env.repeat, "repository "+spec.Name, func(c *client.Client) (*api.BackupRepository, error) {
		all, err := c.Backups().Repositories(cmd.Context())
		return firstOf(all, func(r api.BackupRepository) bool { return r.Name == spec.Name }), err
	})
	if r == nil {
		return err
	}
	var d cli.Differences
	wanted := spec.Settings
	d.Compare("its URL", r.URL, spec.URL)
	compareGiven(&d, "--endpoint", r.Endpoint, wanted.Endpoint)
	compareGiven(&d, "--region", r.Region, wanted.Region)
	compareGiven(&d, "--lock in days", r.LockDays, wanted.LockDays)
	compareGiven(&d, "--mbps", r.MBps, wanted.MBps)
	compareGiven(&d, "--read-only", r.ReadOnly, wanted.ReadOnly)
	compareGiven(&d, "--addressing", cmp.Or(r.Addressing, "auto"), wanted.Addressing)
	compareGiven(&d, "--verify-percent", r.VerifyPercent, wanted.VerifyPercent)
	compareUnprinted(&d, "--ca-file", r.CACert, wanted.CACert)
	if env.node.addr != "" && !strings.HasPrefix(env.node.addr, "unix:") {
		warn(cmd, "the key, the credentials and the proxy are compared only on a node")
	} else if err := compareSecrets(cmd, env.node, &d, spec, keyFile); err != nil {
		return err
	}
	return env.out.existing(cmd, r, d, "backup", "repository", "set")
}

func compareSecrets(cmd *cobra.Command, t *Target, d *cli.Differences, spec api.BackupRepositorySpec,
	keyFile string) error {
	has, err := ask(t, func(c *client.Client) (*api.BackupSecrets, error) {
		return c.Backups().Secrets(cmd.Context(), spec.Name)
	})
	if err != nil {
		return err
	}
	if key, err := backup.ReadKey(keyFile); err != nil {
		d.Add(fmt.Errorf("its key is not in %s: %w", keyFile, err))
	} else {
		compareUnprinted(d, "its key", has.Key, &key)
	}
	compareUnprinted(d, "its access key", has.AccessKey, spec.Settings.AccessKey)
	compareUnprinted(d, "its secret key", has.SecretKey, spec.Settings.SecretKey)
	compareUnprinted(d, "--proxy", has.Proxy, spec.Settings.Proxy)
	return nil
}

func compareGiven[T any](d *cli.Differences, setting string, has T, wanted *T) {
	if wanted != nil {
		d.Compare(setting, has, *wanted)
	}
}

// compareUnprinted is compareGiven for a value that is secret or long.
func compareUnprinted(d *cli.Differences, setting, has string, wanted *string) {
	if wanted != nil && *wanted != has {
		*d = append(*d, setting+" differs")
	}
}
