//go:build linux

package libvirt

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/refusal"
	"clade/cluster/vm"
)

const (
	// arrivalMax limits the time between the migrate and prepare hooks, which follow each other
	// within one call of libvirt.
	arrivalMax = 20 * time.Second

	definitionsDir = "/etc/libvirt/qemu"
	processesDir   = "/run/libvirt/qemu"
)

// arrivalFile exists from the migrate hook until the prepare hook.
func (g guest) arrivalFile() string { return g.Path(vm.RunDir, url.PathEscape(g.name)+".arriving") }

// unconfirmedFile exists from the prepare hook of a migration until its started hook.
func (g guest) unconfirmedFile() string { return g.arrivalFile() + "-unconfirmed" }

// arrival is a live migration to this host.
type arrival struct{ sourceNQN string }

func (g guest) noteArrival(ctx context.Context) error {
	domain, err := io.ReadAll(g.In)
	if err != nil {
		return err
	}
	disks, err := readDisks(bytes.NewReader(domain))
	if len(disks) == 0 {
		return err
	}
	source, err := g.takeOverMetadata(ctx, domain)
	if err != nil {
		return err
	}
	return errors.Join(os.MkdirAll(g.Path(vm.RunDir), 0o700), os.WriteFile(g.arrivalFile(), []byte(source+"\n"), 0o600))
}

func (g guest) forgetArrival() error {
	return errors.Join(vm.RemoveFile(g.arrivalFile()), vm.RemoveFile(g.unconfirmedFile()))
}

// arrives returns nil unless this start is the destination of a live migration. 'virsh migrate
// --offline' also calls the migrate hook, but then only stores the guest's definition.
func (g guest) arrives() (*arrival, error) {
	note, err := os.Stat(g.arrivalFile())
	if err != nil {
		return nil, g.forgetArrival()
	}
	definition, err := os.Stat(g.Path(definitionsDir, g.name+".xml"))
	offline := err == nil && !definition.ModTime().Before(note.ModTime())
	if offline || time.Since(note.ModTime()) >= arrivalMax {
		return nil, g.forgetArrival()
	}
	source, err := os.ReadFile(g.arrivalFile())
	if err != nil {
		return nil, err
	}
	return &arrival{strings.TrimSpace(string(source))}, os.Rename(g.arrivalFile(), g.unconfirmedFile())
}

// started makes libvirt kill a QEMU that was mistaken for the destination of a migration,
// while its firmware is still starting. No hook reports a migration that fails before the prepare
// hook, so until QEMU runs, the next start looks like that migration.
func (g guest) started(ctx context.Context) error {
	if _, err := os.Stat(g.unconfirmedFile()); err != nil {
		g.recordHost(ctx)
		return g.forgetArrival()
	}
	// A process that cannot be inspected has no arguments, and its migration continues.
	pid, _ := os.ReadFile(g.Path(processesDir, g.name+".pid"))
	arguments, _ := os.ReadFile(g.Path("/proc/" + strings.TrimSpace(string(pid)) + "/cmdline"))
	if len(pid) > 0 && len(arguments) > 0 && !strings.Contains(string(arguments), "\x00-incoming\x00") {
		return errors.Join(g.forgetArrival(), refusal.Refuse(refusal.InUse, "If it runs nowhere else, start it again.",
			"a migration of %s to this host has just failed, so it may still run on the source", g.user()))
	}
	return g.forgetArrival()
}

// endSharing makes a volume exclusive again once one host of a migration has released it. While it
// is shared, 'clade volume attach' would admit a second writer.
func (g guest) endSharing(ctx context.Context, released *vm.Claim) error {
	return g.Cluster.Failover(ctx, func(node *client.Client) error {
		var now api.Synced // with it, the attach cannot undo a detach that follows the read
		if err := node.Do(ctx, http.MethodGet, "/v1/sync", nil, &now); err != nil {
			return err
		}
		id := api.VolumeByID(released.ID)
		v, err := node.Volume(ctx, id)
		if err != nil || !v.Shared || len(v.NVMe) != 1 {
			return err
		}
		_, err = node.Attach(ctx, id, v.NVMe[0].Host, api.AttachOptions{NVMe: true, Exclusive: true, Seen: now.Applied})
		return err
	})
}
