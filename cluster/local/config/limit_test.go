package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestOversizedConfigurationsAreRefused(t *testing.T) {
	keys := func(n int) string {
		var b strings.Builder
		for i := range n {
			fmt.Fprintf(&b, "key%d = 1\n", i)
		}
		return b.String()
	}
	for _, c := range []struct{ text, want string }{
		{keys(20000), "more than 2000 keys"},
		{"san = " + strings.Repeat("[", 500000), "more than 2000 keys"},
		{strings.Repeat("a.", 400000) + "a = 1", "more than 2000 keys"},
		{keys(100), "and 90 more"},
		{strings.Repeat("k", 900000) + " = 1", "there is no key kkk"},
	} {
		_, err := parse([]byte(c.text))
		if err == nil || !strings.Contains(err.Error(), c.want) || len(err.Error()) > 1000 {
			t.Errorf("%.20q: want a short error with %q, got %.2000v", c.text, c.want, err)
		}
	}
	if _, err := LoadFile("/dev/zero"); err == nil || !strings.Contains(err.Error(), "too large") {
		t.Errorf("an endless file: %v", err)
	}
}
