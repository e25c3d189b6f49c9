//go:build linux

package main

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"clade/cluster/api"
	"clade/cmd/clade/internal/cli"
	"clade/cmd/clade/internal/ctl"
	"clade/raid/blockmap/transfer"
)

// sites are two clusters of one node each, in this process.
type sites struct{ *script }

func newSites(t *testing.T) sites {
	s := sites{newScript(t)}
	for name, shelf := range map[string]string{"prod": "7", "dr": "9"} {
		s.expect(name, fmt.Sprintf("init --cluster %[1]s --shelf %[2]s --node n1 --advertise $HOST:77%[2]s0 "+
			"--disk $WORK/%[1]s.img --disk-size 512MiB", name, shelf), "is created")
	}
	s.joins = true
	for _, name := range []string{"prod", "dr"} {
		s.start(name)
		s.wait(name, "HEALTHY")
	}
	return s
}

func (s sites) do(site, command string) string {
	return s.run(strings.Fields(command + " --dir $WORK/" + site))
}

// expect runs a command, which must print all of the texts. It may fail only if one is "[exit N]".
func (s sites) expect(site, command string, texts ...string) string {
	s.t.Helper()
	out := s.do(site, command)
	s.t.Logf("%s# clade %s\n%s", site, command, out)
	if strings.Contains(out, "[exit") && !strings.Contains(strings.Join(texts, ""), "[exit") {
		s.t.Fatal("the command has failed")
	}
	for _, text := range texts {
		if !strings.Contains(out, text) {
			s.t.Fatalf("the output lacks %q", text)
		}
	}
	return out
}

func (s sites) await(site, command, text string) {
	s.t.Helper()
	s.until(text, func() string { return s.do(site, command) })
}

func TestReplicationCommands(t *testing.T) {
	t.Parallel()
	s := newSites(t)
	s.expect("prod", "volume create db --size 8MiB")
	s.expect("prod", "replication status", "No volume is replicated")
	s.expect("prod", "replication start db --to dr", "clade peer invite", "[exit 6]")
	s.expect("dr", "peer add nonsense", "clade peer invite", "[exit 4]")
	s.expect("dr", "peer add nonsense --slots 39-20", "range of slots", "[exit 2]")

	invitation := s.expect("prod", "peer invite", "--capacity 1TiB --slots 20-39")
	add := regexp.MustCompile(`(?m)^clade (peer add .*)`).FindStringSubmatch(invitation)[1]
	s.expect("dr", add, "prod is a peer", "1.0 TiB in slots 20-39")
	s.expect("dr", add+" --mbps 50", "50 MB/s (400 Mbit/s)")
	s.expect("dr", "peer set prod --capacity 1T", "1.0 TiB")
	s.expect("dr", "peer set prod --capacity 1TiB")
	s.expect("dr", "peer set prod --slots 20-300", "only the slots 0-254", "clade shelf add", "[exit 2]")
	s.expect("dr", "shelf auto on")
	s.expect("dr", "peer set prod --slots 20-300", "in slots 20-300")
	s.expect("dr", "peer set prod --slots 20-39")
	s.expect("dr", "shelf auto off")
	s.expect("dr", "peer set prod --mbps 0", "1.0 TiB in slots 20-39", "unlimited")
	s.expect("prod", "peer list --json", `"name": "dr"`, `"capacity_bytes": 0`)

	for _, bad := range []string{"--every 0s", "--every 9s"} {
		s.expect("prod", "replication start db --to dr "+bad, "[exit 2]")
	}
	s.expect("prod", "replication start db --to dr --every 1h", "e7.1 replicates to e9.20 on dr (layout 1+0)")
	s.expect("prod", "replication start db --to dr --every 1h", "already replicates")
	s.expect("prod", "replication start db --to dr", "clade replication set e7.1", "[exit 5]")
	s.expect("prod", "replication sync db", "has arrived at e9.20 on dr")
	s.expect("prod", "replication set db --alert 3h --daily 3", "alert at 3h", "24 hourly, 3 daily", "run on dr")
	s.expect("prod", "replication set db --every 2h", "does not follow")
	s.expect("dr", "replication status e9.20 --json", `"role": "replica"`, `"daily": 7`, `"peer_volume": "e7.1"`)
	s.expect("prod", "status", "HEALTHY", "primary  dr e9.20")
	s.expect("prod", "volume list", "ROLE", "primary")
	s.expect("dr", "volume show e9.20", "replica of e7.1 on prod")

	s.expect("dr", "volume attach e9.20 --everybody", "e9.20 is a replica")
	s.expect("dr", "volume delete e9.20", "no longer be protected", "[exit 4]")
	s.expect("dr", "snapshot schedule e9.20 --hourly 1", "replica", "[exit 4]")
	s.expect("dr", "replication promote e9.20", "demote", "[exit 4]")
	s.expect("dr", "replication promote e9.20 --at x", "--force", "[exit 2]")
	s.expect("dr", "replication promote e9.20 --force --at x", "no snapshot", "[exit 6]")
	s.expect("dr", "replication promote e9.20 --force --dry-run --json", `"data_age_seconds"`, `"dry_run": true`)

	s.expect("prod", "replication demote db", "run on dr: clade replication promote e9.20")
	s.expect("dr", "replication promote e9.20", "No writes were lost. e7.1 on prod is now its replica.")
	s.expect("prod", "replication promote db --force", " old.", "clade replication resync e9.20")
	for _, site := range []string{"prod", "dr"} {
		s.await(site, "status", "split brain: both")
		s.await(site, "replication status", "unknown")
	}
	s.expect("dr", "replication resync e9.20", "kept as e9.20@diverged-")
	s.expect("prod", "replication demote db") // immediately after the resync
	s.expect("dr", "replication promote e9.20", "No writes were lost")

	s.expect("dr", "replication stop e9.20", "e7.1 on prod, keeps its data")
	s.await("prod", "status", "the other side has stopped replication")
	s.expect("prod", "peer remove dr", "loses its access")
	s.await("prod", "status", "replica e7.1 (db) is no longer updated")
	s.expect("prod", "peer list", "There are no peers")
	s.expect("prod", "replication promote db --force", "e7.1 is primary")
	s.wait("dr", "HEALTHY")
	s.wait("prod", "HEALTHY")
}

