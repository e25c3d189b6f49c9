package config

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2"

	"clade/cluster/local/datadir"
	"clade/cluster/refusal"
	"clade/membership"
)

// Ignored is a key of config.toml that a node starts without.
type Ignored struct {
	Key string // as in "admin.cert"
	Why string
}

// LoadTolerant is Load for a node that starts: the same mistake is usually in every node's file,
// and must not stop the cluster. It leaves out the keys that are unknown or invalid, and lists them
// in Config.Ignored. It fails only if the file is not TOML, or does not say where the node listens
// for its cluster.
func LoadTolerant(dir string) (Config, error) {
	raw, err := datadir.ReadFile(filepath.Join(dir, datadir.ConfigFile), datadir.SmallFileBytes)
	if err != nil {
		return Load(dir)
	}
	c, err := parse(raw)
	if err != nil {
		var ok bool
		if c, ok = salvage(raw); !ok {
			return Load(dir) // it explains the first mistake
		}
	}
	if id, err := datadir.LoadIdentity(dir); err == nil {
		c.Node = cmp.Or(c.Node, id.Name)
	}
	c.dropInvalid()
	c.withholdDefaults()
	return c.WithDefaults(), nil
}

// salvage decodes the usable keys of a file that parse has rejected.
func salvage(raw []byte) (c Config, ok bool) {
	text, _ := datadir.Text(raw)
	if countItems(text) > itemsMax {
		return c, false
	}
	var tree map[string]any
	if toml.Unmarshal(text, &tree) != nil && toml.Unmarshal(plainQuotes(text), &tree) != nil {
		return c, false
	}
	var ignored []Ignored
	known, accepted := keyNames(), map[string]any{}
	// try adds one key to the table that it stands in.
	try := func(table map[string]any, prefix, name string, value any) {
		table[name] = value
		text, err := toml.Marshal(accepted)
		var with Config
		if err == nil {
			with, err = parse(text)
		}
		if err == nil {
			c = with
			return
		}
		delete(table, name)
		key := prefix + name
		why := fmt.Sprintf("there is no key %.80q", key)
		if slices.Contains(known, key) || isTable(key) {
			why = "the value of " + key + " cannot be read"
		}
		ignored = append(ignored, Ignored{key, why})
	}
	for _, name := range slices.Sorted(maps.Keys(tree)) {
		if keys, _ := tree[name].(map[string]any); len(keys) == 0 {
			try(accepted, "", name, tree[name])
		}
	}
	for _, name := range slices.Sorted(maps.Keys(tree)) {
		keys, _ := tree[name].(map[string]any)
		table := map[string]any{}
		for _, key := range slices.Sorted(maps.Keys(keys)) {
			accepted[name] = table
			if try(table, name+".", key, keys[key]); len(table) == 0 {
				delete(accepted, name)
			}
		}
	}
	c.Notes = nil // their line numbers are not those of the file
	for _, x := range ignored {
		if isClusterAddress(x.Key) {
			return c, false
		}
		c.ignore(x.Key, x.Why)
	}
	return c, true
}

func isClusterAddress(key string) bool {
	return strings.EqualFold(key, "listen") || strings.EqualFold(key, "advertise")
}

func keyNames() (names []string) {
	new(Config).eachKey(func(key string, _ any) { names = append(names, key) })
	return names
}

func isTable(name string) bool {
	return slices.ContainsFunc(keyNames(), func(key string) bool {
		return strings.HasPrefix(key, strings.ToLower(name)+".")
	})
}

// ignore lists a key, and resets it.
func (c *Config) ignore(key, why string) {
	c.Ignored = append(c.Ignored, Ignored{key, why})
	c.eachKey(func(name string, field any) {
		if strings.EqualFold(name, key) {
			reflect.ValueOf(field).Elem().SetZero()
		}
	})
}

