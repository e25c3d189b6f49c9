// Package probe is what integration/mutate compiles into the code under test. Environment
// variables select one mutant, so that all mutants share a test binary.
package probe

import (
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
)

const (
	// ActiveEnv holds the id of the active mutant. Ids start at 1.
	ActiveEnv = "CLADE_MUTANT"
	// ReachedEnv names a directory. It gets a file for each mutant that would have changed a value.
	ReachedEnv = "CLADE_MUTANTS_REACHED"
	// MaxID is the highest id of a mutant.
	MaxID = 1 << 17
)

var (
	active, _  = strconv.Atoi(os.Getenv(ActiveEnv))
	reachedDir = os.Getenv(ReachedEnv)
	reached    [MaxID + 1]atomic.Bool
)

// Condition returns forced if the mutant is active, and otherwise the condition's actual value.
func Condition(id int, forced, actual bool) bool {
	if id == active {
		return forced
	}
	if reachedDir != "" && actual != forced && !reached[id].Load() {
		reached[id].Store(true)
		if err := os.WriteFile(filepath.Join(reachedDir, strconv.Itoa(id)), nil, 0o600); err != nil {
			panic(err)
		}
	}
	return actual
}
