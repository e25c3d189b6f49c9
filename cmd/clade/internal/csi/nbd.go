//go:build linux

package csi

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// loadNBD reports why this process cannot use the kernel's NBD driver. Only the first network namespace has its netlink family.
func loadNBD() error {
	if err := hasProgram("nbd-client"); err != nil {
		return err
	}
	_, _ = run("modprobe", "nbd") // it may be built in
	if _, err := netlink.GenlFamilyGet("nbd"); err != nil {
		return errors.New("the kernel has no NBD driver, or this is not the host's network namespace")
	}
	return nil
}

var nbdDevice = regexp.MustCompile(`/dev/nbd\d+`)

// connectNBD lets the kernel choose a free device, or add one. Without a time-out, requests wait through an outage of the cluster.
func (s *session) connectNBD() (connected, error) {
	out, err := run("nbd-client", "-unix", socketFile, "-name", s.Address.String(), "-block-size", "512", "-timeout", "0")
	if err != nil {
		return connected{}, err
	}
	device := nbdDevice.FindString(out)
	if device == "" {
		return connected{}, fmt.Errorf("nbd-client names no device: %s", out)
	}
	return connected{Device: device, NBDPid: nbdPid(device)}, nil
}

func nbdPid(device string) string { return attribute(device, "pid") }

// resizeNBD sets the size of a connected device, for which nbd-client has no command.
func resizeNBD(device string, size int64) error {
	const reconfigure, version, attrIndex, attrSizeBytes = 3, 1, 1, 2 // of linux/nbd-netlink.h
	index, err := strconv.ParseUint(strings.TrimPrefix(device, "/dev/nbd"), 10, 32)
	if err != nil {
		return err
	}
	family, err := netlink.GenlFamilyGet("nbd")
	if err != nil {
		return err
	}
	req := nl.NewNetlinkRequest(int(family.ID), unix.NLM_F_ACK)
	req.AddRawData([]byte{reconfigure, version, 0, 0})
	req.AddRawData(nl.NewRtAttr(attrIndex, nl.Uint32Attr(uint32(index))).Serialize())
	req.AddRawData(nl.NewRtAttr(attrSizeBytes, nl.Uint64Attr(uint64(size))).Serialize())
	_, err = req.Execute(unix.NETLINK_GENERIC, 0)
	return err
}
