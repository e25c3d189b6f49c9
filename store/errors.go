package store

import "errors"

// Reasons why a device is not the expected disk.
var (
	ErrNotFormatted = errors.New("not formatted as a Clade disk")
	ErrForeign      = errors.New("holds something else")
	ErrSuperblock   = errors.New("both superblocks are damaged")
	ErrTooSmall     = errors.New("too small")
	ErrUnread       = errors.New("is partly unreadable")
	ErrAborted      = errors.New("opening was aborted")
	ErrFailed       = errors.New("has failed and is not used until it is opened again")
	ErrGeneration   = errors.New("a copy of a disk that is attached elsewhere")
)
