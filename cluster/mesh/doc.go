// Package mesh keeps one connection to every other node of a cluster.
//
// A node gives a Mesh its peers' addresses (SetPeers) and the applied state (Follow). Through Options.Put it gets: Up, Frames and Down of each
// connection, in this order; Death, sent by a guardian; Copied, if this process is a copy of a node and must stop. It sends with Conn.Add and
// Conn.Flush. If a message cannot be sent the connection breaks, so no message is ever missing within a stream.
//
// Inside TLS (package peer), the dialling side sends a Hello, and the listening side answers with a Welcome. Only the listening side decides whether to accept
// the connection; if not, it gives a reason, which the dialling node shows its operator. Then both sides send messages, in frames of package cluster.
//
// Tests use a network in memory instead of TCP: Transport makes connections, Options.Listener accepts them.
//
// # Goroutines
//
// All have ended when Close returns:
//
//	listener   accepts connections, at most handshakesMax in the handshake at once.
//	dialer     one per peer: keeps up one connection. The node with the larger id connects at once, the other one waits a moment.
//	reader     one per connection that the core does not read itself, for instance because it is not TCP. It blocks when the core cannot keep up, so
//	           that TCP slows the peer down.
//	writer     one per connection: sends messages that are too many for the core to send itself. If the queue exceeds queueBytesMax, the connection
//	           breaks.
package mesh
