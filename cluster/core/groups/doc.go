// Package groups is the leader's part in snapshots and rollbacks of several volumes: it takes sets,
// checks the members before a rollback, and follows the groups' schedules. It is pure: the applied
// state, time and the owners' reports come in; orders, Raft commands and results come out.
//
// A Coordinator keeps nothing that another leader would need. Package membership has the rows and
// commands, cluster/core/mapped the owners' part, and raid/blockmap the hold. docs/dev/groups.md
// explains the rules G1 to G14.
//
// Start with messages.go, then take.go.
package groups
