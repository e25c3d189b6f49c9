// Package config reads, checks and writes a node's config.toml. It also parses sizes, durations and
// addresses. It does not depend on a running node, so commands use it too.
//
// Start with config.go, which has the keys and their defaults, then file.go, which reads a file.
// tolerant.go reads a file with mistakes, for a node that has to start anyway.
package config

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pelletier/go-toml/v2"

	"clade/cluster/core/lease"
	"clade/cluster/local/cgroup"
	"clade/cluster/local/datadir"
	"clade/membership"
	"clade/membership/consensus"
	"clade/membership/plan"
)

// Defaults of Config.
const (
	DefaultListen     = "0.0.0.0:" + ClusterPort
	defaultDiskMiB    = 32
	maxSANInterfaces  = membership.MaxSANPaths
	minLease          = 100 * time.Millisecond
	drainBoundDefault = 10 * time.Second
	scrubDefault      = 14 * 24 * time.Hour
)

// Values of Config.Priority.
const (
	PriorityHigh      = "high"       // the node runs before other programs on the host
	PriorityAsStarted = "as-started" // the priority with which it was started
)

// Config is a node's config.toml. Zero fields get the documented defaults.
type Config struct {
	Node      string   `toml:"node" comment:"name of this node in the cluster"`
	Machine   string   `toml:"machine,omitempty" comment:"name of its machine, the same for all nodes there; default: the firmware's UUID"`
	Listen    string   `toml:"listen" comment:"cluster address (TCP) to listen on"`
	Advertise string   `toml:"advertise" comment:"cluster address that other nodes connect to; default: listen, if that names a host"`
	Peers     []string `toml:"peers,omitempty" comment:"other nodes' new addresses, if all nodes changed theirs"`
	SAN       []string `toml:"san" comment:"SAN interfaces, one per path: a name, a MAC, or an IP prefix on it"`
	Disks     []string `toml:"disks" comment:"paths of disks in addition to those of 'clade disk add'"`
	Scrub     Duration `toml:"scrub" comment:"duration of one automatic scrub of all data; never: only manual scrubs"`
	Spare     Duration `toml:"spare" comment:"delay before a lost disk is rebuilt automatically, or never"`
	Notify    string   `toml:"notify,omitempty" comment:"a shell command that runs when a problem begins and when it ends: see monitoring.md in the manual, /usr/share/doc/clade"`
	Priority  string   `toml:"priority" comment:"high: run before other programs on this host, so that a busy host does not cost the node its lease; as-started: keep the priority that it was started with"`
	Plain     bool     `toml:"plain,omitempty" comment:"do not encrypt connections to nodes that also have this setting: only for a cable between two hosts"`

	Cache  Cache  `toml:"cache"`
	Admin  Admin  `toml:"admin"`
	NVMe   NVMe   `toml:"nvme,omitempty"`
	Log    Log    `toml:"log"`
	Timing Timing `toml:"timing" comment:"if you change one of these, change it on all nodes"`

	// Notes say how the file was read where it may mean something else. A node starts with it all the same.
	Notes []string `toml:"-"`
	// Ignored are the keys that LoadTolerant has left out.
	Ignored []Ignored `toml:"-"`
	// Found is the result of FindMachine. It is not saved, as a data directory may move to another machine.
	Found membership.Machine `toml:"-"`
	// Declined are the duties whose keys the file explicitly leaves empty.
	Declined membership.Duties `toml:"-"`
}

// Cache bounds memory.
type Cache struct {
	Total  ByteSize `toml:"total,omitempty" comment:"memory for the caches of all volumes that this node serves; default: 1/32 of its share of the machine's memory, from 64MiB to 4GiB"`
	Volume ByteSize `toml:"volume,omitempty" comment:"maximum of total that one volume may use; default: all"`
	Disk   ByteSize `toml:"disk" comment:"memory for the checksum tables of each disk"`

	// Default says that Total is not the operator's, but that for a machine with one node: see Config.Share.
	Default bool `toml:"-"`
}

// Log says what is logged to standard error, and how.
type Log struct {
	Level  string `toml:"level" comment:"minimum level of logged messages: debug, info, warn or error"`
	Format string `toml:"format" comment:"format of log lines: text or json"`
}

