// Package history keeps the load and the used space of a cluster for a year: about a day by
// minutes, a month by hours, and a year by days.
//
// Every node records the whole cluster, from the counters that nodes exchange anyway, in one bbolt
// file. Nothing goes through Raft. Volumes and disks are recorded by id, so failovers and renames
// do not matter. What a node has missed while it was down or cut off, it copies from the others.
//
// The history is expendable: a damaged record is a gap, and a damaged file is replaced.
//
// Start with history.go. counters.go turns the nodes' counters into totals, record.go encodes
// them, file.go stores and consolidates them, and query.go and trend.go read them. peers.go
// fills gaps.
package history
