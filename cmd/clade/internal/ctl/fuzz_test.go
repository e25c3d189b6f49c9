package ctl

import (
	"testing"

	"github.com/spf13/cobra"

	"clade/cluster/admin/service"
	"clade/cluster/local/config"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

// FuzzVolumeFlags checks that the flags of a new volume are either rejected or passed on unchanged.
func FuzzVolumeFlags(f *testing.F) {
	f.Add(1, "10GiB", "2+1", "64KiB", "1GiB", uint(3))
	f.Add(254, "4096", "1+0", "4KiB", "1.5MiB", uint(1<<32+1))
	f.Fuzz(func(t *testing.T, slot int, size, layout, unit, extent string, disk uint) {
		flags := createFlags{slot: slot, size: size, layout: layout, unit: unit, extent: extent, domain: "node", disks: []uint{disk}}
		cmd := &cobra.Command{Use: "create"}
		cmd.Flags().Int("slot", slot, "")
		cmd.Flags().String("size", size, "")
		cmd.Flag("slot").Changed, flags.name = true, "db"
		c, err := flags.spec(cmd)
		if err != nil || service.CheckVolumeSpec(c) != nil {
			return
		}
		if *c.Slot != slot || membership.CheckSlot(slot) != nil || uint64(c.Disks[0]) != uint64(disk) ||
			c.SizeBytes%4096 != 0 {
			t.Fatalf("slot %d and disk %d became %+v", slot, disk, c)
		}
		want, err := cli.ParseAligned(&cobra.Command{}, extent, config.MultipleOf(1<<20))
		if err != nil || c.ExtentBytes != want {
			t.Fatalf("extent %q became %d bytes", extent, c.ExtentBytes)
		}
	})
}
