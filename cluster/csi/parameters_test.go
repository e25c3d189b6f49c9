//go:build linux

package csi

import (
	"bytes"
	"errors"
	"io"
	"os"
	"testing"

	"go.yaml.in/yaml/v4"
)

func TestTheManifestHasValidParameters(t *testing.T) {
	manifest, err := os.ReadFile("../../cmd/clade/package/csi/kubernetes.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for in := yaml.NewDecoder(bytes.NewReader(manifest)); ; {
		var doc struct{ Parameters map[string]string }
		if err := in.Decode(&doc); errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			t.Fatal(err)
		}
		if _, err := parseParameters(doc.Parameters); err != nil {
			t.Errorf("%v: %v", doc.Parameters, err)
		}
	}
}
