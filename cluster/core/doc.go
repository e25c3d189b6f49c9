// Package core is one node as a pure state machine. It joins the AoE targets, the volumes' owners,
// the lease and the Raft group: it routes requests between initiators, owners and disks, answers
// only while the lease is valid, and takes volumes over. Production (package runtime) and the
// simulator (integration/sim) run the same code; neither sockets nor files are here.
//
// Start reading with node.go, which has the type Node. It joins parts that each have a job and fields of their own, and put their effects into one
// outlet:
//
//   - package front: volumes as initiators see them. Its wishes are carried out in intake.go.
//   - volume.go, volumes.go: takeovers, and the owners of the volumes that this node serves
//   - disks.go, keeps.go, grow.go: what this node's own disks have to hold
//   - leader.go: what the leader decides, and who becomes leader
//   - peers.go, peerbook.go: who is connected, and what was last heard of each node
//   - admin.go: operators' requests; access.go: those that let hosts in and shut them out
//   - packages lease and paths: whether this process may answer now, and by which SAN ports it is heard
//
// View is what package report makes `clade status` from.
//
// # The contract between Node and its driver
//
//  1. One goroutine calls a Node. Inputs (Frames, Peer, PeerUp, PeerDown, DiskReplies, DiskState, RaftStored, MetaStored, PathState,
//     ClockJumped, ClockSlewed, Admin, Tick) never block, never fail, and do bounded work. Bad input from outside becomes an Event and a
//     counter; a broken invariant of our own code panics with the numbers.
//  2. Turn returns all effects since its last call. They may be executed in any order and concurrently, but Effects.Disk keeps its order for
//     each disk, and Effects.Peers for each peer, also across calls. If B must follow A, the node emits B only after A's completion has come
//     back as an input.
//  3. Time enters only as nowNs, CLOCK_BOOTTIME, and never falls. Turn's nowNs must be read after the last input has returned: Turn evaluates
//     the serving rule (A.2), when the content of every answer is complete. Frames that have not been sent by Effects.UntilNs are dropped.
//  4. A connection to a peer is in order or broken. Messages may be lost only together with a PeerDown, which comes before the next PeerUp;
//     messages of the old connection never arrive after it. A local disk answers in order.
//  5. front.SANFrame.Data is valid during the call only. A PeerMessage belongs to the receiver of the call. Effects and all they point to are valid
//     until the next Turn, but the messages and requests in it are immutable: those with Prepares until their disk has acknowledged them, all others
//     for ever.
//  6. RaftStored and MetaStored say that a write is durable. A write that fails ends the process.
//
// docs/dev/architecture.md follows one write, and one command of an operator, through the packages.
package core
