// Package vms tests the libvirt hook and the Proxmox plugin. Its own tests use nodes in the test
// process, and an NVMe/TCP initiator in user space. integration/guest plays the same Proxmox
// sequences on emulated hosts with the kernel's driver.
//
// Start with sequences.go. plugin.go calls the real Perl file, through play.pl.
package vms
