// Package events is the cluster's history, without I/O: it decides which events exist, keeps them,
// and answers queries. Package eventlog stores them and copies them between nodes.
//
// Events are not part of the replicated state, so recording one never waits for Raft. Each node has
// a Log, which is a set: an event that arrives twice is kept once. There are two sources:
//
//   - Changes of the replicated state, such as failovers. Every node derives these events when it
//     applies a command. Their ids come from the Raft index and their times from the command, so
//     all nodes derive the same events, even one that applies the command after a restart.
//   - Observations of one node, such as a command or a problem. That node is the event's Reporter.
//
// Start with changes.go, which derives events, and log.go. query.go selects and orders events, and
// problems.go turns the problems of the status into events.
package events
