package need

import (
	"hash/crc32"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// Seed returns the seed of a random test, and logs it. By default it depends only on the test's
// name, so that an unrelated commit does not fail on a new case. CLADE_SEED=fresh chooses a random
// seed, and CLADE_SEED=4711 repeats one.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed := uint64(crc32.ChecksumIEEE([]byte(t.Name())))
	switch chosen := os.Getenv("CLADE_SEED"); chosen {
	case "":
	case "fresh":
		seed = uint64(rand.Uint32())
	default:
		var err error
		if seed, err = strconv.ParseUint(chosen, 10, 64); err != nil {
			t.Fatalf("CLADE_SEED must be a number or \"fresh\", not %q", chosen)
		}
	}
	t.Logf("CLADE_SEED=%d", seed)
	return seed
}
