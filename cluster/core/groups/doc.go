// Package groups takes consistent snapshots of several volumes, and rolls them back together.
//
// A group names up to 32 volumes, its members, which may have different owners. A set (in the
// manual: a group snapshot) is one snapshot of each. It equals what a power cut could leave: if it
// contains a write, it contains every write that was acknowledged, or read, before that write was
// sent.
//
// # The idea
//
// Suppose that a database writes A to its log volume, and after the acknowledgement writes B to its
// data volume. Separate snapshots are never quite simultaneous, and could contain B without A. So
// each owner holds back further writes from the moment of its snapshot, until all owners have taken
// theirs. The Coordinator, on the Raft leader, leads them through these steps:
//
//  1. Begin. SetBegin adds a row for the set to the replicated state.
//  2. Prepare. Each owner checks the name and its snapshot table. A thick volume first gets its
//     pool.
//  3. Cut. Each owner takes its snapshot in memory, begins to hold writes, and replies immediately.
//  4. Release. When all have replied, the leader ends the holds.
//  5. Seal. Each owner replies when its snapshot has committed and all earlier writes have ended.
//  6. Commit. SetCommit makes the set ready.
//
// If the set lacks A, then A was executed after its volume's release, and so after all cuts. B was
// sent later still, so the set lacks B too. This argument uses no clock.
//
// Hosts pause for one round trip between the leader and the slowest owner, without a disk or Raft
// write. Reads continue, except of blocks with a held write. A hold expires after 180 ms, so a dead
// leader cannot stop hosts. A request makes three attempts, and reports a failure only when the row
// is gone, because a proposed commit may still apply.
//
// The members' snapshots are temporary ones that the row pins. Removing the row therefore aborts or
// deletes a set atomically, and each owner then frees its snapshot, unless a clone, an export or
// replication pins it too. The Coordinator keeps nothing that another leader would need.
//
// # Invariants
//
// The label after each rule names the mutation that disables it.
//
// No member acknowledges a write that its snapshot lacks until all members have cut:
//
//   - No hold is released before the last cut (G1).
//   - A hold begins with the cut, and includes trims and writes that already wait in the block map.
//     These would land after the cut, and be acknowledged during the hold (G2).
//   - A hold that ends in any other way than by its release fails the attempt: the timer may have
//     let A through before a late cut included B (G3).
//   - The commit is void if a member's epoch has changed since it was prepared. An owner may have
//     cut and frozen, while its successor, which holds nothing, acknowledged A (G4).
//
// A set is either whole or invisible:
//
//   - An owner cuts once per set, and only while it knows the row that pins the snapshot. Another
//     attempt is a new set (G5).
//   - A set commits only when all members are sealed, and is listed only then. Before that, writes
//     in flight still change its snapshots (G6).
//   - A volume is in one unfinished set at a time. A leader aborts the unfinished sets that it is
//     not taking, which would pin snapshots forever (G7).
//   - Scheduled sets expire, and are deleted on full disks, only as a whole. Otherwise each member
//     would drop another hour. Sets with a cloned or exported member stay (G11).
//   - Cloning a set creates all clones and their group, or nothing (G14).
//
// One member's trouble does not spread:
//
//   - Holds begin only when all members are prepared, so a suspended member never pauses the others
//     (G8).
//   - A cut allocates nothing and never waits for writes that lack space, so it works on full disks
//     (G10).
//
// Losing a row loses no snapshot. Sets are numbered, and a recovery of the cluster skips the
// numbers that its metadata backup does not know. An owner turns the members of such sets into
// manual snapshots, except recovery points, which their links keep. Success is reported when the
// backups have the row, or after a second (G9).
//
// # Rollback
//
// One Raft command, GroupRollback, decides a rollback and fences the hosts of all members. From
// then on no coordinator is needed: whoever owns a pending member rolls it back and tells Raft, and
// the last one reopens the group. Each member first keeps its contents in an undo snapshot, which
// also shows a later owner that the work is done. The undo snapshots form a consistent set, because
// they have every acknowledged write.
//
//   - No member may refuse after another has rolled back. So before the decision, each owner checks
//     that it has the snapshot and a free table entry, holds no unfinished copy, is no replica, and
//     is not open unless the rollback is forced. The decision is void if the group has changed or a
//     member's hosts were fenced since, or if it repeats an executed request (G12).
//   - No host sees members from before and after the rollback: all refuse hosts until the last has
//     finished. That must survive a recovery, so none begins before the metadata backups have the
//     decision, or deletes its undo snapshot before they have the end (G13).
//
// # Where to read on
//
// The package is pure: the applied state, time and the owners' reports come in; orders, Raft
// commands and results come out. Start with messages.go, then take.go. Package membership has the
// rows and commands, cluster/core/mapped/member.go the owners' part, and raid/blockmap/sets.go the
// hold.
package groups
