package lab

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"clade/raid/rule"
)

// ErrViolation means that a node has logged a violated invariant. The cluster usually survives
// that, so a test would not notice otherwise.
var ErrViolation = errors.New("a node had an internal error")

// CheckLog returns ErrViolation, with the log line, if a node's log reports a violated invariant.
func CheckLog(log []byte) error {
	for line := range bytes.Lines(log) {
		if bytes.Contains(line, []byte(rule.Violated)) {
			return fmt.Errorf("%w: %s", ErrViolation, bytes.TrimSpace(line))
		}
	}
	return nil
}

// CheckLogFile is CheckLog for a file, which does not exist if the node never started.
func CheckLogFile(path string) error {
	log, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("lab: %w", err)
	}
	return CheckLog(log)
}

// CheckLogs applies CheckLog to every node.
func (l *Lab) CheckLogs() error {
	var errs []error
	for i := range l.Nodes {
		errs = append(errs, CheckLogFile(l.LogPath(l.Nodes[i].Name)))
	}
	return errors.Join(errs...)
}

// What nodes log when they find that machines went back in time.
const (
	AlarmOldDisk   = "disks lack committed writes"
	AlarmNewerDisk = "holds acknowledged writes that the volume lacks"
	AlarmHistories = "the cluster has two histories"
)

// FindInLogs returns the first line of any node's log that contains a text, or "".
func (l *Lab) FindInLogs(text string) (string, error) {
	for _, node := range l.NodeNames() {
		log, err := os.ReadFile(l.LogPath(node))
		if err != nil {
			return "", fmt.Errorf("lab: %w", err)
		}
		for line := range bytes.Lines(log) {
			if bytes.Contains(line, []byte(text)) {
				return string(bytes.TrimSpace(line)), nil
			}
		}
	}
	return "", nil
}
