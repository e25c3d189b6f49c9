//go:build linux

package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/moby/sys/mountinfo"
	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"clade/cluster/core/volref"
	"clade/cluster/host/blockdev"
	"clade/cluster/host/fabrics"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

// The states of a device.
const (
	stateConnected   = "connected"
	stateUnreachable = "unreachable"
	stateWaiting     = "waiting"
	stateFailed      = "failed"
)

// deviceRow is the result of connect, and a row of devices.
type deviceRow struct {
	Volume     string   `json:"volume"`
	Name       string   `json:"name,omitempty"`
	Serial     string   `json:"serial"`
	Device     string   `json:"device"`
	Link       string   `json:"link,omitempty"`
	Transport  string   `json:"transport"`
	State      string   `json:"state"`
	Detail     string   `json:"detail,omitempty"`
	SizeBytes  int64    `json:"size_bytes"`
	Persistent bool     `json:"persistent"`
	Mounts     []string `json:"mounts"`

	Paths []fabrics.Path `json:"paths,omitempty"`
}

func (r *deviceRow) volume() string { return cmp.Or(r.Name, r.Volume) }

// name is the path that users should use.
func (r *deviceRow) name() string { return cmp.Or(r.Link, r.Device, "-") }

func (h *hostOptions) devicesCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "devices",
		Short: devicesShort,
		Long: `List the volumes that 'clade host connect' has connected on this host. The states are:

  connected    the device works
  unreachable  the volume does not answer; I/O waits
  waiting      there is no device yet, or its server is restarting
  failed       I/O fails; unmount the device and connect the volume again`,
		Example: "  clade host devices",
		Args:    cli.Args(cobra.NoArgs),
		PreRunE: h.onThisHost,
		RunE: func(cmd *cobra.Command, _ []string) error {
			all, err := connectedDevices()
			if err != nil {
				return err
			}
			rows := make([]deviceRow, len(all))
			var probes sync.WaitGroup
			for i, d := range all {
				probes.Go(func() { rows[i] = probe(cmd.Context(), d) })
			}
			overNVMe, err := probeNVMe(cmd.Context())
			probes.Wait()
			if err != nil {
				return err
			}
			rows = append(rows, overNVMe...)
			return h.Print(cmd, rows, func(w io.Writer) { printDevices(w, rows) })
		},
	}
	cmd.Flags().BoolVar(&h.JSON, "json", false, "print the result as JSON")
	return cmd
}

func printDevices(w io.Writer, rows []deviceRow) {
	if len(rows) == 0 {
		fmt.Fprintln(w, "No volume is connected on this host. See: clade host connect --help")
		return
	}
	table := cli.PlainTable(w, "VOLUME", "DEVICE", "SIZE", "TRANSPORT", "STATE", "PERSISTENT", "MOUNTED")
	for _, r := range rows {
		persistent := map[bool]string{true: "yes", false: "no"}[r.Persistent]
		table.AppendRow([]any{r.volume(), r.name(), humanize.IBytes(uint64(r.SizeBytes)), cmp.Or(r.Transport, "-"),
			r.State, persistent, cmp.Or(strings.Join(r.Mounts, ","), "-")})
	}
	table.Render()
	for _, r := range rows {
		if r.Detail != "" {
			fmt.Fprintf(w, "%s: %s\n", r.volume(), r.Detail)
		}
	}
}

// connectedDevices returns the devices of this network namespace, ordered by address.
func connectedDevices() (all []*blockdev.Device, err error) {
	dirs, _ := filepath.Glob(deviceDir("e*")) // the pattern is valid
	for _, dir := range dirs {
		d, err := blockdev.Load(dir)
		if errors.Is(err, fs.ErrNotExist) { // it is being created or removed
			continue
		}
		if err != nil {
			return nil, err
		}
		all = append(all, d)
	}
	// A persistent device whose service has not run since the boot has no directory.
	units, _ := os.ReadDir(persistentUnits)
	for _, unit := range units {
		name, ours := strings.CutPrefix(unit.Name(), "clade-volume-")
		at, err := volref.ParseAddress(strings.TrimSuffix(name, ".service"))
		listed := slices.ContainsFunc(all, func(d *blockdev.Device) bool { return d.Address == at })
		if ours && err == nil && !listed && isPersistent(at) {
			all = append(all, &blockdev.Device{Dir: deviceDir(at.String()), Address: at, Standalone: true})
		}
	}
	slices.SortFunc(all, func(a, b *blockdev.Device) int {
		return cmp.Or(cmp.Compare(a.Address.Shelf, b.Address.Shelf), cmp.Compare(a.Address.Slot, b.Address.Slot))
	})
	return all, nil
}

// describe returns what this host knows about a device without asking the SAN.
func describe(d *blockdev.Device) deviceRow {
	path := d.Path()
	r := deviceRow{Volume: d.Address.String(), Serial: d.Volume, Device: path, Transport: string(d.Transport),
		State: stateConnected, SizeBytes: blockdev.Bytes(path), Persistent: isPersistent(d.Address),
		Mounts: mountPoints(path)}
	if r.Persistent {
		r.Link = stableName(d.Address)
	}
	connect := refusal.Command("host", "connect", d.Address, "-i", strings.Join(d.Interfaces, ","))
	switch {
	case d.Works():
	case d.Failure() != "" || (path != "" && !d.Resumable()):
		r.State = stateFailed
		r.Detail = cmp.Or(d.Failure(), "its server was killed") + ". Unmount it, then run: " + connect
	case r.Persistent || hasUnit(runtimeUnits, d.Address):
		r.State, r.Detail = stateWaiting, "see: journalctl -u "+unitName(d.Address)
	case d.Resumable() || d.ServerRuns():
		r.State, r.Detail = stateWaiting, "its server is not ready. Run: "+connect
	default:
		r.State, r.Detail = stateFailed, "its server has exited. Run: "+connect
	}
	return r
}

// probe is describe, and also checks that the volume answers.
func probe(ctx context.Context, d *blockdev.Device) deviceRow {
	r := describe(d)
	if r.State == stateConnected {
		if _, err := d.Ask(ctx, 3*time.Second, nil); err != nil {
			r.State, r.Detail = stateUnreachable, err.Error()
		}
	}
	return r
}

// mountPoints returns where a device is mounted in this mount namespace.
func mountPoints(path string) []string {
	number := blockdev.Number(path)
	points := []string{}
	mounts, _ := mountinfo.GetMounts(nil) // blockdev.Claimed does not depend on it
	for _, m := range mounts {
		if number != 0 && unix.Mkdev(uint32(m.Major), uint32(m.Minor)) == number {
			points = append(points, m.Mountpoint)
		}
	}
	return points
}