// Timing holds the lease's and Raft's times.
type Timing struct {
	Lease         Duration `toml:"lease" comment:"duration of a lease: other nodes serve the volumes of a dead host after about this time"`
	Heartbeat     Duration `toml:"heartbeat" comment:"lease renewal interval; at most lease / 3, well below 200ms"`
	RaftTick      Duration `toml:"raft_tick" comment:"resolution of the Raft timers"`
	RaftHeartbeat Duration `toml:"raft_heartbeat" comment:"interval between the Raft leader's heartbeats"`
	Election      Duration `toml:"election" comment:"Raft election timeout; at least 3 * raft_heartbeat"`
	Drain         Duration `toml:"drain" comment:"time limit for handoffs at a stop, plus 10s with NVMe; off: none"`
}

// WithDefaults returns c with its zero fields filled in.
func (c Config) WithDefaults() Config {
	setString := func(p *string, v string) {
		if *p == "" {
			*p = v
		}
	}
	setDuration := func(p *Duration, v time.Duration) {
		if *p == 0 {
			*p = Duration(v)
		}
	}
	c.Priority, c.Log.Format = strings.ToLower(c.Priority), strings.ToLower(c.Log.Format)
	c.Listen, c.Advertise, c.Peers = WithPort(c.Listen), WithPort(c.Advertise), slices.Clone(c.Peers)
	for i, p := range c.Peers {
		c.Peers[i] = WithPort(p)
	}
	c.NVMe = c.NVMe.withPorts()
	setString(&c.Listen, DefaultListen)
	setString(&c.Priority, PriorityHigh)
	setString(&c.Log.Level, "info")
	if strings.EqualFold(c.Log.Level, "warning") {
		c.Log.Level = "warn"
	}
	setString(&c.Log.Format, "text")
	if c.Advertise == "" {
		if host, port, err := net.SplitHostPort(c.Listen); err == nil && host != "" && !net.ParseIP(host).IsUnspecified() && port != "0" {
			c.Advertise = c.Listen
		}
	}
	if c.Cache.Total == 0 {
		c.Cache.Total, c.Cache.Default = defaultCache(MemoryBytes()), true
	}
	if c.Cache.Disk == 0 {
		c.Cache.Disk = defaultDiskMiB << 20
	}
	setDuration(&c.Scrub, scrubDefault)
	setDuration(&c.Spare, plan.DefaultSpareNs)
	setDuration(&c.Timing.Lease, lease.DefaultPromiseNs)
	setDuration(&c.Timing.Heartbeat, lease.DefaultHeartbeatNs)
	setDuration(&c.Timing.RaftTick, consensus.DefaultTickNs)
	setDuration(&c.Timing.RaftHeartbeat, consensus.DefaultTickNs*consensus.DefaultHeartbeatTicks)
	setDuration(&c.Timing.Election, consensus.DefaultTickNs*consensus.DefaultElectionTicks)
	setDuration(&c.Timing.Drain, drainBoundDefault)
	return c
}

// defaultCache returns the stripe caches' default on a machine with so much memory, in whole MiB. The garbage collector may take as much
// again.
func defaultCache(memory uint64) ByteSize {
	return ByteSize(min(max(memory/32, 64<<20), 4<<30) >> 20 << 20)
}

// MemoryBytes returns how much memory this process may use: the machine's, or less if a control
// group or RLIMIT_DATA limits it.
func MemoryBytes() uint64 { return min(machineBytes(), cgroupLimit(), dataLimitBytes()) }

var cgroupLimit = sync.OnceValue(func() uint64 { return cgroup.MemoryBytes(os.DirFS("/")) })

// Error is everything that is wrong with a configuration.
type Error struct{ Err error }

func (e *Error) Error() string { return "the configuration is wrong:\n" + e.Err.Error() }
func (e *Error) Unwrap() error { return e.Err }

// Validate says what is wrong with a configuration that has its defaults, and what to do about it, in an Error.
func (c *Config) Validate() error {
	var errs []error
	c.validate(func(key, format string, args ...any) {
		errs = append(errs, fmt.Errorf("%s: %s", key, fmt.Sprintf(format, args...)))
	})
	if len(errs) > 0 {
		return &Error{errors.Join(errs...)}
	}
	return nil
}

// RenamedText explains a key node that differs from the name in the cluster.
func RenamedText(written, name string) string {
	return fmt.Sprintf("node = %.80q has no effect, because a node cannot be renamed: write %q", written, name)
}

