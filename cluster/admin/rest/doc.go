// Package rest defines the routes of the resource API, and derives their validation and their
// OpenAPI description from those definitions. Package service has their logic.
//
// Package admin serves the routes in a node. Package client serves them in the calling process
// when a node's release lacks a route or an option. Read resources.go first.
// The query parameters of the volume list are the tagged fields of api.ListOptions.
package rest
