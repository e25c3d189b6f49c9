// Package nbd serves AoE volumes to NBD clients: hypervisors, backup tools and hosts whose kernel has no AoE driver.
//
// The protocol's rules are in functions without socket or clock: handshake answers options, and request.check judges a request.
// Server moves the bytes and runs each request in a goroutine of its own through an initiator.Client.
//
// An answered write is durable, on volumes of Clade without any flush. All connections use one session with the volume, which has no
// cache, so a write that one connection was told of is seen and covered by a flush on every other (NBD_FLAG_CAN_MULTI_CONN).
//
// Thin volumes support TRIM and report their holes as block status (base:allocation). TRIM and
// WRITE_ZEROES both zero a range and free its space, unless NO_HOLE is set. Other volumes and other
// targets get their zeros written, and have no TRIM.
package nbd
