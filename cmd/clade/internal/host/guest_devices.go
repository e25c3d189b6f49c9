//go:build linux

package host

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"clade/cluster/api"
	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
	"clade/cluster/host/blockdev"
	"clade/cluster/host/fabrics"
	"clade/cluster/host/machine"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/cluster/vm"
	"clade/store/device"
)

// guestDevices connects the disks of virtual machines. They get the same records as the volumes of
// 'clade host connect', so the follower maintains them, and 'clade host devices' lists them.
type guestDevices struct{}

const (
	// guestMarks has a file for each guest's disk, named after the device's WWID.
	guestMarks    = runDir + "/guests"
	guestLinks    = "disk/clade-guest/" // in /dev
	guestRuleFile = "/run/udev/rules.d/59-clade-guests.rules"

	// guestRule keeps udev from probing a guest's disk. The host would otherwise activate the
	// guest's LVM and RAID devices, and could mistake the guest's file systems for its own. The
	// link is for LVM's filter.
	guestRule = `ACTION!="remove", SUBSYSTEM=="block", KERNEL=="nvme*", ATTRS{wwid}=="eui.*", ` +
		`TEST=="` + guestMarks + `/$attr{wwid}", ` +
		`ENV{UDEV_DISABLE_PERSISTENT_STORAGE_RULES_FLAG}="1", SYMLINK+="` + guestLinks + `%k"` + "\n"

	// guestDeviceMax is how long a connected disk may take to work, or to show its new size.
	guestDeviceMax = time.Minute
)

func guestMark(nguid string) string { return filepath.Join(guestMarks, "eui."+nguid) }

func (guestDevices) Login(withKey bool) (api.HostLogin, error) {
	if err := fabrics.Load(); err != nil {
		return api.HostLogin{}, err
	}
	h, err := fabrics.LocalHost("")
	if err != nil || !withKey || !fabrics.CanAuthenticate() {
		return api.HostLogin{NQN: h.NQN}, err
	}
	if h.Key.IsZero() {
		var random [32]byte
		_, _ = rand.Read(random[:]) // it never fails
		h.Key = nvme.NewKey(random)
		err = device.ReplaceFile(fabrics.KeyFile, []byte(h.Key.Reveal()+"\n"), 0o600)
	}
	return api.HostLogin{NQN: h.NQN, Key: h.Key.Reveal()}, err
}

func (guestDevices) Connect(ctx context.Context, a *api.Attachment, readOnly bool) (path string, _ error) {
	nodes, err := fabrics.ParseNodes(ctx, a.Addresses)
	if err != nil {
		return "", err
	}
	self := fabrics.Host{NQN: fabrics.LocalNQN()}
	found, err := fabrics.Cluster{Nodes: nodes, ID: target.ClusterOf(a.NQN)}.Locate(ctx, self, a.NQN)
	if err != nil && refusal.CodeOf(err) == "" {
		return "", refusal.WithCode(refusal.NoAnswer, err)
	}
	if err != nil {
		return "", err
	}
	if err := found.AwaitUnused(ctx, self); err != nil {
		return "", err
	}
	err = exclusively(pathsLock(a.NGUID), func() (err error) {
		path, err = connectGuestDisk(ctx, found)
		return err
	})
	if err != nil || !readOnly {
		return path, err
	}
	return path, blockdev.WithFile(path, func(fd int) error { return unix.IoctlSetPointerInt(fd, unix.BLKROSET, 1) })
}

// connectGuestDisk needs the volume's pathsLock.
func connectGuestDisk(ctx context.Context, found *fabrics.Volume) (string, error) {
	v, err := recordOf(found, "")
	if err != nil {
		return "", err
	}
	if err := v.checkNotPersistent(); err != nil {
		return "", err
	}
	if err := exclusively(nvmeLock, func() error { return markAsGuestDisk(v.NGUID) }); err != nil {
		return "", err
	}
	err = v.connect(ctx, found, guestDeviceMax, func() error {
		if v.nameIsTaken() { // by a volume that was renamed or deleted since
			v.Name = v.NGUID
		}
		if err := v.save(nvmeConnected); err != nil || follower.ServerRuns() {
			return err
		}
		return updateFollower(ctx)
	})
	e, ok := errors.AsType[*refusal.Failure](err)
	if ok && e.Code == refusal.Failed && (!found.NeedsKey || fabrics.CanAuthenticate()) {
		return "", refusal.WithCode(refusal.NoAnswer, err) // such as a volume whose owner is still starting
	}
	return v.device(), err
}

