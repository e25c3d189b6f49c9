package nvme

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

// exampleKey is what nvme gen-dhchap-key prints for a secret of 32 times "A".
const exampleKey = "DHHC-1:00:QUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUEebzGt:"

func TestKeyFormat(t *testing.T) {
	key, err := ParseKey("\ufeff" + exampleKey + "\n")
	same(t, err, nil)
	same(t, *key.secret, strings.Repeat("A", 32))
	same(t, key.Reveal(), exampleKey)
	for _, damage := range [][2]string{{"-1", "-2"}, {":00", ":04"}, {"QUFB", "QUFC"}, {"QUFB", ""}, {"Q", ":"}} {
		_, err := ParseKey(strings.Replace(exampleKey, damage[0], damage[1], 1))
		same(t, err, ErrKey)
	}
}

func TestPrintingShowsNoKey(t *testing.T) {
	key, _ := ParseKey(exampleKey)
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q", "%x", "%d"} {
		text := fmt.Sprintf(verb, []any{key, &key, struct{ key Key }{key}})
		for _, secret := range []string{"AAAA", "QUFB", "41414141", "65 65", "0x41, "} {
			if strings.Contains(text, secret) {
				t.Errorf("%s shows the key", verb)
			}
		}
	}
}

func FuzzKey(f *testing.F) {
	f.Add(exampleKey)
	f.Add(strings.Replace(exampleKey, ":00", ":03", 1))
	f.Fuzz(func(t *testing.T, text string) {
		if key, err := ParseKey(text); err == nil {
			again, err := ParseKey(key.Reveal())
			same(t, err, nil)
			same(t, string(again.forHost("host")), string(key.forHost("host")))
		}
	})
}

func TestMalformedKeys(t *testing.T) {
	for name, text := range map[string]string{
		"no final colon":          strings.TrimSuffix(exampleKey, ":"),
		"text after the key":      exampleKey + "x",
		"text after the secret":   strings.TrimSuffix(exampleKey, ":") + "!:",
		"a secret of three bytes": Key{secret: new("abc")}.Reveal(),
	} {
		if _, err := ParseKey(text); !errors.Is(err, ErrKey) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestKeysAreEqualOnlyIfTheyGiveTheSameReplies(t *testing.T) {
	key, _ := ParseKey(exampleKey)
	again, _ := ParseKey(exampleKey)
	hashed, _ := ParseKey(strings.Replace(exampleKey, ":00", ":01", 1))
	same(t, key.Equal(again), true)
	same(t, Key{}.Equal(Key{}), true)
	others := map[string]Key{"another secret": NewKey([32]byte{1}), "another hash": hashed, "no key": {}}
	for name, other := range others {
		if key.Equal(other) || other.Equal(key) {
			t.Errorf("%s equals the key", name)
		}
	}
}
