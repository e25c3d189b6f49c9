package lab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"clade/integration/need"
	"clade/raid/rule"
)

func TestDownFailsAfterAViolation(t *testing.T) {
	t.Parallel()
	need.Root(t, "for network namespaces")
	spec := Spec{Name: fmt.Sprint("violation-", os.Getpid()), Dir: filepath.Join(t.TempDir(), "lab"),
		Binary: need.Clade(t), Held: true, Nodes: 1, Layout: "1+0"}
	l, err := Up(t.Context(), spec.WithSmallDisks(), nil)
	must(t, err)
	must(t, os.WriteFile(l.LogPath("n1"), []byte("ERROR "+rule.Violated+"\n"), 0o644))
	if err := l.Down(); !errors.Is(err, ErrViolation) {
		t.Errorf("Down returns %v", err)
	}
	if _, err := Open(spec.Name); !errors.Is(err, ErrNoLab) {
		t.Errorf("the lab was not removed: %v", err)
	}
}
