// Package replication is the protocol by which a volume is replicated to another cluster, its peer.
// A link joins a primary volume to a replica, which pulls recovery points: crash-consistent
// snapshots of the primary. Replication is asynchronous, so hosts never wait for the peer, and a
// disaster loses the writes since the last point that has arrived.
//
// # The idea
//
// The two clusters share no consensus, and do not trust each other. Each side keeps its whole state
// in a blockmap.Link, in the head block of its volume's map, where it changes in the same commit as
// the contents that it describes. The sides exchange only a View of that state, and streams of
// blocks:
//
//  1. The replica polls. If a point is due and none is on offer, the primary takes a snapshot, and
//     names it Offered.
//  2. The replica sees that the primary's Base, the last point known to have arrived, is its own
//     Current point. It begins a copy of Offered on top of that.
//  3. The blocks that differ between the two points are streamed. The head records the progress, so
//     an interrupted transfer resumes.
//  4. One commit turns the copy into a snapshot, and makes it Current.
//  5. The next poll reports that. The primary makes Offered its Base, and the previous base is
//     deleted. The replica keeps older points as its history.
//
// Each cluster's Raft leader carries the views and streams, but decides nothing. Every change is a
// Request that the volume's owner executes as a Call, against the head as it is at that moment. So
// a leader has no state to lose, and two simultaneous leaders do no harm.
//
// A switchover passes through a state with two replicas. Demoting the primary takes a final point,
// and the other side can be promoted once that has arrived. A forced promotion asks nobody, and can
// leave two primaries. Replication then stops until an operator chooses the side to resync, which
// becomes the replica.
//
// # Invariants
//
// Comments and mutation tests refer to each rule by the label that follows it.
//
// A replica can always return to a complete point, which has the same contents on both sides:
//
//   - A replica equals its current point, apart from an unfinished transfer. It refuses hosts,
//     rollbacks, schedules and other streams (R6).
//   - A transfer resumes while its point and base exist. Otherwise it is discarded, as it is before
//     any promotion or resync (R7).
//   - A point has a random id, and is offered only in a second commit, after the writes in flight
//     have ended, because these still change it. Only offered or received points serve as a base
//     (R9).
//   - Without a common point, a full stream is received over the current contents. The replica
//     writes the blocks that differ, and zeroes those that the stream omits (R13).
//   - A replica grows to a point's size before it receives or promotes that point, and refuses a
//     smaller point (R19).
//   - The full stream of a clone includes its inherited blocks. A point that has clones outlives
//     retention, resync and promotion (R21).
//
// Late and repeated requests have no effect:
//
//   - Each transition is one commit, conditional on the counter Link.Gen. The writes of a transfer
//     are conditional on the map's generation. A replica acts only on a view that was fetched after
//     its last transition (R8).
//   - Both sides poll, so views overtake each other. A leader ignores a view with a lower Gen than
//     one that it has heard in the last 10 s (R22).
//   - Links match by id, never by address, and only a volume that was created for a link can start
//     as its replica (R18).
//   - Starting and stopping commit in Raft first, and the leader completes them in the head. A
//     stopped replica stays closed until it is promoted by force (R17).
//   - The head decides the role, not the cluster metadata, which a recovery may restore from an old
//     backup. A recovery also suspends all peers, since one may have been revoked (R16).
//
// Without force there is never a second primary, and no write is lost:
//
//   - A demotion fences the hosts, waits for their writes, and then commits the new role together
//     with the final point (R14).
//   - A promotion first commits an announcement, and then asks the peer. The peer must be a replica
//     without an announcement, whose current point this side knows. Of two simultaneous promotions,
//     at least one thus sees the other. An announcement expires after 30 s (R15).
//   - Replication continues automatically only if the primary knows the replica's current point, or
//     the replica has none. A primary that was restored from an old backup would otherwise replace
//     the only copy of newer data (R11).
//   - A resync first keeps the contents as a manual snapshot, in case it was run on the wrong side.
//     It then returns to the newest common point, and receives only from a primary (R12).
//
// An intruder at one site cannot destroy the other site's history:
//
//   - Both ends prove a shared key within the TLS connection. A peer can read only the offered
//     points of its own links (R1). The joining cluster stores the key before it redeems the
//     invitation, so it can repeat that after a crash (R2).
//   - Nothing that a peer sends changes a role or the retention, or moves a replica back to a
//     snapshot that it already has (R3).
//   - The replica names its points, expires them by their time of arrival, and begins at most one
//     every 5 s. Forged dates therefore push out nothing (R4).
//   - A replica without space stalls. It never deletes history for new points, which may be the
//     work of ransomware (R5).
//
// Replication holds a bounded amount of space:
//
//   - A primary takes points only when polled or commanded, and holds at most Base, Offered and
//     Next. The offered one stays until the replica has it (R10).
//   - A promoted volume receives no points that would push out the old ones. These expire after the
//     retention's longest period, or are deleted when the disks are full (R25).
//   - A first transfer that reaches the peer's capacity is discarded if other links share that
//     capacity (R26).
//
// Trouble is never silent:
//
//   - Each side computes the lag from its own clock, and a stored time in the future never causes a
//     wait. An unchanged primary confirms its base instead of taking a point (R20).
//   - A point that cannot be read is shown to the replica as deleted, and is replaced within 30 s.
//     A final point cannot be replaced, so a planned promotion is refused. A base whose map is lost
//     causes a full transfer (R23).
//   - A replica that was found damaged says so in its view, and refuses a planned promotion. Its
//     resync uses no common point, and rewrites what it cannot read. Damage in a point that is no
//     longer current is ignored, and the check is repeated (R24).
//
// A rewind or a salvage of either side needs no further command:
//
//   - The volume may have forgotten points, so R11 is suspended until the sides agree on one. The
//     replica keeps a current point that the primary does not know as a manual snapshot (R27).
//   - A point that is older than a salvage is never a base. The primary takes a new point, which
//     is sent as a full stream. Until then a salvaged replica refuses a planned promotion (R28).
//   - A replica that finds itself at the primary's previous base has gone back too (R29).
//
// # Groups
//
// Each member of a group keeps its own link, for which all of the above holds. Their points are
// taken together as a set (see package groups), and travel independently. When all replicas have a
// set, it is complete: their leader marks it on all members, and then records it on all members.
//
// The first member's commit decides every change of role, so a competing command fails there.
// Whoever finds members in different roles completes the change. Meanwhile hosts may find only some
// members open, but never members from different times:
//
//   - Members take no points of their own. The group takes a set if any member has changed (G15),
//     and none while any member cannot take a point (G20).
//   - The next set waits until the last one is recorded, or a small member would run ahead and
//     delete the point that a large one has just reached. All members expire points by the first
//     member's arrival times, and only recorded sets count for the lag (G16).
//   - A promotion pins one complete set on all members, and makes their checks, before it promotes
//     the first (G17). A planned one is announced on all members before it asks the peer (G19).
//   - The final points of a demotion or resync form a set. It is consistent although the members
//     close in turn, because a closed member acknowledges no more writes (G18).
//   - A member refuses role commands and a retention of its own until its link is stopped (G21).
//   - Every command needs all original members. An added member joins the sets after its first full
//     transfer, and a demotion waits for that. Promoting an earlier set leaves it closed (G22).
//   - Running links can form or join a group, and a member can leave, while the links keep their
//     points. Replicas become a group only when they equal one set, and keep their history (G23).
//
// # Where to read on
//
// The package is pure. Start with procedures.go, which has what a leader does. source.go and
// sink.go decide how points move, roles.go has the operators' commands, and damage.go deals with
// lost blocks, rewind.go with lost writes. group.go, group_roles.go and member.go replicate
// several volumes as one.
package replication