// pairedSites returns sites in which prod may use a capacity on dr.
func pairedSites(t *testing.T, capacity string) sites {
	s := newSites(t)
	invitation := s.expect("prod", "peer invite --capacity "+capacity)
	s.expect("dr", regexp.MustCompile(`(?m)^clade (peer add .*)`).FindStringSubmatch(invitation)[1])
	return s
}

// both runs a command dry and then for real, and expects the same of both.
func (s sites) both(site, command string, texts ...string) {
	s.t.Helper()
	s.expect(site, command+" --dry-run", texts...)
	s.expect(site, command, texts...)
}

func TestWholeSiteCommands(t *testing.T) {
	t.Parallel()
	s := pairedSites(t, "64MiB")
	s.expect("prod", "volume create huge --size 128MiB --slot 9")
	s.expect("prod", "replication start huge --to dr", "e7.9 (huge) needs up to 128 MiB", "[exit 7]")
	for _, name := range []string{"db", "logs"} {
		s.expect("prod", "volume create "+name+" --size 4MiB")
		s.expect("prod", "replication start "+name+" --to dr --every 1h")
	}
	s.label("prod", "db", "kubernetes.claim", "data", "kubernetes.namespace", "shop",
		"kubernetes.use", "xfs ReadWriteOnce")
	s.expect("prod", "replication sync db --peer dr", "either", "[exit 2]")
	s.expect("prod", "replication sync --peer nobody", "The peers are: dr", "[exit 6]")
	s.expect("prod", "replication sync --peer dr", "db: Everything written to e7.1", "logs: Everything")
	s.expect("dr", "replication sync --peer prod", "none of the 2 volumes", "[exit 4]")
	s.expect("dr", "replication verify --peer prod", "logs: e9.21 and e7.2 on prod are identical")
	s.both("prod", "replication resync db --force", "only primary", "[exit 4]")

	s.expect("prod", "replication demote logs")
	s.both("dr", "replication promote --peer prod", "db: e9.20 FAILED", "still the primary",
		"logs: e9.21 is primary. No writes were lost", "1 of 2 volumes failed", "[exit 4]")
	s.await("dr", "volume show db", "shop")
	s.expect("dr", "replication manifests --peer prod", "has not been promoted", "[exit 6]")
	s.both("dr", "replication promote --peer prod --force", "db: e9.20 is primary, with the data",
		"logs: e9.21 is already the primary", "resync --peer dr")
	s.expect("dr", "replication manifests --peer prod", "kind: PersistentVolumeClaim", `namespace: "shop"`,
		`fsType: "xfs"`, "e9.21 (logs) is left out")
	s.label("dr", "db", "kubernetes.claim", `x", "a": "b`)
	s.expect("dr", "replication manifests db", "valid claim", "[exit 6]")

	s.expect("prod", "replication resync --peer dr", "db: e7.1 is now a replica", "logs: e7.2 is already the replica")
	s.both("dr", "replication demote --peer prod", "db: e9.20 is demoted", "logs: e9.21 is demoted")
	s.both("prod", "replication promote --peer dr", "db: e7.1 is primary. No writes",
		"logs: e7.2 is primary. No writes")
}

