// Package core is one node as a pure state machine. It combines the AoE targets, the volumes'
// owners, the lease and the Raft group: it routes requests between initiators, owners and disks,
// answers only while the lease is valid, and takes volumes over. Production (package daemon) and
// the simulator (integration/sim) run this same code, which has no sockets or files.
//
// Start with node.go and turn.go. A Node consists of parts that each have one job and their own
// fields, and that collect their effects in one outlet:
//
//   - package front: volumes as initiators see them. intake.go carries out what it requests.
//   - package mapped: their block maps, with snapshots, clones and groups.
//   - volume.go, volumes.go: takeovers, and the owners of the volumes that this node serves
//   - disks.go, keeps.go, grow.go: the shards that this node's disks have to hold
//   - leader.go: elections, and the leader's decisions, which package membership/plan makes
//   - peers.go, peerbook.go: the connected nodes, and their latest heartbeats
//   - admin.go: operators' requests; access.go: those that attach and fence hosts
//   - groups.go, package groups: snapshots and rollbacks of several volumes
//   - package lease: whether this process may answer now
//   - package sanpaths: which of its SAN ports work
//
// Package report computes `clade status` from a Node's View, and package events has the history.
//
// # The contract between Node and its driver
//
//  1. A single goroutine calls a Node. Inputs (Frames, Peer, PeerUp, PeerDown, DiskReplies,
//     DiskState, RaftStored, MetaStored, PathState, ClockJumped, ClockSlewed, Admin, Tick) never
//     block, never fail, and do bounded work. Invalid input from outside becomes an Event and
//     increments a counter. A broken internal invariant panics.
//  2. Turn returns all effects since its previous call. They may be executed in any order and
//     concurrently, but Effects.Disk keeps its order for each disk, and Effects.Peers for each
//     peer, also across calls. If B must follow A, the node emits B only after A's completion has
//     come back as an input.
//  3. Time enters only as nowNs, which is CLOCK_BOOTTIME. An input's may be old. Turn's must be
//     read after the last input has returned, because Turn evaluates the serving rule (A.2) when
//     all answers are complete. Frames that have not been sent by Effects.UntilNs are dropped.
//     A driver that queues frames obeys Effects.Flush and calls Unsent: see package sendqueue.
//  4. A connection to a peer delivers in order, or breaks; only control messages may overtake data.
//     Messages may be lost only together with a PeerDown, which precedes the next PeerUp, and no
//     message of the old connection arrives after it. A local disk answers in order, except reads.
//  5. front.SANFrame.Data is valid only during the call. A PeerMessage belongs to the receiver of
//     the call. Effects and everything they point to are valid until the next Turn. The messages
//     and requests in them are immutable: those with Prepares until their disk has acknowledged
//     them, and all others permanently.
//  6. RaftStored and MetaStored say that a write is durable; Raft's writes become so in order. A
//     write that fails ends the process.
//
// docs/dev/architecture.md traces a write and an operator's command through the packages.
//
// reclaim.go decides which volume frees space when the disks are full; mapped/reclaim.go frees it.
package core
