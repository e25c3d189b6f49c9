package config

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"clade/cluster/local/datadir"
)

// FuzzConfig reads any bytes as a config.toml: whatever is accepted says the same after it has been written and read again.
func FuzzConfig(f *testing.F) {
	f.Add([]byte("node = 'n1'\nadvertise = '10.0.0.1:7770'\nsan = ['eth1', '02:00:00:00:00:01']\n[cache]\nvolume = '6MB'\n[timing]\nlease = '480ms'\n"))
	f.Add([]byte("node = \"n\"\n[log]\nlevel = 'debug'\nformat = 'json'\n[admin]\ntcp = ':1'\n"))
	f.Add([]byte("notify = ''\n"))
	f.Add([]byte("#\x80"))
	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, text []byte) {
		if err := os.WriteFile(filepath.Join(dir, datadir.ConfigFile), text, 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := Load(dir)
		if err != nil {
			return
		}
		wrong := c.Validate()
		if err := Save(dir, c); err != nil {
			t.Fatalf("%+v is not written: %v", c, err)
		}
		again, err := Load(dir)
		if err != nil {
			t.Fatalf("%+v is not read again: %v", c, err)
		}
		if again = normal(again); !reflect.DeepEqual(normal(c), again) {
			t.Fatalf("%+v became %+v", c, again)
		}
		if (wrong == nil) != (again.Validate() == nil) {
			t.Fatalf("%v became %v", wrong, again.Validate())
		}
	})
}

// normal makes empty lists nil, and drops what describes a file and not its settings.
func normal(c Config) Config {
	c.Notes, c.Declined = nil, 0
	if len(c.Peers) == 0 {
		c.Peers = nil
	}
	if len(c.SAN) == 0 {
		c.SAN = nil
	}
	if len(c.Disks) == 0 {
		c.Disks = nil
	}
	return c
}
