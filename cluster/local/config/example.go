package config

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/pelletier/go-toml/v2"
)

const exampleHead = `# The configuration of a node: config.toml in its data directory, by default /var/lib/clade.
# 'clade init' and 'clade join' write this file for you.
# Keys that are commented out show the default, or an example if the default is empty.
# A change takes effect when the node restarts:
#
#     clade config check && systemctl restart clade

`

// Example returns a config.toml that explains every key and sets only the required ones.
func Example() ([]byte, error) {
	c := Config{Node: "n1", Listen: "10.0.0.1:7770", SAN: []string{"eth1"}}
	c.Cache = Cache{Total: 1 << 30, Volume: 256 << 20}
	c = c.WithDefaults()
	c.Machine, c.Disks, c.Peers, c.Plain = "server1", []string{}, []string{"10.0.0.2:7770"}, true
	c.Notify = `logger -t clade "$CLADE_EVENT: $CLADE_PROBLEM ($CLADE_DO)"`
	c.Admin = Admin{Page: "127.0.0.1:8770", HTTPS: "10.0.0.1:7772", Metrics: "10.0.0.1:7773",
		Peer: "10.0.0.1:7870", Cert: "/etc/clade/cert.pem", Key: "/etc/clade/key.pem"}
	c.NVMe = NVMe{Listen: []string{"10.0.1.11:4420"}, Advertise: []string{"192.0.2.11:4420"},
		DiscoveryPort: new(NVMeDiscoveryPort)}
	raw, err := toml.Marshal(c)
	if err != nil {
		return nil, fmt.Errorf("example of a configuration: %w", err)
	}
	raw = bytes.Replace(raw, []byte("plain = true"), []byte("plain = false"), 1) // Marshal would omit false
	out := bytes.NewBufferString(exampleHead)
	inTable := false
	for line := range strings.Lines(string(raw)) {
		key, _, isValue := strings.Cut(line, " = ")
		inTable = inTable || strings.HasPrefix(line, "[")
		required := !inTable && (key == "node" || key == "listen" || key == "san")
		if isValue && !strings.HasPrefix(line, "#") && !required {
			out.WriteByte('#')
		}
		out.WriteString(line)
	}
	return out.Bytes(), nil
}
