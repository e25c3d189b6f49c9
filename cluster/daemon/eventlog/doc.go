// Package eventlog keeps a node's events (package events) in its data directory, and exchanges them
// with the other nodes, so that every node has the whole history of the cluster.
//
// Recording an event only appends it to a queue in memory. Everything else happens on goroutines of
// this package, and may fail without harm: events that cannot be written are still served from
// memory and sent to the other nodes.
//
// Start with eventlog.go. file.go reads and writes the files, and exchange.go talks to the other
// nodes.
//
// # Goroutines
//
// All have ended when Close returns:
//
//	store      reads the files, and then appends new events to them.
//	exchange   one per peer: sends this node's own events, and fetches those that it lacks.
package eventlog
