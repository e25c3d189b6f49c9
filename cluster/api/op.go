package api

// Op is a change that Client.Run can send. Its route and its entry in the OpenAPI description come
// from the same value.
type Op struct {
	Route   string // a method and a path, in which the names of objects are in braces
	ID      string
	Summary string
}
