package config

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/pelletier/go-toml/v2"
)

const exampleHead = `# A node's configuration: config.toml in its data directory, /var/lib/clade unless told otherwise.
# 'clade init' and 'clade join' write one, so there is seldom a need to begin with this file.
# Keys that are commented out have the value shown; machine, peers and notify are examples, as they have none.
# A change takes effect when the node is started again:
#
#     systemctl restart clade

`

// Example returns a config.toml that explains every key and sets only the required ones.
func Example() ([]byte, error) {
	c := Config{Node: "n1", Listen: "10.0.0.1:7770", SAN: []string{"eth1"}, Cache: Cache{Total: 1 << 30}}.WithDefaults()
	c.Machine, c.Disks, c.Peers = "server1", []string{}, []string{"10.0.0.2:7770"}
	c.Notify = `logger -t clade "$CLADE_EVENT: $CLADE_PROBLEM ($CLADE_DO)"`
	raw, err := toml.Marshal(c)
	if err != nil {
		return nil, fmt.Errorf("runtime: example of a configuration: %w", err)
	}
	out := bytes.NewBufferString(exampleHead)
	for line := range strings.Lines(string(raw)) {
		key, _, isValue := strings.Cut(line, " = ")
		if isValue && !strings.HasPrefix(line, "#") && key != "node" && key != "listen" && key != "san" {
			out.WriteByte('#')
		}
		out.WriteString(line)
	}
	return out.Bytes(), nil
}
