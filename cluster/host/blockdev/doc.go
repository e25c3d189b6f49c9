// Package blockdev turns a volume into a block device of this host, for 'clade host connect' and
// the CSI plugin. It uses one of three transports: the kernel's AoE driver, the kernel's NBD
// driver, or nbdfuse with a loop device.
//
// The last two need a server: a separate process that serves the volume over NBD and outlives its
// caller. Caller and server communicate through files in the device's directory, so that they may
// run in different containers and be of different releases.
//
// A fenced host may still hold writes in its page cache. They must not reach the volume when the
// host is attached again, so a device that was refused once fails permanently.
package blockdev
