// Package admin serves a node's admin API: HTTP with JSON, for the CLI, the web UI, other programs
// and Prometheus. docs/reference/api.md describes the routes.
//
// Package rest defines the routes of the resource API, and package service has their logic.
// routes.go has the older, low-level routes, whose paths are in package lowlevel. This
// package decides only who may make a request, and records changes in the audit log. It knows the
// node through the exported methods of daemon.Runtime alone.
//
// Start with server.go, which opens the addresses, and routes.go, which authenticates a request
// (access.go) and dispatches it. record.go writes the audit log.
//
// # Addresses
//
//	admin.socket   everything, for root and for the user that runs the node
//	admin.page     HTTP on a loopback address: reading needs no token, changes need an admin token
//	admin.https    HTTPS: everything needs a token
//	admin.metrics  only /metrics, /healthz and /readyz, without authentication
//	admin.tcp      reading without authentication; changes need a token
//
// Disk faults can be injected through the unix socket only. On TCP addresses, requests have time
// limits, the number of connections is bounded, and cross-site requests are rejected (foreign.go).
package admin
