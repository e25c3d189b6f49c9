package api

import "errors"

// Values of Error.Code.
const (
	CodeInvalid      = "invalid"       // the request is malformed, or a value is out of range
	CodeNotFound     = "not_found"     // the request names something that does not exist
	CodeNoRoute      = "no_route"      // the API has no such path or method
	CodeExists       = "exists"        // the name, slot or address is taken
	CodeNoRoom       = "no_room"       // there is not enough free space, or a limit is reached
	CodeTooFewNodes  = "too_few_nodes" // the layout needs more machines, nodes or disks
	CodeUnauthorized = "unauthorized"  // the token is missing, unknown or expired
	CodeForbidden    = "forbidden"     // the caller may not make this request
	CodeInUse        = "in_use"        // something depends on what the request would change
	CodeOpenToAll    = "open_to_all"   // the volume admits every host, so one cannot be detached
	CodeWrongNode    = "wrong_node"    // only another node can execute the request
	CodeNeedsUpgrade = "needs_upgrade" // the cluster's feature level is too low
	CodeConflict     = "conflict"      // the cluster's state rules the request out in another way
	CodeTooLarge     = "too_large"     // the request body exceeds its limit
	CodeNoAnswer     = "no_answer"     // the outcome is unknown; the request may be repeated
	CodeUnfinished   = "unfinished"    // the change has begun, but has not finished
	CodeChanged      = "changed"       // another attach or detach came first
)

// Error is the body of every response with a status of 400 or above.
type Error struct {
	Status int `json:"-"` // HTTP status code

	Message string   `json:"err" doc:"The cause and the remedy, for people"`
	Refused bool     `json:"refused" doc:"True: the request was rejected. False: its outcome is unknown"`
	Code    string   `json:"code,omitempty" doc:"The kind of error, for programs"`
	Next    string   `json:"next,omitempty" doc:"The part of err that says what to do next"`
	Destroy []string `json:"destroy,omitempty" doc:"What destroy must list to overwrite the disk anyway"`
	AtBytes *uint64  `json:"at_bytes,omitempty" doc:"Where an interrupted transfer can resume"`
	Loss    string   `json:"loss,omitempty" doc:"What the change would delete. Confirm with Clade-Accept-Loss: true"`
}

func (e *Error) Error() string { return e.Message }

// GetStatus returns the HTTP status code.
func (e *Error) GetStatus() int { return e.Status }

// HasCode reports whether err is or wraps an Error with the given code.
func HasCode(err error, code string) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code == code
}
