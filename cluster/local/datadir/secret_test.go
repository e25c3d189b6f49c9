package datadir

import (
	"strings"
	"testing"
)

func TestASecretIsReadHoweverItWasSaved(t *testing.T) {
	for _, text := range []string{"k1", "k1\r\n", "\ufeffk1\n", "\n \tk1\u00a0\u200b\n\n", "# a note\rk1\r",
		"k1\r\n\x1a", "\xff\xfek\x001\x00\n\x00", "\xfe\xff\x00k\x001\x00\n"} {
		if got, err := SecretFrom(strings.NewReader(text)); got != "k1" || err != nil {
			t.Errorf("%q was read as %q: %v", text, got, err)
		}
		if got, err := FirstLine(strings.NewReader(text)); got != "k1" || err != nil {
			t.Errorf("the first line of %q is %q: %v", text, got, err)
		}
	}
	for _, text := range []string{"", "# k1\n", "k1\nk2\n", strings.Repeat("k1", SmallFileBytes)} {
		if _, err := SecretFrom(strings.NewReader(text)); err == nil || strings.Contains(err.Error(), "k1") {
			t.Errorf("%.20q: %v", text, err)
		}
	}
}
