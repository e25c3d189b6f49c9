package owner_test

import (
	"os"
	"testing"

	. "clade/raid"
)

func TestMain(m *testing.M) {
	SpoilMemory()
	os.Exit(m.Run())
}
