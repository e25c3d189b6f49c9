// Package host has no code. Its directories run on the machines that use volumes, and turn a volume
// into a block device there. They serve 'clade host', 'clade initiator', the fence agent and the
// CSI plugin, and need no admin API.
//
//	blockdev  devices over AoE: through the kernel's driver, or through an NBD server
//	fabrics   devices over NVMe/TCP: drives the kernel's driver, and maintains its paths
//	nvmehost  NVMe/TCP in user space: discovery, trial logins, and a multipath initiator
//	machine   facts about this machine: interfaces, installed programs, the node's service
//
// Start with blockdev/device.go or fabrics/connect.go. The AoE initiator is in aoe/initiator.
//
// Nothing here fences a host: the cluster does, when a volume is detached (membership/access.go).
// These packages make sure that a fenced device never works again, even if the host is attached
// later, because it may still hold old writes.
package host
