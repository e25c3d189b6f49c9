package cli

import (
	"errors"
	"syscall"

	"clade/cluster/refusal"
)

// StandardStream instead of a file's name means standard input or output.
const StandardStream = "-"

// ReaderGone is the exit code of a command whose output is not wanted any more, as in: | head. A shell shows the same for one that
// SIGPIPE has ended.
const ReaderGone = 128 + int(syscall.SIGPIPE)

// NoReader makes the error of a pipe without a reader one that says nothing.
func NoReader(err error) error {
	if errors.Is(err, syscall.EPIPE) {
		return &refusal.Failure{Code: ReaderGone, Err: errors.New("")}
	}
	return err
}
