// Package csi tests 'clade csi' as an orchestrator uses it: over gRPC, on two hosts of a lab, with faults between the calls. Lab hosts use nbdfuse
// and loop devices; guests have the kernel's AoE and NBD drivers.
package csi
