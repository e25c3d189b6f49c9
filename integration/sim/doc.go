// Package sim runs whole clusters in one goroutine: the production state machines (core.Node, store.Disk over crashable
// memory devices, the memory twin of store/raftlog) under a virtual clock, a virtual Ethernet, virtual peer connections and
// initiators that behave like real ones.
//
// # One seed, one history
//
// A seed chooses the shape of the cluster (nodes, disks, layout, volumes, initiators), the load and the rate of every fault.
// The same seed gives the same history, byte for byte: a test runs seeds twice and compares the hash of all effects. Raft's
// election jitter comes from crypto/rand, so the simulator is a test binary under testing/cryptotest and runs one seed at a
// time.
//
// # Two phases
//
// In the safety phase anything may fail, within what the layout survives for data that must survive (see atlas). Then the
// faults stop, everything is healed, and the liveness phase gives the cluster ten virtual seconds: every volume must be served
// and in-sync and all load must complete.
//
// # Recovery
//
// Clusters of the profile refounded lose data directories, or take older ones or another node's for them, and are founded anew by the code of clade recover
// (recover.go); their nodes keep copies of the control state on the disks (copies.go). What speaks of epochs begins anew then (refounded.go).
//
// # Lost disks
//
// In the profile bereft, volumes lose more disks than their layout tolerates, and an operator forces them (force.go). What they may have lost is in lost.go.
//
// # Snapshots
//
// Any profile can be snapshotted: an operator takes, deletes and rolls back snapshots (snapshots.go), and their contents are a part of the history
// (moments.go).
//
// # Clones
//
// With -clone, an operator builds chains of clones, and flattens, cancels and deletes them
// (clones.go). A clone's history begins with the contents of its origin (clones_check.go).
//
// # Groups
//
// With -group, the volumes form a group, and an application's writes depend on each other across
// them (application.go). An operator takes, clones and rolls back sets (groups.go), and each must
// show a state that the application has had (groups_check.go).
//
// # Attachments and limits
//
// In the profile fenced, an operator attaches and detaches the initiators and changes the volume's limit, at any moment (access.go).
//
// # Machines
//
// In the profile crowded, several nodes share a machine with its power and its SAN ports (machines.go).
//
// # Racks
//
// With -racks, whole racks lose power, and disks have classes (racks.go).
//
// # Predictions
//
// With -predict, the checker does what status calls safe: it stops nodes, fails disks and fills
// thin volumes. Writes must then still succeed (predictions.go).
//
// # Shelves
//
// With -shelves, which combines with all other modes, volumes have equal minors on several shelves,
// and a shelf is claimed during the faults (shelves.go).
//
// # What is checked
//
// At every frame that a node emits, with the knowledge of all deliveries, the history per sector must be linearizable, each
// delivered copy of a write being one more, optional execution (see history.go). Control requests have
// their own model. A slot may have several volumes, one after the other, each with its own history. Invariants I1..I12 are read
// from the state machines themselves (invariants.go, invariants_disk.go, invariants_held.go). After a crash the disks must pass
// store.Check. At the end all parity must agree.
//
// # Reading order
//
// sched.go is time; world.go builds and runs; process.go is one node's process, drive.go its disks; ether.go and peers.go
// are the networks; client.go is the load; faults.go and lie.go break things; operator.go changes the cluster; history.go, linear.go,
// control.go, mask.go and invariants*.go judge.
package sim
