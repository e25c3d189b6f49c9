//go:build linux

package host

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"clade/cluster/host/blockdev"
	"clade/cluster/host/fabrics"
	"clade/cluster/host/machine"
	"clade/cluster/poll"
	"clade/cmd/clade/internal/cli"
	"clade/store/device"
)

// The follower is one process for all NVMe volumes of a host. It maintains their paths, and
// connects the persistent ones after a boot. I/O does not pass through it.
var follower = &blockdev.Device{Dir: runDir + "/follow"}

const followUnitName = "clade-nvme.service"

func (h *hostOptions) followCommand() *cobra.Command {
	var service bool
	cmd := &cobra.Command{
		Use: "follow", Short: "Maintain NVMe paths for 'host connect', which runs this",
		Hidden: true, Args: cli.Args(cobra.NoArgs), PreRunE: h.onThisHost,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return follow(cmd.Context(), slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil)), service)
		},
	}
	cmd.Flags().BoolVar(&service, "service", false, "systemd has started this process")
	return cmd
}

func follow(ctx context.Context, log *slog.Logger, service bool) error {
	if service {
		if err := os.MkdirAll(follower.Dir, 0o700); err != nil {
			return err
		}
		lock, err := follower.Lock()
		if err != nil {
			return err
		}
		defer lock.Close() //nolint:errcheck // only its lock matters
	} else {
		syscall.CloseOnExec(blockdev.InheritedLock)
	}
	ctx, cancel := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	workers, ctx := errgroup.WithContext(ctx)
	workers.Go(func() error { return fabrics.Follow(ctx, "", nodeNames, log) })
	go maintainVolumes(ctx, log) // not awaited: the command that stops the follower holds nvmeLock
	go reloadKeys(ctx, log)
	for poll.Sleep(ctx, time.Second) && !follower.StopWanted() {
	}
	cancel()
	err := workers.Wait()
	if service && systemIsStopping() {
		return errors.Join(err, prepareShutdown(context.WithoutCancel(ctx)))
	}
	return err
}

func systemIsStopping() bool {
	state, _ := machine.Run("systemctl", "show", "--property=SystemState", "--value") // if in doubt, it is not
	return strings.TrimSpace(state) == "stopping"
}

// prepareShutdown runs while the network is still up. Later steps of a shutdown, such as LVM's,
// read every disk, and would wait forever. A device that is in use works as long as the network.
func prepareShutdown(ctx context.Context) error {
	all, err := nvmeVolumes()
	all = slices.DeleteFunc(all, func(v *nvmeVolume) bool { return v.subsystem == nil })
	for _, v := range all {
		err = errors.Join(err, v.subsystem.LimitReconnects())
	}
	syscall.Sync() // for file systems that were mounted without _netdev
	releaseHolders(all)
	for _, v := range all {
		if checkUnused(v.device(), "") == nil {
			err = errors.Join(err, fabrics.Disconnect(ctx, v.subsystem.NQN))
		}
	}
	return err
}

// releaseHolders stops the LVM, RAID and LUKS devices on the volumes, unless they are in use.
// Otherwise they would keep the volumes connected until after the network has stopped.
// After a failure, the volumes count as in use.
func releaseHolders(volumes []*nvmeVolume) {
	for _, v := range volumes {
		if v.device() == "" || !blockdev.Claimed(v.device()) {
			continue
		}
		stack, _ := machine.Run("lsblk", "--noheadings", "--raw", "--paths", "--output=NAME", v.device())
		for _, holder := range slices.Backward(strings.Fields(stack)) {
			if !strings.HasPrefix(holder, v.device()) && blockdev.Number(holder) != 0 {
				_, _ = machine.Run("blkdeactivate", "--lvmoptions", "wholevg,retry", holder)
			}
		}
	}
	_, _ = machine.Run("udevadm", "settle", "--timeout=10")
}

