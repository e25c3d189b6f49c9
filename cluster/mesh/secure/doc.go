// Package secure makes authenticated and encrypted connections between nodes.
//
// A connection begins with TLS 1.3, in which each side proves that it has its key (Client, Server),
// and one Hello each way (package mesh). After that it uses records of its own format (Sealer,
// Opener), with keys from the TLS handshake. TLS records are small and need a goroutine to read
// them, whereas a node's core reads all of its connections itself.
//
// There is no certificate authority, and keys do not expire. The caller decides which node a key
// belongs to, by comparing it with the cluster metadata.
//
// Start with handshake.go, then record.go. token.go has the tokens with which nodes join.
package secure
