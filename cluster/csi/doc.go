// Package csi is the plugin of the Container Storage Interface, through which Kubernetes and Nomad
// use volumes. It calls neither of them. 'clade csi' starts it with Options.Run (plugin.go).
//
// # The controller service
//
// It talks to the admin API (cluster.go), and keeps no state: a volume's id is its serial number,
// and a node's id contains the node's MACs or its NQN (names.go).
//
//	create.go, clone.go, parameters.go  new volumes, and the parameters of a storage class
//	attach.go                           attaching a host, and fencing it
//	snapshot.go, group.go               snapshots and group snapshots
//	encrypted.go                        the ids and sizes of encrypted volumes
//
// # The node service
//
// It needs no admin API. A session is one connection of a volume to a block device of this host.
// Its state is in a directory that outlives the plugin (session.go). The devices come from
// cluster/host.
//
//	stage.go, publish.go           connecting a volume, and mounting it for a workload
//	blank.go, filesystem.go        deciding whether to format it, and doing so
//	luks.go, mapping.go            encrypting it with cryptsetup
//	server.go                      the process that serves NBD if the kernel has no AoE driver
//	nvme_device.go, nvme_login.go  sessions and keys for NVMe/TCP
//	retire.go                      ending sessions
//
// # Fencing
//
// ControllerUnpublishVolume (attach.go) fences a host: it detaches the volume, and returns when no
// write of that host can arrive any more.
//
// A fenced host may still hold writes, in its page cache and in requests that it repeats. Two rules
// keep them off the volume when the same host is attached again. An NBD server ends permanently
// when the cluster refuses it, so an old mount never works again. And the controller attaches no
// host that has not closed the volume since it was fenced (awaitClosed). With NVMe/TCP, each
// attachment is a new subsystem, so a fenced host can be attached again immediately.
package csi
