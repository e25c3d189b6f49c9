package config

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"uuid"

	"clade/membership"
)

// MachineVariable is the environment variable that names the machine of a node whose config.toml does not. If it is set and empty, the firmware is
// not asked, and the node counts as a machine of its own: labs and demos play several machines on one.
const MachineVariable = "CLADE_MACHINE"

// FindMachine finds out on which machine this process runs, unless the configuration names it.
func (c *Config) FindMachine() {
	name, set := os.LookupEnv(MachineVariable)
	switch {
	case c.Machine != "":
	case !set:
		c.Found = firmwareMachine("/")
	case name != "":
		c.Found = membership.Machine{Name: name, Named: true}
	}
}

// machine returns what the cluster is told.
func (c *Config) machine() membership.Machine {
	if c.Machine != "" {
		return membership.Machine{Name: c.Machine, Named: true}
	}
	return c.Found
}

// placeholders are UUIDs that makers have left in the firmware of whole series of boards, in both orders of bytes.
var placeholders = []string{
	"03000200-0400-0500-0006-000700080009", "00020003-0004-0005-0006-000700080009",
	"12345678-1234-5678-90ab-cddeefaabbcc", "78563412-3412-7856-90ab-cddeefaabbcc",
}

// firmwareMachine returns the machine as the files below root describe it; the zero value if they do not, or if only root may read them.
func firmwareMachine(root string) membership.Machine {
	read := func(path string) string {
		raw, _ := os.ReadFile(filepath.Join(root, path)) // nothing is an answer, too
		return strings.TrimSpace(string(raw))
	}
	id, err := uuid.Parse(read("sys/class/dmi/id/product_uuid"))
	if err != nil || slices.Contains(placeholders, id.String()) || !slices.ContainsFunc(id[:], func(b byte) bool { return b != id[0] }) {
		return membership.Machine{}
	}
	m := membership.Machine{Name: id.String()}
	const bootID = "proc/sys/kernel/random/boot_id"
	// Some containers get a boot id of their own mounted, by which they would pass for clones of their host.
	if boot, err := uuid.Parse(read(bootID)); err == nil && !strings.Contains(read("proc/self/mountinfo"), bootID) {
		m.Boot = boot.String()
	}
	return m
}

// Share returns the memory that a node has when so many run on its machine, and its part of that for the caches of volumes. A bound of its control
// group is its own already, and so is a cache whose size the operator has set.
func (c *Config) Share(nodes int) (memory uint64, cache ByteSize) {
	memory = min(MemoryBytes(), machineBytes()/uint64(max(nodes, 1)))
	if !c.Cache.Default {
		return memory, c.Cache.Total
	}
	return memory, min(c.Cache.Total, defaultCache(memory))
}

// Caches returns the cache of Share for each number of nodes on the machine, from 1 on.
func (c *Config) Caches() []int {
	out := make([]int, membership.MaxNodes)
	for i := range out {
		_, cache := c.Share(i + 1)
		out[i] = int(cache)
	}
	return out
}

// Lasting returns c without the defaults that change when further nodes join on its machine: what is to be stored.
func (c Config) Lasting() Config {
	if c.Cache.Default {
		c.Cache.Total = 0
	}
	return c
}
