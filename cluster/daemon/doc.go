// Package daemon runs one core.Node. It owns all goroutines, clocks, sockets, files and locks of a
// node, and executes the effects that the pure packages request. All decisions about volumes,
// leases and failovers are made in package core.
//
// Start with runtime.go, which starts and stops everything, and core.go, the loop around core.Node.
// storage.go writes the Raft log, and operate.go has what the admin API calls. Package san sends
// and receives frames, package disks runs the disks, and package mesh connects to the other nodes.
// Their goroutines reach the core through package inbox.
//
// Four rules of the protocol depend on this package:
//
//   - Time. All times are CLOCK_BOOTTIME in nanoseconds. Frames carry the kernel's receive time,
//     converted by link.Clock. A jump of CLOCK_REALTIME is reported to the node (B: C18).
//   - Fresh clock. Turn gets a clock reading that was taken after the last input (A.2 Serving
//     rule). After Turn, only the lease's end is checked, before each system call that sends.
//   - Intake. Each turn takes the frames that the kernel had received on all SAN ports before the
//     turn began, merged by receive time. Later frames wait for the next turn (A.4.1).
//   - In order or broken. Requests to a disk or a peer arrive in order. If a stream breaks, the
//     node learns of that before it learns of the next stream (owner.Owner.Connected).
//
// # Goroutines
//
// All belong to a Runtime, and have ended when its Done channel is closed:
//
//	core       owns core.Node. It sleeps in a link.Poller over the SAN ports and the connections
//	           to other nodes, which it reads itself. Each of the following can wake it.
//	           If a system call blocks it, a new goroutine continues: see package unblock.
//	           While it is busy, it leaves its I/O to mesh and disk: see package offload.
//	sender     sends frames while the node is busy: see package sendqueue.
//	storage    writes the Raft log and small durable values, in one bbolt transaction for all that
//	           is queued. Raft's limit of uncommitted bytes bounds the queue.
//	disk       one per disk: passes its queue to store.Disk.Step. The owners' credit bounds the
//	           queue (A.3 Quota), and exceeding runner.QueueMax breaks the disk's stream.
//	sync       three per disk: run each store.SyncJob that the kernel cannot run asynchronously.
//	           Those are the sync of a checkpoint, and all jobs if there is no O_DIRECT.
//	mesh       dial, accept, read and write the connections to other nodes: see package mesh.
//	admin      those of net/http. A request waits for the core, which takes up to 256 at a time.
//	watch      checks carrier and MTU a few times a second, opens missing interfaces, and
//	           stores the peers' addresses for the guardian.
//	idle       measures once a second how many cores are idle: see offload.CPUMeter.
//	allocate   short-lived: allocates blocks for a busy core loop: see offload.Allocator.
//	clients    stores which hosts have volumes open, at most once a second.
//	events     store events and exchange them with the other nodes: see package eventlog.
//	probe      short-lived: read a disk's identity, recover a disk, report its state to the
//	           cluster, or save the list of disks.
package daemon
