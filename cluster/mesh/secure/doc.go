// Package secure makes authenticated and encrypted connections between nodes.
//
// # A connection
//
// TCP, then TLS 1.3 with a key of each side (Client, Server), inside it one Hello each way (package mesh), and from then on records
// of a format of their own (Sealer, Opener), whose keys come from the TLS handshake. TLS itself carries the hellos alone: its records are
// small, and it wants a goroutine to read them, while a node's core reads all its connections itself.
//
// # Whose key
//
// There are no authorities and nothing expires. TLS proves that the other side has the private part of the key that it shows; which node
// that key belongs to is for the caller to compare with what the cluster has agreed on.
//
// The package decides nothing about members, and needs nothing of a connection but net.Conn: a network in memory does as well. Package mesh has the
// connections of a node.
package secure
