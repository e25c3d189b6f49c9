package lab

import (
	"errors"
	"fmt"
	"os"
	"time"

	"clade/integration/lab/outside"
)

// clockShiftMax keeps a node's clock after 1970.
const clockShiftMax = 30 * 365 * 24 * time.Hour

func (l *Lab) clockPath(node string) string { return l.path(node, "clock") }

// JumpClock shifts the wall clock of a node, of a machine or of AllNodes against the host's clock,
// which stays as it is. The shift survives restarts of the node; 0 ends it.
func (l *Lab) JumpClock(node string, shift time.Duration) error {
	hit, err := named(l.Nodes, node)
	if err != nil {
		return err
	}
	if shift.Abs() > clockShiftMax {
		return &UsageError{errors.New("a clock can jump by at most 30 years")}
	}
	for _, i := range hit {
		name := l.Nodes[i].Name
		if err := os.WriteFile(l.clockPath(name), []byte(shift.String()), 0o644); err != nil {
			return fmt.Errorf("lab: clock of %s: %w", name, err)
		}
		_, worker, err := l.pair(&l.Nodes[i])
		if err == nil && worker.Pid != 0 {
			err = l.signal(name, worker, outside.ClockSignal)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
