// Package transport connects two clusters that replicate volumes. It knows nothing about volumes.
//
// A connection is TLS 1.3 and carries one request. Certificates play no part: both ends prove that
// they know a shared secret, which is either an invitation's or the peer's key. The proofs are
// bound to the TLS session, so they cannot be relayed, and differ by direction, so a stranger
// cannot return the proof that it has just received.
//
//	client  hello     protocol versions, the id of the secret, the client's proof
//	server  greeting  the version, the server's proof, whether it leads, its cluster's addresses
//	client  request
//	server  reply, which a stream may follow
//
// Every message is JSON after a 32-bit length. Every length and every wait has a limit.
//
// Start with conn.go, which has the messages, then dial.go and server.go for the two ends.
package transport
