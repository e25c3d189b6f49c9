//go:build linux

package vms

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"testing"
)

// answering returns the Perl file with a command that gives one answer to every request.
func answering(t *testing.T, version int, script string) (*Plugin, *host) {
	h := (&site{t: t, dir: t.TempDir()}).newHost("pve1")
	return h.plugin(version, "/bin/sh", "-c", "cat > /dev/null; "+script), h
}

func TestPerlFollowsTheHostsAPIVersion(t *testing.T) {
	for version, want := range map[int]int{10: 11, 11: 11, 12: 12, 13: 13, 14: 14, 15: 15, 16: 15} {
		p, _ := answering(t, version, "exit 1")
		expect(t, fmt.Sprint("the version for ", version), p.Call("api"), want)
		expect(t, "the shared types", p.Shared, "[clade]")
	}
}

func TestPerlParsesNamesWithoutAProcess(t *testing.T) {
	p, _ := answering(t, 15, "exit 1")
	for name, want := range map[string]string{
		"vm-100-disk-0":                 "[images vm-100-disk-0 100 <nil> <nil> <nil> raw]",
		"vm-100-state-a-1-b":            "[images vm-100-state-a-1-b 100 <nil> <nil> <nil> raw]",
		"base-100-disk-0":               "[images base-100-disk-0 100 <nil> <nil> 1 raw]",
		"base-100-disk-0/vm-101-disk-1": "[images vm-101-disk-1 101 base-100-disk-0 100 <nil> raw]",
	} {
		got, err := p.Try("parse_volname", name)
		check(t, err)
		expect(t, name, got, want)
	}
	for _, name := range []string{"", "vm-x-disk-0", "vm-1-a/vm-2-b", "vm-100-disk-0\n", "../vm-100-disk-0"} {
		refused(t, p, "not a disk name", "parse_volname", name)
	}
	expect(t, "a clone's snapshot", p.Path("base-1-disk-0/vm-2-disk-0", "s"), "/dev/clade/pve/vm/vm-2-disk-0@s")
	expect(t, "cloning a template", p.Call("volume_has_feature", scfg, "clone", storeID, "base-1-disk-0"), 1)
	expect(t, "cloning a disk", p.Call("volume_has_feature", scfg, "clone", storeID, "vm-1-disk-0"), nil)
}

func TestPerlReportsBadAnswers(t *testing.T) {
	for script, reason := range map[string]string{
		"echo crashed >&2; exit 2":  "no answer to alloc: crashed",
		`echo '{"error": "full"}'`:  "clade: full",
		`echo '{"result": "a; b"}'`: "lacks a name",
		`echo '{"result": null}'`:   "lacks a name",
	} {
		p, _ := answering(t, 15, script)
		refused(t, p, reason, "alloc_image", storeID, scfg, 100, "raw", nil, 1024)
	}
}

func TestPerlExportsAndImports(t *testing.T) {
	p, h := answering(t, 15, `echo '{"result": "vm-2-disk-0"}'`)
	data := make([]byte, 3<<20+4096)
	copy(data, "first")
	copy(data[3<<20:], "last")
	dir := h.root + "/dev/clade/pve/vm/"
	check(t, os.MkdirAll(dir, 0o700))
	check(t, os.WriteFile(dir+"vm-1-disk-0", data, 0o600))
	check(t, os.WriteFile(dir+"vm-2-disk-0", nil, 0o600))
	stream := h.root + "/stream"
	p.Call("volume_export", scfg, storeID, ">"+stream, "vm-1-disk-0", "raw+size")
	exported, err := os.ReadFile(stream)
	check(t, err)
	header := binary.LittleEndian.AppendUint64(nil, uint64(len(data)))
	expect(t, "the stream is the size and the data", bytes.Equal(exported, append(header, data...)), true)

	expect(t, "the ID", p.Call("volume_import", scfg, storeID, "<"+stream, "vm-2-disk-0", "raw+size"), "vm:vm-2-disk-0")
	imported, err := os.ReadFile(dir + "vm-2-disk-0")
	check(t, err)
	expect(t, "the import equals the original", bytes.Equal(imported, data), true)
	refused(t, p, "raw+size", "volume_export", scfg, storeID, ">"+stream, "vm-1-disk-0", "raw+size", nil, nil, 1)
}
