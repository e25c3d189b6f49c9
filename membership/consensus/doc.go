// Package consensus runs membership.State under Raft: etcd's RawNode with asynchronous storage
// writes. It is pure. Messages, ticks and completed writes enter through Step, Tick and Stored, and
// Take returns the messages to send, the writes to make and the results of applied commands.
//
// Read group.go first. validate.go rejects messages that would make Raft panic, and view.go reports
// the members' progress to the planner.
package consensus