func maintainVolumes(ctx context.Context, log *slog.Logger) {
	for logged := ""; ctx.Err() == nil; {
		all, err := nvmeVolumes()
		for _, v := range all {
			if failure := v.maintain(ctx); failure != nil {
				err = errors.Join(err, fmt.Errorf("%s: %w", v, failure))
			}
		}
		if err == nil {
			poll.Sleep(ctx, time.Minute)
			continue
		}
		if err.Error() != logged {
			logged = err.Error()
			log.Warn("cannot connect yet", "error", err)
		}
		poll.Sleep(ctx, 2*time.Second)
	}
}

// reloadKeys lets an operator replace a key just by changing its file.
func reloadKeys(ctx context.Context, log *slog.Logger) {
	for poll.Sleep(ctx, time.Minute) {
		all, _ := nvmeVolumes() // maintainVolumes logs the error
		for _, v := range all {
			if err := v.applyKey(ctx); err != nil {
				log.Warn("cannot use the key file", "volume", v.Name, "error", err)
			}
		}
	}
}

// maintain connects a volume only once per boot. After a fence, that is the operator's decision.
func (v *nvmeVolume) maintain(ctx context.Context) error {
	if !v.awaited() {
		return v.recordNodes()
	}
	found, err := v.cluster().Locate(ctx, fabrics.Host{NQN: fabrics.LocalNQN()}, v.NGUID)
	if err != nil {
		return err
	}
	return exclusively(pathsLock(v.NGUID), func() error {
		if !v.awaited() {
			return nil
		}
		record := func() error { return v.save(nvmeConnected) }
		if err := v.connect(ctx, found, blockdev.AnswerMax, record); err != nil {
			return err
		}
		return v.link()
	})
}

// recordNodes lets a host find its cluster after all of the original nodes have been replaced.
func (v *nvmeVolume) recordNodes() error {
	isNew := func(at netip.AddrPort) bool { return !slices.Contains(v.Nodes, at) }
	if v.subsystem == nil {
		return nil
	}
	if v.Cluster == v.currentCluster() && !slices.ContainsFunc(v.subsystem.Addresses(), isNew) {
		return nil
	}
	return exclusively(nvmeLock, func() error {
		v, err := v.reload()
		if v == nil || v.subsystem == nil {
			return err
		}
		if slices.ContainsFunc(v.subsystem.Addresses(), isNew) {
			v.Nodes = v.subsystem.Addresses()
		}
		v.Cluster = v.currentCluster()
		return v.update()
	})
}

// updateFollower runs the follower as long as there are volumes. It needs nvmeLock.
func updateFollower(ctx context.Context) error {
	wanted := len(jsonFiles(nvmePersistent, nvmeConnected)) > 0
	switch {
	case machine.HasSystemd():
		return updateFollowUnit(wanted, len(jsonFiles(nvmePersistent)) > 0)
	case wanted == follower.ServerRuns():
		return nil
	case !wanted:
		return errors.Join(follower.StopServer(ctx), os.RemoveAll(follower.Dir))
	}
	if err := errors.Join(os.RemoveAll(follower.Dir), os.MkdirAll(follower.Dir, 0o700)); err != nil {
		return err
	}
	return follower.Spawn("host", "follow")
}

func updateFollowUnit(wanted, atBoot bool) error {
	unit, obsolete := filepath.Join(runtimeUnits, followUnitName), filepath.Join(persistentUnits, followUnitName)
	if atBoot {
		unit, obsolete = obsolete, unit
	} else if machine.Exists(obsolete) {
		if err := systemctl("disable", followUnitName); err != nil {
			return err
		}
	}
	if !wanted {
		_ = systemctl("stop", followUnitName) // the unit may not exist
		return errors.Join(removeFiles(unit, obsolete), systemctl("daemon-reload"))
	}
	program, err := os.Executable()
	if err != nil {
		return err
	}
	text := serviceText("NVMe paths", "disconnect every NVMe volume", []string{program, "host", "follow", "--service"})
	if machine.Text(unit) != strings.TrimSpace(text) {
		if err := device.ReplaceFile(unit, []byte(text), 0o644); err != nil {
			return err
		}
		err = errors.Join(removeFiles(obsolete), systemctl("daemon-reload"))
	}
	if atBoot {
		err = errors.Join(err, systemctl("enable", "--no-reload", followUnitName))
	}
	return errors.Join(err, systemctl("start", followUnitName))
}
