package ctl

import (
	"os"
	"path/filepath"
	"testing"
)

func TestTokenFilesSavedOnWindows(t *testing.T) {
	for _, content := range []string{"ab\r\n", "\xef\xbb\xbfab\r\n", "\xff\xfea\x00b\x00\r\x00\n\x00"} {
		file := filepath.Join(t.TempDir(), "token")
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if token, err := apiToken(file); token != "ab" || err != nil {
			t.Errorf("%q is read as %q, %v", content, token, err)
		}
	}
}
