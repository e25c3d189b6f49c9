// Package host has the commands that connect volumes to block devices of this host, set it up for
// the kernel's AoE driver, and check it. Those that register hosts with a cluster are in ctl.
package host

const (
	short           = "Connect volumes to this host, and register hosts with the cluster"
	connectShort    = "Connect a volume to a block device of this host"
	disconnectShort = "Remove a volume's block device from this host"
	devicesShort    = "List the volumes that are connected on this host"
)
