//go:build !mutation

// Package rule checks invariants. In builds with the tag "mutation", it also lets tests switch off
// single rules of the protocol, to prove that some test fails without each of them:
// docs/dev/mutations.md explains the method. Every package may import this one.
package rule

const mutating = false
