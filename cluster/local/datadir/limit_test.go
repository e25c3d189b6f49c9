package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestReadFileHasALimit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte("12345"), 0o600); err != nil {
		t.Fatal(err)
	}
	if raw, err := ReadFile(path, 5); err != nil || string(raw) != "12345" {
		t.Errorf("a file at the limit: %q, %v", raw, err)
	}
	if _, err := ReadFile(path, 4); !errors.Is(err, ErrTooLarge) {
		t.Errorf("a file above the limit: %v", err)
	}
	if err := ReadJSON("/dev/zero", new(any)); !errors.Is(err, ErrTooLarge) {
		t.Errorf("an endless file: %v", err)
	}
}
