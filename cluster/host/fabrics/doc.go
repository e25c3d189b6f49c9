// Package fabrics connects volumes through the NVMe/TCP driver of Linux, without nvme-cli. It
// serves 'clade host connect', the CSI plugin and the fence agent.
//
// Locate (discovery.go) finds a volume, Connect (connect.go) gives it a path to every node, and
// Follow (follow.go) maintains the paths. Their state is in the kernel, and List (sysfs.go)
// reads it.
package fabrics