func (c *Config) validate(bad func(key, format string, args ...any)) {
	if c.Node == "" {
		bad("node", "is empty: give this node a name that no other node of the cluster has")
	}
	if m := c.machine(); m.Valid() != nil {
		bad("machine", "%q: use up to %d letters, digits, '-', '_' and '.'", m.Name, membership.MaxNameBytes)
	}
	listens := func(key, addr, example string) {
		if _, port, err := net.SplitHostPort(addr); err != nil {
			bad(key, "%q is not host:port: write, for example, %s", addr, example)
		} else if n, err := strconv.Atoi(port); err != nil || n < 0 || n > 65535 {
			bad(key, "port %q: write a number below 65536", port)
		} else if c.NVMe.occupies(addr) {
			bad("nvme.listen", "port %s is already used by %s: choose another, such as %d", port, key, NVMePort)
		}
	}
	listens("listen", c.Listen, "10.0.0.1:7770")
	c.Admin.EachAddress(listens)
	if host, port, err := net.SplitHostPort(c.Advertise); err != nil || host == "" || net.ParseIP(host).IsUnspecified() || !isPort(port) {
		bad("advertise", "%q is not an address that other nodes can connect to: "+
			"write host:port with this node's address in the cluster network", c.Advertise)
	}
	for _, p := range c.Peers {
		if _, _, err := net.SplitHostPort(p); err != nil {
			bad("peers", "%q is not host:port: write, for example, 10.0.0.1:7770", p)
		}
	}
	if len(c.SAN) > maxSANInterfaces {
		bad("san", "%d interfaces: at most %d", len(c.SAN), maxSANInterfaces)
	}
	for i, s := range c.SAN {
		for _, o := range c.SAN[:i] {
			if s == o {
				bad("san", "%q is listed twice: one entry per path", s)
			}
		}
	}
	if c.Priority != PriorityHigh && c.Priority != PriorityAsStarted {
		bad("priority", "%q: choose %s or %s", c.Priority, PriorityHigh, PriorityAsStarted)
	}
	var level slog.Level
	if err := level.UnmarshalText([]byte(c.Log.Level)); err != nil {
		bad("log.level", "%q: choose debug, info, warn or error", c.Log.Level)
	}
	if c.Log.Format != "text" && c.Log.Format != "json" {
		bad("log.format", "%q: choose text or json", c.Log.Format)
	}
	c.NVMe.validate(bad)
	c.validateTiming(bad)
	const least = 4 << 20
	if c.Cache.Total < least {
		bad("cache.total", "%s is too small: use at least 4MiB", c.Cache.Total)
	}
	if c.Cache.Volume != 0 && c.Cache.Volume < least {
		bad("cache.volume", "%s is too small: use at least 4MiB, or remove the key", c.Cache.Volume)
	}
}

// isPort reports whether others can connect to a port: 0 is any when listening, and none for them.
func isPort(s string) bool {
	n, err := strconv.ParseUint(s, 10, 16)
	return err == nil && n != 0
}

func (c *Config) validateTiming(bad func(key, format string, args ...any)) {
	t := c.Timing
	if time.Duration(t.Lease) < minLease || int64(t.Lease) > lease.MaxPromiseNs {
		bad("timing.lease", "%s: choose between %s and %s", time.Duration(t.Lease), minLease, time.Duration(lease.MaxPromiseNs))
	}
	if t.Heartbeat <= 0 || t.Heartbeat*3 > t.Lease {
		bad("timing.heartbeat", "%s: at least three must fit in timing.lease (%s)", time.Duration(t.Heartbeat), time.Duration(t.Lease))
	}
	if t.RaftTick < Duration(time.Millisecond) || t.RaftHeartbeat < t.RaftTick || t.Election < 3*t.RaftHeartbeat {
		bad("timing", "raft_tick %s <= raft_heartbeat %s <= election %s / 3 does not hold", time.Duration(t.RaftTick),
			time.Duration(t.RaftHeartbeat), time.Duration(t.Election))
	}
}

// Save writes config.toml of a new data directory.
func Save(dir string, c Config) error {
	raw, err := toml.Marshal(c.Lasting())
	if err != nil {
		return fmt.Errorf("configuration: %w", err)
	}
	return datadir.WriteDurably(filepath.Join(dir, datadir.ConfigFile), raw)
}
