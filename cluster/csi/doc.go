// Package csi is 'clade csi': a plugin of the Container Storage Interface, through which Kubernetes and Nomad use volumes. It calls neither.
//
// The controller service talks to the cluster's admin API and keeps nothing: a volume's id is its serial number, and a node's id carries the
// node's MACs. Publishing a volume attaches the host, and unpublishing fences it.
//
// The node service needs only the SAN. A session is one connection of a volume to a block device of this host, and has a directory with notes
// that outlive the plugin. Where the kernel has no AoE driver, each session has a server: a process of its own that serves the volume over NBD.
//
// A host that was fenced may still hold writes, in its page cache and in requests that it repeats. Two rules keep them off the volume when the
// same host is attached again later. A server ends for good when the cluster refuses it, so an old mount never works again. And the controller
// attaches no host that has not closed the volume since it was fenced.
//
// With NVMe/TCP, a node's id carries an NQN (nvme_login.go), and a session is a subsystem of the
// kernel (nvme_device.go). Each attachment has a new subsystem, so a fenced host can be attached
// again immediately.
package csi
