package ctl

import (
	"cmp"
	"fmt"
	"io"

	"github.com/jedib0t/go-pretty/v6/table"

	"clade/cluster/core/report"
	"clade/cmd/clade/internal/cli"
)

func isIdentified(d report.DiskStatus) bool { return d.Model+d.Serial+d.StablePath != "" }

// printDrive prints what is known about a disk's physical drive.
func printDrive(line fieldPrinter, d *report.DiskStatus) {
	for _, field := range [][2]string{{"stable path", d.StablePath}, {"model", d.Model}, {"serial", d.Serial},
		{"latency", writeLatencyText(d)}, {"SMART", smartText(d)}} {
		if field[1] != "" {
			line(field[0], "%s", field[1])
		}
	}
	if d.Stalls > 0 {
		line("stalls", "%d within 24 hours", d.Stalls)
	}
	if d.Smart != nil && d.Smart.Error != "" {
		line("SMART error", "%s", d.Smart.Error)
	}
}

// printDrives lists the physical drives of the disks.
func printDrives(w io.Writer, disks []report.DiskStatus) {
	fmt.Fprintln(w)
	tw := cli.PlainTable(w, "DISK", "MODEL", "SERIAL", "LATENCY", "SMART", "STABLE PATH")
	for i := range disks {
		d := &disks[i]
		tw.AppendRow(table.Row{d.ID, cmp.Or(d.Model, "-"), cmp.Or(d.Serial, "-"), cmp.Or(writeLatencyText(d), "-"),
			cmp.Or(smartText(d), "-"), cmp.Or(d.StablePath, "-")})
	}
	tw.Render()
}

// writeLatencyText returns a disk's write latency, or "" if it has had too few writes.
func writeLatencyText(d *report.DiskStatus) string {
	if d.WriteLatencyUs == 0 {
		return ""
	}
	return latencyText(int64(d.WriteLatencyUs) * 1000)
}

// smartText returns a drive's health, wear and defects, or "" if smartctl has not run.
func smartText(d *report.DiskStatus) string {
	if d.Smart == nil {
		return ""
	}
	text := d.Smart.Health
	if d.Smart.TooHot {
		text += ", too hot"
	}
	if d.Smart.WearPercent != nil {
		text += fmt.Sprintf(", %d%% worn", *d.Smart.WearPercent)
	}
	if len(d.Smart.Defects) > 0 {
		text += ", " + d.Smart.DefectsText()
	}
	return text
}
