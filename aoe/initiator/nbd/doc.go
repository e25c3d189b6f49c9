// Package nbd serves AoE volumes to NBD clients: hypervisors, backup tools and hosts whose kernel has no AoE driver.
//
// The protocol's rules are in functions without socket or clock: handshake answers options, and request.check judges a request.
// Server moves the bytes and runs each request in a goroutine of its own through an initiator.Client.
//
// An answered write is durable, on volumes of Clade without any flush. All connections use one session with the volume, which has no
// cache, so a write that one connection was told of is seen and covered by a flush on every other (NBD_FLAG_CAN_MULTI_CONN).
//
// Thin volumes are offered with TRIM. It makes zeros exactly as WRITE_ZEROES does, and both give the room back. Other volumes and targets of other
// makes get their zeros written, and have no TRIM.
package nbd
