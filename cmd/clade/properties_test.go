package main

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"

	"clade/cluster/api"
	"clade/cluster/core/report"
)

// properties says which derived volumes inherit each field of api.VolumeSpec and api.VolumeUpdate.
// docs/reference/volumes.md has the same table for users.
var properties = map[string]struct {
	inheritedBy string
	value       func(report.VolumeStatus) any
}{
	"Strict": {"clone group-db copy received restored replica", func(v report.VolumeStatus) any { return v.Strict }},
	"SizeBytes": {"clone group-db copy received restored replica",
		func(v report.VolumeStatus) any { return v.SizeBytes }},
	"UnitBytes": {"clone group-db restored", func(v report.VolumeStatus) any { return v.UnitBytes }},
	"Labels":    {"restored replica", func(v report.VolumeStatus) any { return v.Labels }},
	"Limit":     {"restored", func(v report.VolumeStatus) any { return v.Limit }},
	"MACs":      {"restored", func(v report.VolumeStatus) any { return v.MACsPerPath }},
	"Serial":    {"", func(v report.VolumeStatus) any { return v.Serial }},
	"Hosts":     {"", func(v report.VolumeStatus) any { return v.Attached }},
	"Thin":      {"", func(v report.VolumeStatus) any { return v.Thin }},
	"Disks":     {"", func(v report.VolumeStatus) any { return v.ChosenDisks }},

	"Protected":   {"", func(v report.VolumeStatus) any { return v.Protected }},
	"TrashPeriod": {"", func(v report.VolumeStatus) any { return v.TrashSeconds }},

	"FailureDomain": {"clone group-db restored", func(v report.VolumeStatus) any { return v.Domain }},
}

// otherFields lists the remaining fields, by the reason why properties has no row for them.
var otherFields = map[string]string{
	"it only describes a request": "FromSnapshot Receives Exclusive NoWait DryRun Force FromBytes " +
		"NotStrict PreferClass",
	"each new volume gets its own":                                "Name Slot Node ExtentBytes Access NVMe",
	"it needs several disks: see the tests of clones and classes": "Layout Class",
}

func TestEveryPropertyHasARow(t *testing.T) {
	var others []string
	for _, names := range otherFields {
		others = append(others, strings.Fields(names)...)
	}
	for _, request := range []any{api.VolumeSpec{}, api.VolumeUpdate{}} {
		for _, field := range reflect.VisibleFields(reflect.TypeOf(request)) {
			if _, ok := properties[field.Name]; !ok && !slices.Contains(others, field.Name) {
				t.Errorf("%T.%s: decide which volumes inherit it, and add it to properties", request, field.Name)
			}
		}
	}
}

// createUnusual creates a volume whose properties differ from the defaults.
var createUnusual = []string{"host add web --mac 02:01:00:00:00:01",
	"volume create db --size 4MiB --strict --unit 16KiB --label a=b --macs 3 --attach web --disks 1 --domain disk",
	"volume limit db --iops 777", "volume protect db", "volume trash 1h --volume db"}

func checkInheritance(t *testing.T, kind string, source, derived report.VolumeStatus) {
	t.Helper()
	for name, p := range properties {
		inherited := reflect.DeepEqual(p.value(source), p.value(derived))
		if inherited != slices.Contains(strings.Fields(p.inheritedBy), kind) {
			t.Errorf("%s of %s is %v, and of its source %v", name, kind, p.value(derived), p.value(source))
		}
	}
}

func TestPropertiesFollowTheirVolume(t *testing.T) {
	t.Parallel()
	n := newOneNode(t)
	for _, line := range slices.Concat(createUnusual, []string{"snapshot create db a", "volume clone db@a clone",
		"volume create copy --from db@a", "backup repository add nas $WORK/nas --key-file $WORK/key",
		"backup create db --to nas", "backup restore db restored --from nas",
		"group create vm db", "group snapshot vm b", "group clone vm@b group"}) {
		n.says(line)
	}
	n.ok(n.ok(nil, "snapshot send db@a"), "snapshot receive received")
	for _, kind := range []string{"clone", "group-db", "copy", "received", "restored"} {
		checkInheritance(t, kind, n.volume("volume show db"), n.volume("volume show "+kind))
	}
}

func TestPropertiesFollowToAReplica(t *testing.T) {
	t.Parallel()
	s := pairedSites(t, "64MiB")
	running("prod", createUnusual...)(s)
	running("prod", "replication start db --to dr", "replication sync db")(s)
	s.await("dr", "volume show db", `a="b"`)
	show := func(site string) (v report.VolumeStatus) {
		var out bytes.Buffer // s.do would mask serial numbers and MACs
		root := newRootCommand()
		root.SetOut(&out)
		root.SetArgs([]string{"volume", "show", "db", "--json", "--dir", s.work + "/" + site})
		s.check(root.Execute())
		s.check(json.Unmarshal(out.Bytes(), &v))
		return v
	}
	checkInheritance(t, "replica", show("prod"), show("dr"))
	running("prod", "volume create later --size 1MiB", "replication start later --to dr", "replication sync later",
		"volume strict later on")(s)
	s.await("dr", "volume strict later", "is strict")
}

func TestStrictCanBeChangedAndHasADefault(t *testing.T) {
	t.Parallel()
	n, image := newOneNode(t), make([]byte, 1<<20)
	expect := func(strict bool, line string) {
		t.Helper()
		if n.volume(line).Strict != strict {
			t.Errorf("clade %s: strict is %t", line, !strict)
		}
	}
	expect(false, "volume create db --size 1MiB --slot 1")
	n.change(1, image, 0, 8192, false)
	expect(true, "volume strict db on")
	expect(true, "volume strict db on")
	n.prints("volume show db", "strict")
	n.has(1, image)
	expect(false, "volume clone db fast --strict=false")
	expect(false, "volume strict db off")
	n.prints("volume default-strict on", "on:")
	expect(true, "volume create a --size 1MiB")
	expect(true, "volume create a --size 1MiB --if-not-exists")
	expect(false, "volume create b --size 1MiB --strict=false")
	expect(true, "volume clone db c")
	n.fails(nil, "volume strict db maybe", 2, "on or off")
}
