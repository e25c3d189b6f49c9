// Package vm gives a virtual machine's disks to the host that runs it, one volume for each disk.
// Its directories adapt it to a platform:
//
//	libvirt  the QEMU hook, which locks a disk to the host of its guest
//	proxmox  the rules behind the storage plugin of Proxmox VE
//
// Start with Host.Acquire in host.go. It attaches a volume over NVMe/TCP, connects it, and sets a
// link in /dev/clade. A claim under /run (claims.go) records each step before it is taken, so that
// Host.Release can undo an interrupted one. All lasting state is in the cluster. locks.go orders
// the processes of one host.
package vm
