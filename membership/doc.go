// Package membership is the cluster's replicated state machine: its nodes, disks, volumes, lease
// voters and recent control requests, the commands that change them, and their snapshots and
// recovery. It is pure: it has no goroutine, clock, socket or file, and time enters in a command's
// Header. One goroutine at a time may use a value of this package. It does not touch volume data,
// and it does not run a node: package cluster does.
//
// # What Apply computes is part of the format
//
// During an upgrade, two releases apply the same log, and must reach the same state byte for byte.
// So the result of State.Apply at a released feature level never changes, including the disks that
// it chooses and any text that it stores. New behaviour needs a Capability at a new level
// (features.go). The digests in testdata pin the released levels.
//
// # Where to start
//
//   - state.go defines State. command.go has Apply, and command_table.go lists every command.
//   - Each command is a compare-and-set with its own guard. Its proposer acts on the Result, never
//     on having proposed (A.1, B: C7). command_node.go, command_disk.go and command_volume.go have
//     the basic commands. The others are in files named for their topic.
//   - create.go, grow.go and capacity.go allocate space. migration.go, layout.go and parity.go
//     move shards, and pool.go manages the space of thin volumes and snapshots.
//   - snapshot.go encodes the state. metadata_backup.go and recovery*.go restore a cluster that
//     has lost its Raft logs.
//
// # Related packages
//
//   - membership/placement chooses disks for shards. Apply calls it, so it is part of the format.
//   - membership/consensus runs State under Raft.
//   - membership/plan makes the leader's decisions (A.5). It only proposes commands, so any release
//     may change it.
//   - cluster/core/lease has the lease for answering initiators (A.2). Nowhere else does
//     safety depend on time.
//
// A node is dead for the cluster when NodeDead or NodeRevoke has ended its lease term. The first
// needs proof from the node's own kernel, and the second a majority of voters. Suspicion alone is
// never enough.
//
// Labels such as A.2 refer to docs/dev/protocol.md, and labels such as C18 or "B: C18" to
// docs/dev/reasons.md. docs/dev/README.md says where the other labels are defined.
//
// # Copy on write
//
// A *Volume that has been handed out, and the *raid.Volume in it, never changes: a command replaces
// it. Everything else that is reachable from State may change at the next Apply or Restore.
//
// # What stops a node
//
// A binary must not skip a command that it does not know, or that has fields it does not know,
// because the replicas would then diverge (B: L8). Apply returns a Result with Stop set instead,
// and the node exits. Commands are proposed only if the feature level in State allows them, so this
// happens only to a binary that is older than the cluster's level.
package membership
