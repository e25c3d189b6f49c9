package config

import (
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"
)

const sampleConfig = `# this node
node = "n1"
listen = "10.0.0.1:7770"
san = ["eth1"]

[cache]
total = "1GiB"

[timing]
lease = "500ms"
`

// Encoding, line endings and similar artifacts of editors do not change the configuration.
func TestConfigIsReadAsEditorsSaveIt(t *testing.T) {
	want, err := parse([]byte(sampleConfig))
	if err != nil || want.Node != "n1" || len(want.Notes) > 0 {
		t.Fatalf("%+v, %v", want, err)
	}
	utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(sampleConfig)
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		text  string
		notes int
	}{
		"byte-order mark":    {"\ufeff" + sampleConfig, 0},
		"UTF-16":             {utf16, 0},
		"CRLF":               {strings.ReplaceAll(sampleConfig, "\n", "\r\n"), 0},
		"tabs":               {strings.ReplaceAll(sampleConfig, " = ", "\t=\t"), 0},
		"typographic quotes": {strings.NewReplacer(`"n1"`, "\u201cn1\u201d", `"500ms"`, "\u201e500ms\u201c").Replace(sampleConfig), 1},
		"spaces of the web":  {strings.ReplaceAll(sampleConfig, " = ", "\u00a0=\u00a0"), 1},
		"Windows-1252":       {strings.Replace(sampleConfig, "this node", "f\xfcr alle", 1), 1},
		"no last line end":   {strings.TrimSpace(sampleConfig), 0},
	} {
		got, err := parse([]byte(c.text))
		if err != nil || len(got.Notes) != c.notes {
			t.Errorf("%s: %v, notes %q", name, err, got.Notes)
		}
		if got.Notes = nil; !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

// Users append top-level keys such as peers, which TOML assigns to the last table.
func TestAKeyAtTheEndOfTheFile(t *testing.T) {
	c, err := parse([]byte(sampleConfig + "peers = [\"10.1.0.2:7770\"]\nscrub = 30\n"))
	if err != nil || !reflect.DeepEqual(c.Peers, []string{"10.1.0.2:7770"}) || c.Timing.Lease != Duration(500*time.Millisecond) || c.Scrub != 0 || len(c.Notes) != 3 {
		t.Errorf("%+v, %v", c, err)
	}
	_, err = parse([]byte("node = 'n2'\n" + sampleConfig[strings.Index(sampleConfig, "listen"):] + "node = 'n1'\n"))
	if err == nil || !strings.Contains(err.Error(), "node is there twice") {
		t.Errorf("a key at both places: %v", err)
	}
}

// Nodes have always accepted these values, so they still start, but report how they interpret them.
func TestAmbiguousValuesGetANote(t *testing.T) {
	for _, c := range []struct {
		text, note string
		got        func(Config) any
		want       any
	}{
		{"cache.total = '1,5GiB'", "write \"1.5GiB\"", func(c Config) any { return c.Cache.Total }, ByteSize(3 << 29)},
		{"cache.total = '1,024MiB'", "write \"1024MiB\"", func(c Config) any { return c.Cache.Total }, ByteSize(1 << 30)},
		{"cache.total = 1073741824", "", func(c Config) any { return c.Cache.Total }, ByteSize(1 << 30)},
		{"scrub = 30", "has no unit", func(c Config) any { return c.Scrub }, Duration(scrubDefault)},
		{"scrub = '0'", "off, write \"never\"", func(c Config) any { return c.Scrub }, Duration(scrubDefault)},
		{"scrub = '1M'", "read as 1 minute", func(c Config) any { return c.Scrub }, Duration(time.Minute)},
		{"scrub = '1m'", "", func(c Config) any { return c.Scrub }, Duration(time.Minute)},
		{"scrub = -1", "", func(c Config) any { return c.Scrub }, Duration(-1)},
		{"scrub = '30d'", "", func(c Config) any { return c.Scrub }, Duration(30 * 24 * time.Hour)},
		{"spare = '90 m'", "", func(c Config) any { return c.Spare }, Duration(90 * time.Minute)},
		{"timing.lease = 500000000", "", func(c Config) any { return c.Timing.Lease }, Duration(500 * time.Millisecond)},
	} {
		got, err := parse([]byte(c.text))
		got = got.WithDefaults()
		if err != nil || c.got(got) != c.want || len(got.Notes) > 1 || !strings.Contains(strings.Join(got.Notes, ""), c.note) || (c.note == "") != (got.Notes == nil) {
			t.Errorf("%s: %v, %v, notes %q", c.text, c.got(got), err, got.Notes)
		}
	}
}

func TestUnknownKeysHaveAHint(t *testing.T) {
	_, err := parse([]byte("nodes = 'n1'\n[timing]\nleese = '1s'\ncolour = 1\n"))
	for _, want := range []string{"line 1: there is no key nodes: did you mean node?", "line 3: there is no key timing.leese: did you mean timing.lease?", "line 4: there is no key timing.colour\n"} {
		if err == nil || !strings.Contains(err.Error()+"\n", want) {
			t.Errorf("%v; want %q", err, want)
		}
	}
}

func TestSizesAsPeopleTypeThem(t *testing.T) {
	for text, want := range map[string]uint64{"64MiB": 64 << 20, "1.5 GiB": 3 << 29, "100G": 100 << 30,
		"100GB": 1e11, "1073742336B": 1073742336, "4096": 4096,
		"1,073,741,824": 1 << 30, " 10gib ": 10 << 30, "10\u00a0GiB": 10 << 30} {
		if got, err := ParseSize(text); err != nil || got != want {
			t.Errorf("%q: %d, %v; want %d", text, got, err, want)
		}
	}
	for text, write := range map[string]string{"1,5MiB": "1.5MiB", "0,1GiB": "0.1GiB", "1,024MiB": "1024MiB", "0,125TiB": "0.125TiB"} {
		var comma *CommaError
		if _, err := ParseSize(text); !errors.As(err, &comma) || comma.Write != write {
			t.Errorf("%q: %v; want %q", text, err, write)
		}
	}
	for _, text := range []string{"", "GiB", "-5GiB", "1.2.3", "1,2,3GiB", "1.024,5MiB", "ten", "10 apples", "1e400"} {
		if n, err := ParseSize(text); err == nil {
			t.Errorf("%q is accepted as %d bytes", text, n)
		}
	}
}

// Unambiguous variants are accepted. For other values, the error shows the correct syntax.
func TestValuesAsPeopleWriteThem(t *testing.T) {
	for text, want := range map[string]func(*Config) bool{
		`san = "eth1"`:          func(c *Config) bool { return slices.Equal(c.SAN, []string{"eth1"}) },
		`san = "eth1, eth2"`:    func(c *Config) bool { return slices.Equal(c.SAN, []string{"eth1", "eth2"}) },
		"[log]\ndisks = \"/a\"": func(c *Config) bool { return slices.Equal(c.Disks, []string{"/a"}) },
		`scrub = "14 days"`:     func(c *Config) bool { return c.Scrub == Duration(14*24*time.Hour) },
		`spare = "30 min"`:      func(c *Config) bool { return c.Spare == Duration(30*time.Minute) },
		`scrub = "off"`:         func(c *Config) bool { return c.Scrub < 0 },
	} {
		if c, err := parse([]byte(text)); err != nil || !want(&c) {
			t.Errorf("%s: %v, %+v", text, err, c)
		}
	}
	for text, want := range map[string]string{
		"node = n1":        "quotes",
		"listen = 7770":    "quotes",
		"spare = 30m":      "quotes",
		`plain = "yes"`:    "true or false",
		"san = [1, 2]":     "quotes",
		`scrub = "soon"`:   "as in 50ms",
		"san = 1":          "write a list",
		"node = \"n1\"\n=": "line 2",
	} {
		if _, err := parse([]byte(text)); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "struct") {
			t.Errorf("%s: %v; want %q", text, err, want)
		}
	}
}

func TestAnEmptyKeyDeclinesADuty(t *testing.T) {
	c, err := parse([]byte("notify = 'true'\n[admin]\nmetrics = ''\ntcp = ''"))
	has, declined := strings.Join(c.Duties().Keys(), " "), strings.Join(c.Declined.Keys(), " ")
	if err != nil || has != "notify" || declined != "admin.metrics" {
		t.Errorf("has %s, declined %s: %v", has, declined, err)
	}
}
