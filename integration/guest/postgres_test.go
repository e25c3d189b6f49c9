package guest

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"clade/aoe/initiator"
	"clade/cluster/poll"
	"clade/integration/lab"
)

const (
	// The driver may crash if it hears of a volume while it loads (docs/dev/initiators.md).
	postgresMount = `modprobe aoe aoe_iflist=none; printf eth0 > /sys/module/aoe/parameters/aoe_iflist
		systemctl stop postgresql; mkdir -p /srv/db`
	postgresEnv = `cd /; pg() { runuser -u postgres -- env PGDATA=/srv/db/pg PGPORT=5433 \
		PATH="$(echo /usr/lib/postgresql/*/bin):$PATH" "$@"; }; `

	// postgresLoad commits one row at a time. psql prints a row's number only after its commit.
	postgresLoad = `pg psql -qc 'CREATE TABLE commits (n int PRIMARY KEY, padding text)' || exit 1
		(seq 1000000 | sed "s/.*/INSERT INTO commits VALUES (&, repeat('x', 1000)) RETURNING n;/" |
			pg psql -qAt -v ON_ERROR_STOP=1) </dev/null >/tmp/committed 2>/tmp/errors &`
)

// PostgreSQL shares 24 disks with 95 lightly written volumes. Its volume fails over twice, and then
// the guest loses power, so that only the volume has the commits.
func TestPostgreSQLKeepsEveryCommitBesideLightVolumes(t *testing.T) {
	if !*debian {
		t.Skip("takes minutes: -guest.debian")
	}
	const lightVolumes = 95
	s := newSite(t, lab.Spec{Nodes: 3, Disks: 8, DiskBytes: 1 << 30, SizeBytes: 256 << 20,
		Hardware: lab.Hardware{ExtentBytes: 4 << 20}})
	for slot := 2; slot < 2+lightVolumes; slot++ {
		s.clade(fmt.Sprintf("volume create --slot %d --size 32MiB --extent 4MiB --layout 2+1 --no-wait", slot))
	}
	s.lab.Spec.Slots += lightVolumes // a healthy lab has exactly that many
	db := s.install("postgresql")
	db.on()
	db.sh(postgresMount + found("e7.1") + postgresEnv + `mkfs.ext4 -q /dev/etherd/e7.1 &&
		mount /dev/etherd/e7.1 /srv/db && chown postgres /srv/db &&
		pg initdb --data-checksums --wal-segsize 1 >/dev/null && pg pg_ctl start -s -t 600 -l /tmp/server.log`)
	stopLight := s.writeLightly(2, lightVolumes)
	db.sh(postgresEnv + postgresLoad)

	committed := 0
	awaitCommits := func() {
		var err error
		committed, err = strconv.Atoi(s.run(db.m, fmt.Sprintf(`until [ $(wc -l </tmp/committed) -gt %d ]; do
			[ ! -s /tmp/errors ] || { cat /tmp/errors; exit 1; }; sleep 0.2; done; wc -l </tmp/committed`,
			committed+1000)))
		must(t, err)
	}
	for _, fault := range []lab.Fault{lab.FaultKill, lab.FaultPowerLoss} {
		awaitCommits()
		owner := s.owner()
		must(t, s.lab.Do(fault, owner))
		awaitCommits()
		must(t, s.lab.Do(lab.FaultRestart, owner))
		s.healthy()
	}
	awaitCommits()
	must(t, db.m.Close())
	db.m = nil
	stopLight()

	db.on()
	db.sh(postgresMount + found("e7.1") + postgresEnv + `mount /dev/etherd/e7.1 /srv/db &&
		rm /srv/db/pg/postmaster.pid && pg pg_ctl start -s -t 600 -l /tmp/server.log`)
	query := fmt.Sprintf("pg psql -Atc 'SELECT count(*) FROM commits WHERE n <= %d'", committed)
	if kept := s.run(db.m, postgresEnv+query); kept != strconv.Itoa(committed) {
		t.Errorf("the database has %s of %d acknowledged commits", kept, committed)
	}
	t.Logf("%d commits were acknowledged", committed)
}

// writeLightly writes to some volumes twice a second each, and reads each block back.
func (s *site) writeLightly(firstSlot, count int) (stop func()) {
	host, err := s.lab.OpenHost()
	must(s.t, err)
	s.t.Cleanup(func() { must(s.t, host.Close()) })
	running, cancel := context.WithCancel(s.t.Context())
	var writers errgroup.Group
	for slot := firstSlot; slot < firstSlot+count; slot++ {
		volume, err := host.NewClient(initiator.Config{MAC: host.MAC(), Shelf: s.lab.Spec.Shelf, Slot: uint8(slot)})
		must(s.t, err)
		writers.Go(func() error {
			for n := slot; running.Err() == nil; n++ {
				if err := writeAndVerify(s.t.Context(), volume, int64(n%32)<<20, byte(n)); err != nil {
					return err
				}
				poll.Sleep(running, 500*time.Millisecond)
			}
			return nil
		})
	}
	return func() {
		cancel()
		must(s.t, writers.Wait())
	}
}

func writeAndVerify(ctx context.Context, volume *initiator.Client, offset int64, value byte) error {
	want, got := bytes.Repeat([]byte{value}, 4096), make([]byte, 4096)
	if err := volume.WriteAt(ctx, want, offset); err != nil {
		return err
	}
	if err := volume.ReadAt(ctx, got, offset); err != nil {
		return err
	}
	if !bytes.Equal(got, want) {
		_, slot := volume.Address()
		return fmt.Errorf("slot %d: the block at %d differs from what was written", slot, offset)
	}
	return nil
}
