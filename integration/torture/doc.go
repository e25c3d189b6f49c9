// Package torture injects random faults into a lab of real processes while initiators read, write and verify. It reports each fault with the
// longest stall that an initiator saw, the throughput over time, and violations.
//
//	Run   random faults for a given time (clade lab torture, make torture)
//	Calm  no faults, but busy processors and lost frames: no volume may change its owner (clade lab calm, make calm)
//
// # What is random
//
// A seed makes the plan: which faults, in which order, for how long, which role is hit (a slot's owner, the Raft leader, any node).
// The same seed gives the same plan, but not the same timing: a rerun is similar, not identical.
//
// # What is checked
//
//   - every sector's history is linearizable (load.Check). The history is cut into slices of some seconds. A slice has a range of
//     the volume for itself. When the next slice has ended, no late copy of its frames can arrive any more, and its range is read as a
//     whole: that is the starting point of the next slice there. So an hour needs no more memory than a minute, and the loss of any write
//     that was ever acknowledged still shows;
//   - with several SAN paths, no eager retransmission of a write undoes the host's next write;
//   - every operation is answered, and none with an error;
//   - IDENTIFY, the serving MAC, serial and config string stay what they were; what a config string was set to is what is read;
//     a race for one has one winner; a reservation keeps others out through all that happens;
//   - a snapshot holds the last write before it and not the next one, and a write to its clone
//     changes only the clone;
//   - after each fault the cluster is healthy again by itself (`clade status --json`: complete, one living owner for each volume,
//     epochs that never go back), and no process has ended that was not killed;
//   - no node raises a false alarm about a restored machine or a lost cache;
//   - in the end all volumes are scrubbed, and no corruption is found;
//   - `clade events` on every node lists each failover that the nodes have logged, in order, and
//     still does after all nodes have lost power.
package torture
