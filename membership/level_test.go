package membership

import (
	"errors"
	"strings"
	"testing"
)

// The feature levels at which tests create clusters.
const (
	levelGrow    = int(CapGrow)
	levelRoom    = int(CapFitPlacement)
	levelFrom    = int(CapGrowFrom)
	levelMACs    = int(CapMACs)
	levelTrust   = int(CapKeys)
	levelFormat3 = int(CapFormat3)
	levelMoves   = int(CapMigration)
)

// later is a command that only this release knows.
type later struct{ Delete }

func (*later) needs() Capability { return CapKeys }

// TestLevelIsNotRaisedPastTheFormerRelease: until an operator finishes an upgrade, every node can go back.
func TestLevelIsNotRaisedPastTheFormerRelease(t *testing.T) {
	m := newClusterAt(t, autoLevel, 3, 1)
	void := &Delete{Vol: 99}
	if l, err := LevelFor(m.s.Clone(), void); err == nil || l > autoLevel {
		t.Errorf("level %d for a command that is void at any: %v", l, err)
	}
	if l, err := LevelFor(m.s.Clone(), &later{}); !errors.Is(err, ErrFeature) || !strings.Contains(err.Error(), "clade upgrade finish") || l > autoLevel {
		t.Errorf("level %d for a command of this release: %v", l, err)
	}
	if err := FitsLevel(&later{}, levelTrust); err != nil {
		t.Error(err)
	}
}
