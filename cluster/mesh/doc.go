// Package mesh keeps one connection to every other node of the cluster.
//
// A node gives a Mesh the addresses of its peers (SetPeers) and the applied state (Follow). Through
// Options.Put it receives Up, Frames and Down for each connection, in this order; Death, which a
// guardian sends; and Copied, if this process is a copy of a node and must stop. It sends with
// Conn.Add and Conn.Flush. If a message cannot be sent, the connection breaks, so no message is
// ever missing within a stream.
//
// Inside TLS (package secure), the dialing side sends a Hello, and the listening side answers with
// a Welcome. Only the listening side decides whether to accept the connection. If it refuses, it
// gives a reason, which the dialing node shows to its operator. Then both sides send the messages
// of package wire.
//
// Start with mesh.go, then hello.go for the handshake and conn.go for an established connection.
// Tests replace TCP with a network in memory, through Transport and Options.Listener.
//
// # Goroutines
//
// All have ended when Close returns:
//
//	listener   accepts connections, with at most handshakesMax handshakes in progress.
//	dialer     one per peer: keeps the connection up. The node with the higher id connects
//	           immediately, and the other one waits a moment.
//	reader     one per connection: reads while the core does not (receiver.go). It blocks when the
//	           core falls behind, so that TCP slows the peer down.
//	writer     one per connection: sends what the core could not send without blocking.
//	           If its queue exceeds queueBytesMax, the connection breaks. It keeps
//	           heartbeats from waiting behind data (writer.go, window.go).
//
// mesh.go dials other nodes through call.go and transport.go; links.go detects lossy connections.
package mesh