func TestReplicationWhenOneSideGoesAway(t *testing.T) {
	t.Parallel()
	s := pairedSites(t, "64MiB")
	for _, name := range []string{"db", "logs"} {
		s.expect("prod", "volume create "+name+" --size 4MiB")
		s.expect("prod", "replication start "+name+" --to dr --every 1h")
	}
	if out := s.expect("prod", "site off --yes"); strings.Contains(out, "may lack") {
		t.Fatal("the last transfer has failed")
	}
	s.expect("prod", "replication status", "the site is off")
	s.await("dr", "replication status", "its site is off")
	s.expect("prod", "site on")
	s.expect("dr", "site off --yes")
	s.await("prod", "replication status", "its site is off")
	s.both("prod", "replication resync db", "may be the only primary", "[exit 4]")
	s.expect("prod", "replication resync logs --force", "e7.2 is now a replica")
	out := s.expect("prod", "replication promote logs --force", "the data that it had before")
	if strings.Contains(out, "missing") {
		t.Fatal("the only primary is told that it lacks writes")
	}
	s.expect("prod", "site off --yes --sync-timeout 1s", "the replica of e7.1 (db) may lack the last writes")
	s.expect("prod", "site on")
	s.expect("dr", "site on")

	s.expect("dr", "volume delete db --yes")
	s.expect("prod", "replication start db --to dr --every 1h", "e7.1 replicates to e9.20")
	s.expect("prod", "replication sync db")
	s.expect("prod", "volume delete logs --yes")
	s.await("dr", "replication status logs", "stopped")
	s.expect("dr", "status", "clade replication promote e9.21 --force", "[exit 4]")
	s.both("dr", "replication resync logs", "[exit 4]")
	s.both("dr", "replication promote logs --force", "e9.21 is primary")
	s.wait("dr", "HEALTHY")
	s.label("dr", "logs", "kubernetes.claim", "logs", "kubernetes.namespace", "shop")
	s.await("dr", "replication manifests --peer prod", "e9.21 (logs) is no longer replicated")
	s.expect("prod", "peer remove dr")
	s.await("dr", "replication status db", "stopped")
	s.expect("dr", "peer remove prod")
	s.expect("dr", "replication manifests --peer prod", `name: "logs"`)
}

// At this bandwidth, the first transfer takes minutes.
func TestAReplicaWithoutDataCannotBePromoted(t *testing.T) {
	t.Parallel()
	s := pairedSites(t, "64MiB")
	s.expect("dr", "peer set prod --mbps 0.05")
	s.expect("prod", "volume create db --size 8MiB --thin")
	s.receiveRandom("prod", "db", 8<<20, 1)
	s.expect("prod", "replication start db --to dr")
	s.await("dr", "replication status", "no data")
	// The link is listed a moment before the new volume has stored its role.
	s.await("dr", "replication promote db --force --dry-run", "no recovery point has arrived")
	s.both("dr", "replication promote db --force", "no recovery point has arrived", "[exit 4]")
}

// receiveRandom fills a thin volume with data that cannot be compressed. Streams are numbered from
// 1, and each is an increment to the previous one.
func (s sites) receiveRandom(site, volume string, size int, number byte) {
	s.t.Helper()
	var stream bytes.Buffer
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // it never fails
	out, err := transfer.NewWriter(&stream, transfer.Header{ID: [16]byte{number}, Base: [16]byte{number - 1},
		Name: fmt.Sprint("random", number), Size: uint64(size)})
	if err == nil {
		err = errors.Join(out.Data(0, data), out.Close())
	}
	root := newRootCommand()
	root.SetIn(&stream)
	root.SetOut(s.t.Output())
	root.SetErr(s.t.Output())
	if err != nil || cli.Run(root, []string{"snapshot", "receive", volume, "--dir", filepath.Join(s.work, site)}) != 0 {
		s.t.Fatalf("the volume was not filled: %v", err)
	}
}

// label sets labels of a volume, given as keys and values.
func (s sites) label(site, volume string, pairs ...string) {
	s.t.Helper()
	labels := map[string]string{}
	for pair := range slices.Chunk(pairs, 2) {
		labels[pair[0]] = pair[1]
	}
	c, err := ctl.Connect(filepath.Join(s.work, site), nil, "")
	if err == nil {
		_, err = c.UpdateVolume(s.t.Context(), volume, api.VolumeUpdate{Labels: labels})
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

func TestAForcedPromotionShowsWhatIsUnknown(t *testing.T) {
	t.Parallel()
	s := pairedSites(t, "64MiB")
	running("prod", "volume create db --size 4MiB --thin", "replication start db --to dr", "replication sync db")(s)
	s.stop("prod")
	s.expect("dr", "replication promote db --force")
	s.await("dr", "replication status", "unknown")
	s.expect("dr", "snapshot list db", "point-")
}
