package device

import (
	"errors"
	"os"
	"testing"
	"testing/fstest"
)

func TestOnlyHostManagedZonesAreRefused(t *testing.T) {
	for model, want := range map[string]error{"none": nil, "host-aware": nil, "host-managed": ErrZoned} {
		dir := t.TempDir()
		if err := os.CopyFS(dir, fstest.MapFS{"queue/zoned": {Data: []byte(model + "\n")}}); err != nil {
			t.Fatal(err)
		}
		if err := checkZones(dir); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", model, err, want)
		}
	}
	if err := checkZones(t.TempDir()); err != nil {
		t.Errorf("a partition: %v", err)
	}
}
