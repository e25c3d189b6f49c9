// Package plan makes the Raft leader's decisions (A.5): which node to suspect, which node serves a
// volume, who votes, and which shards migrate where. Any node can run the same planning as a dry
// run, to show what is left and to reject a migration that cannot complete.
//
// The package only proposes commands, and package membership checks each of them when it applies.
// So a plan is not part of the replicated format, and any release may change it. The package is
// pure: time enters as an argument, and decisions are returned.
//
// Read planner.go first, then health.go for its input.
//
//   - Owners: failover.go and handoff.go, with reachability.go and slownodes.go as evidence.
//     transports.go and controllers.go say which nodes a volume's hosts can use.
//     waves.go limits how many volumes a drain or a takeover moves simultaneously, and flaps.go how
//     often each one moves.
//   - Quorum: voters.go.
//   - Data: schedule.go plans all migrations to the end; rebalance.go, layout.go, parity.go,
//     domains.go and headroom.go each add one concern. migrations.go turns the schedule into
//     commands, and spares.go replaces lost disks.
//   - Other nodes: dryrun.go and cache.go.
package plan