// nameIsTaken is namesake without reading the state of every other volume.
func (v *nvmeVolume) nameIsTaken() bool {
	var other nvmeVolume
	return v.persistent() || (blockdev.ReadJSON(v.file(nvmeConnected), &other) == nil && other.NGUID != v.NGUID)
}

func (v *nvmeVolume) checkNotPersistent() error {
	var other nvmeVolume
	if blockdev.ReadJSON(v.file(nvmePersistent), &other) != nil || other.NGUID != v.NGUID {
		return nil
	}
	return refusal.Refuse(refusal.InUse, "If it is a guest's disk, run: "+refusal.Command("host", "disconnect", v),
		"volume %s is connected to this host with --persistent", v)
}

// markAsGuestDisk needs nvmeLock.
func markAsGuestDisk(nguid string) error {
	if !machine.Exists(guestRuleFile) {
		_ = hideGuestDisksFromLVM("/") // a guest must start even if /etc is full or read-only
		if err := errors.Join(os.MkdirAll(filepath.Dir(guestRuleFile), 0o755),
			os.WriteFile(guestRuleFile, []byte(guestRule), 0o644)); err != nil {
			return err
		}
		_, _ = machine.Run("udevadm", "control", "--reload") // a host without udev probes nothing
	}
	return errors.Join(os.MkdirAll(guestMarks, 0o700), os.WriteFile(guestMark(nguid), nil, 0o600))
}

// recordIn returns a volume's record in the last directory that has one. Otherwise Name is empty.
func recordIn(nguid string, dirs ...string) *nvmeVolume {
	v := &nvmeVolume{NGUID: nguid}
	for _, file := range jsonFiles(dirs...) {
		var other nvmeVolume
		if blockdev.ReadJSON(file, &other) == nil && other.NGUID == nguid {
			v = &other
		}
	}
	return v
}

// guestDisk returns a volume with its subsystem, even if nvme-cli or an interrupted connect has
// left no record.
func guestDisk(nguid string) *nvmeVolume {
	v := recordIn(nguid, nvmePersistent, nvmeConnected)
	for _, s := range fabrics.List() {
		// An ended subsystem may have lost its namespace, and with it the NGUID.
		bare := s.NGUID == [16]byte{} && s.Serial == v.Serial && target.ClusterOf(s.NQN) == v.Cluster
		if bare || hex.EncodeToString(s.NGUID[:]) == nguid {
			v.subsystem = s
		}
	}
	return v
}

func (guestDevices) CheckUnused(ctx context.Context, nguid string) error {
	if err := recordIn(nguid, nvmePersistent).checkNotPersistent(); err != nil {
		return err
	}
	return awaitUnused(ctx, fabrics.DeviceOf(nguid), "")
}

// Disconnect leaves the follower running. During a shutdown, systemd would stop it only after the
// guests, and one of those is waiting here.
func (guestDevices) Disconnect(ctx context.Context, nguid string) error {
	if nguid == "" {
		return nil
	}
	return exclusively(pathsLock(nguid), func() error {
		if err := guestDisk(nguid).removeDevice(ctx, true); err != nil {
			return err
		}
		return exclusively(nvmeLock, func() error {
			return removeFiles(recordIn(nguid, nvmeConnected).file(nvmeConnected), guestMark(nguid))
		})
	})
}

func (guestDevices) AwaitSize(ctx context.Context, nguid string, bytes uint64) error {
	v := guestDisk(nguid)
	if v.device() == "" {
		return nil
	}
	if ended, _ := v.subsystem.Ended(ctx); ended { // the next activation replaces the device
		return nil
	}
	_ = v.subsystem.Rescan() // only in case the nodes' notices were lost
	if !poll.Until(ctx, guestDeviceMax, func() bool { return uint64(blockdev.Bytes(v.device())) >= bytes }) {
		return fmt.Errorf("volume %s has grown, but %s has not; see: clade host check", v, v.device())
	}
	return nil
}

func (guestDevices) List(ctx context.Context) map[string]vm.Device {
	subsystems := fabrics.List()
	listed := discoverAll(ctx, subsystems)
	devices := map[string]vm.Device{}
	for _, s := range subsystems {
		d := vm.Device{Path: s.Device, Ended: listed.ended(s)}
		if v := listed[s.NQN]; v != nil && s.Serves() {
			d.Volume = v.Name
		}
		devices[hex.EncodeToString(s.NGUID[:])] = d
	}
	return devices
}
