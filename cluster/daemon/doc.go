// Package daemon runs one core.Node: it owns every goroutine, clock, socket, file and lock of a
// node, and executes the effects that the pure packages ask for. Volumes, leases and takeovers are
// decided in package cluster, not here.
//
// Start reading with core.go, the loop around core.Node. storage.go writes the Raft log. Package san receives and sends frames, package disks runs
// the disks, package mesh makes the connections to other nodes, of which peers.go keeps the current ones. Their goroutines reach the core through
// package inbox. Package setup makes the data directory from which a node starts.
//
// Four rules of the protocol depend on this package:
//
//   - Time. All times are CLOCK_BOOTTIME in nanoseconds; frames carry the kernel's receive time, converted (link.Clock). A jump of CLOCK_REALTIME
//     against it is reported to the node (B: C18).
//   - Fresh clock. Turn gets a clock reading taken after the last input (A.2 Serving rule), and there is no check between it and the send.
//   - Intake. A turn of the core takes the frames of all SAN ports that the kernel received before the turn began, merged by receive time. Later
//     ones wait for the next turn (A.4.1).
//   - In order or broken. Requests to a disk or a peer arrive in order. If that fails, the node hears that the stream broke before it hears of the
//     next one (owner.Owner.Connected).
//
// # Goroutines
//
// All belong to a Runtime and have ended when its Done is closed. They, and the bounds of their queues:
//
//	core       owns core.Node. It sleeps in a link.Poller over all SAN ports and, where those are plain TCP, the connections to other nodes,
//	           which it reads itself. Every queue below wakes it.
//	storage    the Raft log and small durable values: one bbolt transaction for everything that is queued. Raft's limit of uncommitted bytes
//	           bounds the queue.
//	disk       one per disk: passes its queue to store.Disk.Step. The owners' credit bounds it (A.3 Quota); a queue beyond runner.QueueMax
//	           breaks the disk's stream.
//	sync       three per disk: run store.SyncJob, while disk goes on with the next Step, if the kernel cannot write by itself: a checkpoint's
//	           sync, or all jobs where there is no O_DIRECT. Writes by the kernel ring the core's bell.
//	mesh       makes, accepts, reads and writes the connections to other nodes: see package mesh.
//	admin      net/http's own, per socket. A request waits for the core's answer; the node takes 256 of them at once.
//	watch      looks at carrier and MTU a few times a second, opens interfaces that were missing, keeps the peers' addresses for the guardian.
//	           The core itself compares the clocks.
//	clients    keeps a file of the hosts that have volumes open. The core hands it over once a second at most.
//	events     store events and exchange them with the other nodes: see package eventlog.
//	probe      short-lived: one reads a disk's identity, one recovers a disk, one reports a disk's state to the cluster, one saves the list of
//	           disks.
package daemon
