package upgrade

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"clade/aoe/initiator"
	"clade/cluster/core/report"
	"clade/integration/lab"
	"clade/membership"
)

// clade runs a command of the new release at n1.
func (u *upgrading) clade(ctx context.Context, line string) (string, error) {
	return u.o.Lab.Run(ctx, 0, append(strings.Fields(line), "--dir", u.o.Lab.DataDir("n1")))
}

// snapshotWithPreviousRelease takes a snapshot with the previous release, and overwrites the
// volume. The new release must find both versions of the data in the old block map.
func (u *upgrading) snapshotWithPreviousRelease(ctx context.Context) error {
	if err := run("", u.before, "snapshot", "create", "e7.4", "old", "--dir", u.o.Lab.DataDir("n1")); err != nil {
		return err
	}
	data := slices.Repeat([]byte("old way "), keptBytes/8)
	u.kept.oldSum, u.kept.sum = u.kept.sum, sha256.Sum256(data)
	return u.kept.in.WriteAt(ctx, data, 0)
}

// newCommands lists commands by the feature level that they require.
var newCommands = map[int][]string{
	16: {"volume protect e7.4 on", "volume trash 1d"},
}

// checkNewFeaturesAreRefused checks that nothing unreadable to the previous release can be stored
// while a downgrade is still possible.
func (u *upgrading) checkNewFeaturesAreRefused(ctx context.Context) error {
	for level := u.level + 1; level <= membership.MaxFeatureLevel; level++ {
		for _, line := range newCommands[level] {
			if _, err := u.clade(ctx, line); err == nil || !strings.Contains(err.Error(), "clade upgrade finish") {
				u.t.Errorf("clade %s, before the upgrade is finished: %v", line, err)
			}
		}
	}
	return ctx.Err()
}

// useNewFeatures exercises new features under load, on disks and a volume that the previous release
// has created: long writes that bypass the journal, a snapshot, a clone and a disk evacuation.
func (u *upgrading) useNewFeatures(ctx context.Context) error {
	return u.o.Step(ctx, "used in the new way", "n1", func() error {
		err := lab.Await(ctx, u.o.Lab, "disks that write long writes once", func(s *lab.NodeStatus) bool {
			return !slices.ContainsFunc(s.Disks, func(d report.DiskStatus) bool { return d.WrittenMiB == nil || d.Twice != "" })
		})
		if err != nil {
			return err
		}
		if _, err := u.clade(ctx, "snapshot create e7.4 former"); err != nil {
			return err
		}
		if _, err := u.clade(ctx, "volume clone e7.4@former clone --slot 10 --access open"); err != nil {
			return err
		}
		former, data := u.kept.sum, slices.Repeat([]byte("new way "), keptBytes/8)
		u.kept.sum = sha256.Sum256(data)
		if err := errors.Join(u.kept.in.WriteAt(ctx, data, 0), u.empty(ctx), u.kept.check(ctx)); err != nil {
			return err
		}
		if err := u.snapshotHas(ctx, "old", u.kept.oldSum); err != nil {
			return err
		}
		return errors.Join(u.snapshotHas(ctx, "former", former), u.cloneHas(ctx, former))
	})
}

// cloneHas verifies the clone's checksum before and after flattening, and deletes the clone.
func (u *upgrading) cloneHas(ctx context.Context, sum [sha256.Size]byte) error {
	for _, next := range []string{"volume flatten clone", "volume delete clone --yes --force"} {
		if err := u.slotHas(ctx, 10, sum); err != nil {
			return fmt.Errorf("before clade %s: %w", next, err)
		}
		if _, err := u.clade(ctx, next); err != nil {
			return err
		}
	}
	return nil
}

// snapshotHas exports a snapshot, and verifies its checksum over the SAN.
func (u *upgrading) snapshotHas(ctx context.Context, name string, sum [sha256.Size]byte) error {
	if _, err := u.clade(ctx, "snapshot show e7.4@"+name+" --slot 9"); err != nil {
		return err
	}
	if err := u.slotHas(ctx, 9, sum); err != nil {
		return err
	}
	_, err := u.clade(ctx, "snapshot hide e7.9")
	return err
}

func (u *upgrading) slotHas(ctx context.Context, slot uint8, sum [sha256.Size]byte) error {
	host, err := u.o.Lab.OpenHost()
	if err != nil {
		return err
	}
	defer host.Close()
	c, err := host.NewClient(initiator.Config{MAC: initiator.NewMAC(), Shelf: u.o.Lab.Spec.Shelf, Slot: slot})
	if err != nil {
		return err
	}
	data := make([]byte, keptBytes)
	if err := c.ReadAt(ctx, data, 0); err != nil {
		return err
	}
	if sha256.Sum256(data) != sum {
		return fmt.Errorf("slot %d does not hold the data that the previous release wrote", slot)
	}
	return nil
}

// empty evacuates the first disk of n1.
func (u *upgrading) empty(ctx context.Context) error {
	if _, err := u.clade(ctx, "moves fast"); err != nil {
		return err
	}
	if _, err := u.clade(ctx, "disk empty 1 --yes"); err != nil {
		return fmt.Errorf("with a second disk on n1: %w", err)
	}
	return lab.Await(ctx, u.o.Lab, "an empty disk 1", func(s *lab.NodeStatus) bool { return len(s.Moves) == 0 && s.Disks[0].UsedMiB == 0 })
}
