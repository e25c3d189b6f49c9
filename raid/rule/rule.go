//go:build !mutation

// Package rule lets tests switch off single rules of the protocol, to prove that some test fails
// without each of them. docs/dev/mutations.md explains the method. Assert checks invariants.
// Every package may import this one.
package rule

// Off reports whether the named rule is switched off. Without the build tag "mutation" it is a
// constant, so the compiler removes the code that it guards.
func Off(string) bool { return false }

const mutating = false
