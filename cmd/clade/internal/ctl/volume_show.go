package ctl

import (
	"io"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/cluster/admin/service"
	"clade/cluster/core/report"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
	"clade/raid"
)

func volumeShowCommand(env *commandEnv) *cobra.Command {
	show := func(cmd *cobra.Command, _ []string, s *report.LocalStatus, v *report.VolumeStatus) error {
		return env.out.print(cmd, v, func(w io.Writer) { printVolume(w, s, v) })
	}
	return &cobra.Command{
		Use: "show VOLUME", Short: "Show the details of a volume, given by name, address or slot",
		Args: cli.ExactArgs(1), RunE: about(env, findVolume, show),
	}
}

func printVolume(w io.Writer, s *report.LocalStatus, v *report.VolumeStatus) {
	line := fieldsTo(w)
	line("volume", "%s", named(v))
	line("health", "%s", v.HealthText())
	if v.Suspended != "" {
		line("", "%s", v.Suspended)
	}
	printVolumeSpace(line, v)
	if v.Origin != nil {
		line("origin", "%s", originText(v.Origin))
	}
	if len(v.Clones) > 0 {
		line("clones", "%s", strings.Join(v.Clones, ", "))
	}
	for i := range s.Groups {
		if g := &s.Groups[i]; g.Name == v.Group {
			line("group", "%s, which %s%s", g.Name, service.ScheduleText(g.Schedule), rulesText(&g.Ruled))
		}
	}
	printReplication(line, v.Replication)
	printBackups(line, v.Backups, s.NowMs)
	for _, x := range v.Shown {
		line("exported", "snapshot %s as %s", x.Name, x.Address)
	}
	line("layout", "%s, unit %s", v.Layout, humanize.IBytes(uint64(v.UnitBytes)))
	if v.NextLayout != "" {
		line("", "migrating to %s: see clade migration", v.NextLayout)
	}
	if v.Crowded != nil {
		line("domain", "%s; machine %s has %d shards of an extent", v.Domain, v.Crowded.Machine, v.Crowded.Shards)
	} else if v.InRack != nil {
		line("domain", "%s; rack %s has %d shards of an extent", v.Domain, v.InRack.Rack, v.InRack.Shards)
	} else if v.Domain == membership.DomainRack {
		line("domain", "%s", v.Domain)
	}
	if class := volumeClassText(s, v); class != "" {
		line("class", "%s", class)
	}
	if len(v.OutsideClass) > 0 {
		line("", "it has shards outside its class, on %s", v.OutsideClass.Text())
	}
	if v.OwnerName == "" {
		line("owner", "none")
	} else {
		line("owner", "%s, epoch %d", v.OwnerName, v.Epoch)
	}
	if v.Protected {
		line("protected", "yes: every deletion fails")
	}
	if v.Trash != nil || v.TrashSeconds > 0 {
		line("trash", "%s", deletionText(v))
	}
	if v.Strict {
		line("strict", "yes: the disks confirm the lease before each read")
	}
	line("in sync", "%s", currentDisks(v).Text())
	if len(v.Stale) > 0 {
		line("stale", "%s, until resynced", raid.DiskSet(v.Stale).Text())
	}
	for _, r := range v.Resync {
		progress := bar(r.Done, r.Total, 30)
		if r.Scanning {
			progress = r.Text()
		}
		line("resync", "disk %d %s", r.Disk, progress)
	}
	if v.Scrub.Total > 0 {
		line("scrub", "%s", scrubText(&v.Scrub))
	}
	if s.HasSAN() {
		printServingMACs(line, v)
	}
	printVolumeAccess(line, s, v)
}

func printVolumeSpace(line fieldPrinter, v *report.VolumeStatus) {
	provisioning := "thick"
	if v.Thin {
		provisioning = "thin"
	}
	line("size", "%s (%d bytes), %s-provisioned", humanize.IBytes(v.SizeBytes), v.SizeBytes, provisioning)
	if v.Growing != "" {
		line("", "growing to %s: %s", humanize.IBytes(v.GrowsToBytes), v.Growing)
	}
	if v.IO != nil { // nodes before 0.10.0 report none of these
		line("allocated", "%s, of which %s written", humanize.IBytes(v.AllocatedBytes), humanize.IBytes(v.WrittenBytes))
	}
	line("raw", "%s, with parity", humanize.IBytes(v.DisksBytes))
	if r := v.Space; r != nil && r.Known {
		line("free", "%s, shared with other volumes", humanize.IBytes(r.AvailableBytes))
		if r.Deleting {
			line("", "the space of deleted snapshots is being freed")
		}
		if r.Shrinking != nil {
			line("", "it %s", r.Shrinking.Text())
		}
		line("snapshots", "%d; the volume %s%s", r.Snapshots, service.ScheduleText(r.Schedule), volumeRulesText(v))
		printFragmentation(line, v)
	}
}

func printServingMACs(line fieldPrinter, v *report.VolumeStatus) {
	path := 0
	for macs := range slices.Chunk(v.ServingMACs, max(1, v.MACsPerPath)) {
		line("MACs", "on SAN path %d:", path)
		for some := range slices.Chunk(cli.Texts(macs, cli.MACText), 4) {
			line("", "%s", strings.Join(some, " "))
		}
		path++
	}
	if v.MACsPerPath == 1 {
		line("", "a single MAC limits the queue depth of hosts: see 'clade volume widen --help'")
	}
}

// printVolumeAccess prints how hosts see a volume, and which of them may use it.
func printVolumeAccess(line fieldPrinter, s *report.LocalStatus, v *report.VolumeStatus) {
	line("serial", "%s", v.Serial)
	if len(v.Labels) > 0 {
		line("labels", "%s", v.Labels)
	}
	if v.Config != "" {
		line("config", "%q", v.Config)
	}
	if v.Access == report.AccessOpen && !s.HasSAN() {
		line("hosts", "none: NVMe/TCP hosts must be attached")
	} else {
		line("hosts", "%s", accessText(v))
	}
	printSubsystems(line, v)
	printReservation(line, v.Reservation)
	if v.Limit != nil {
		line("QoS limit", "%s", limitText(v.Limit))
	}
	if len(v.Reserved) > 0 {
		line("reserved", "for %v", v.Reserved)
	}
	if len(v.Mask) > 0 {
		line("mask", "%v", v.Mask)
	}
}
