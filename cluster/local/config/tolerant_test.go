package config

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

func TestANodeStartsWithoutMistakenKeys(t *testing.T) {
	const head = "node = 'n1'\nadvertise = '10.0.0.1:7770'\n"
	// describe lists what differs from the defaults, and the defaults that are withheld.
	describe := func(c Config) (out []string) {
		defaults, values := Config{Node: "n1", Advertise: "10.0.0.1:7770"}.WithDefaults(), map[string]string{}
		text := func(field any) string {
			if port, ok := field.(**int); ok && *port != nil {
				return fmt.Sprint(**port)
			}
			return fmt.Sprint(reflect.ValueOf(field).Elem())
		}
		defaults.eachKey(func(key string, field any) { values[key] = text(field) })
		c.eachKey(func(key string, field any) {
			if text(field) != values[key] {
				out = append(out, key+"="+text(field))
			}
		})
		if c.Withheld("admin.cert", c.Admin.Cert) != nil {
			out = append(out, "no-cert")
		}
		if c.Withheld("admin.peer", c.Admin.Peer) != nil {
			out = append(out, "no-peer")
		}
		return out
	}
	for _, x := range []struct{ text, ignored, want string }{
		{"san = ['eth1']", "", "san=[eth1]"},
		{"[future]\nlevel = 1\n[timing]\nmore = [1,\n2]", "future.level timing.more", ""},
		{"[log]\nlevel = 'loud'\nformat = 'json'", "log.level", "log.format=json"},
		{"scrub = 'often'\npriority = 3", "priority scrub", ""},
		{"[timing]\nlease = '1ms'\ndrain = '1s'", "timing.lease timing.heartbeat", ""},
		{"san = ['eth1', 'eth1', 'eth2']", "san", "san=[eth1 eth2]"},
		{"[nvme]\nlisten = ['10.0.1.300', '10.0.2.1']", "nvme.listen", "nvme.listen=[10.0.2.1:4420]"},
		{"[nvme]\nlisten = ['10.0.1.1']\n[admin]\nmetrics = ':4420'", "admin.metrics", "nvme.listen=[10.0.1.1:4420]"},
		{"[admin]\nmetrics = 7773\nhttps = ':7772'", "admin.metrics", "admin.https=:7772"},

		// Nothing becomes less secure.
		{"[[admin]]\npage = 'none'", "admin", "admin.page=none no-cert no-peer"},
		{"admin = 'none'", "admin", "admin.page=none no-cert no-peer"},
		{"lisen = '10.0.0.1:7770'", "lisen", "listen=10.0.0.1:7770"},
		{"plain = 'true'", "plain", ""},
		{"[admin]\npeer = 'nowhere'", "admin.peer", "no-peer"},
		{"[admin]\nhttps = ':7772'\ncertificate = 'a'", "admin.certificate",
			"admin.page=none admin.https=:7772 no-cert no-peer"},
		{"[admn]\npage = 'none'", "admn.page", "admin.page=none"},
		{"[timing]\ncert = 'a'", "timing.cert", "no-cert"},
		{"[nvme]\ndiscovery = 0", "nvme.discovery", "nvme.discovery_port=0"},

		// The cluster address is not known.
		{"listen = 7770", "fatal", ""},

		// The file is not TOML.
		{"[admin\nhttps = ':7772'", "fatal", ""},
		{"[admin]\npage = none", "fatal", ""},
		{"[admin]\ntcp = ':7771'\ntcp = ''", "fatal", ""},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "config.toml"), []byte(head+x.text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := LoadTolerant(dir)
		if err != nil || x.ignored == "fatal" {
			if err == nil || x.ignored != "fatal" {
				t.Errorf("%q: %v", x.text, err)
			}
			continue
		}
		var ignored []string
		for _, i := range c.Ignored {
			ignored = append(ignored, i.Key)
		}
		got := strings.Join(describe(c), " ")
		if err := c.Validate(); err != nil || strings.Join(ignored, " ") != x.ignored || got != x.want {
			t.Errorf("%q: ignores %q, and has %q, want %q and %q: %v", x.text, c.Ignored, got, x.ignored, x.want, err)
		}
		if strict, err := Load(dir); (err == nil && strict.Validate() == nil) != (x.ignored == "") {
			t.Errorf("%q: the strict check disagrees: %v", x.text, err)
		}
	}
}
