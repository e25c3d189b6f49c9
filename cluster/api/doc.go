// Package api defines the resources, requests and errors of Clade's resource API. The server
// generates its OpenAPI description from these types, and package client sends and returns them.
//
// Sizes are in bytes, and times are Unix milliseconds. Later releases may add fields, and values
// to those fields that hold a state or a kind.
//
// Start with volume.go and error.go. The other files each have one kind of resource.
package api