// dropInvalid ignores the values that Validate would reject, except the cluster addresses, which
// flags may still correct. Of a list, it keeps the entries that hosts can use.
func (c *Config) dropInvalid() {
	note := func(key, format string, args ...any) {
		c.Ignored = append(c.Ignored, Ignored{key, key + ": " + fmt.Sprintf(format, args...)})
	}
	var san []string
	for _, spec := range c.SAN {
		if slices.Contains(san, spec) || len(san) == membership.MaxSANPaths {
			note("san", "%.80q is listed twice, or is one too many", spec)
		} else {
			san = append(san, spec)
		}
	}
	if len(san) < len(c.SAN) {
		c.SAN = san
	}
	c.NVMe = c.NVMe.withPorts().usable(note)
	c.Admin.EachAddress(func(key, addr, _ string) {
		if c.NVMe.occupies(addr) {
			c.ignore(key, key+": nvme.listen uses that port")
		}
	})
	complete := c.WithDefaults()
	complete.validate(func(key, format string, args ...any) {
		switch {
		case isClusterAddress(key) || key == "node":
		case strings.HasPrefix(key, "timing"): // its keys must fit each other
			note(key, format, args...)
			c.Timing = Timing{}
		case key == "nvme.listen": // it collides with the cluster port
			note(key, format, args...)
			c.NVMe = NVMe{}
		default:
			c.ignore(key, key+": "+fmt.Sprintf(format, args...))
		}
	})
}

// usable returns n without the listeners that validate rejects.
func (n NVMe) usable(bad func(key, format string, args ...any)) NVMe {
	out := NVMe{DiscoveryPort: n.DiscoveryPort}
	if len(n.advertised()) != len(n.Listen) {
		bad("nvme.advertise", "needs as many addresses as nvme.listen")
		return out
	}
	for i, address := range n.Listen {
		with := NVMe{Listen: append(slices.Clip(out.Listen), address)}
		if len(n.Advertise) > 0 {
			with.Advertise = append(slices.Clip(out.Advertise), n.Advertise[i])
		}
		valid := true
		with.validate(func(key, format string, args ...any) {
			valid = false
			bad(key, format, args...)
		})
		if valid {
			out.Listen, out.Advertise = with.Listen, with.Advertise
		}
	}
	return out
}

// withholdDefaults turns off the defaults that open more than the operator may have meant to.
func (c *Config) withholdDefaults() {
	if c.Listen == "" && c.MayHaveSet("listen") {
		c.Listen = c.Advertise
	}
	if c.Admin.Page == "" && c.MayHaveSet("admin.page") {
		c.Admin.Page = "none"
	}
	if c.NVMe.DiscoveryPort == nil && c.MayHaveSet("nvme.discovery_port") {
		c.NVMe.DiscoveryPort = new(0)
	}
}

// MayHaveSet reports whether an ignored key may have been meant as the given one: it is in the same
// table, or has a similar name in another table.
func (c *Config) MayHaveSet(key string) bool {
	split := func(key string) (table, name string) {
		i := strings.LastIndexByte(key, '.')
		return key[:max(i, 0)], key[i+1:]
	}
	table, name := split(key)
	return slices.ContainsFunc(c.Ignored, func(x Ignored) bool {
		otherTable, otherName := split(x.Key)
		if slices.Contains(keyNames(), x.Key) || x.Key == "timing" {
			return x.Key == key
		}
		if isTable(x.Key) { // as in [[admin]]
			return strings.EqualFold(x.Key, table)
		}
		return strings.EqualFold(otherTable, table) || Nearest(otherName, []string{name}) != "" ||
			strings.Contains(strings.ToLower(otherName), name)
	})
}

// Withheld returns an error if a key is unset, and its default must not be used: see MayHaveSet.
func (c *Config) Withheld(key, value string) error {
	if value != "" || !c.MayHaveSet(key) {
		return nil
	}
	return refusal.New("correct the lines that 'clade config check' names, then restart the node",
		"an ignored line of %s may have been meant as %s, so its default is not used", datadir.ConfigFile, key)
}
