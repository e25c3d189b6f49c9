// Package replication is the protocol by which a volume is replicated to another cluster. A link
// joins a primary volume to a replica, which pulls recovery points: crash-consistent snapshots.
//
// The package is pure. Each side's state is the blockmap.Link in its volume's head. The two sides
// exchange nothing but a View of that state and the streams of points. Every change is a Request
// that the volume's owner executes as a Call, against the head as it is at that moment. So the node
// that drives a link remembers nothing, and may die or be duplicated at any time.
//
// Start reading with procedures.go, which has what such a node does. source.go and sink.go decide
// how points move, roles.go has the operators' commands, and damage.go deals with lost blocks.
// group.go, group_roles.go and member.go replicate several volumes as one.
// docs/dev/replication.md explains the rules, to which comments refer as R1 to R26 and G15 to G22.
package replication
