//go:build linux

package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// sites are two clusters of one node each, in this process.
type sites struct{ *script }

func newSites(t *testing.T) sites {
	s := sites{newScript(t)}
	for name, shelf := range map[string]string{"prod": "7", "dr": "9"} {
		s.expect(name, fmt.Sprintf("init --cluster %[1]s --shelf %[2]s --node n1 --advertise $HOST:77%[2]s0 "+
			"--disk $WORK/%[1]s.img --disk-size 1GiB", name, shelf), "is created")
	}
	s.joins = true
	for _, name := range []string{"prod", "dr"} {
		s.start(name)
		t.Cleanup(s.nodes[name].Stop)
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
			s.t.Errorf("the output lacks %q", text)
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
	s.expect("prod", "replication demote db", "is not replicated", "[exit 6]")
	s.expect("dr", "peer add nonsense", "clade peer invite", "[exit 4]")
	s.expect("dr", "peer add nonsense --slots 39-20", "range of slots", "[exit 2]")

	invitation := s.expect("prod", "peer invite", "--capacity 1TiB --slots 20-39")
	add := regexp.MustCompile(`(?m)^clade (peer add .*)`).FindStringSubmatch(invitation)[1]
	s.expect("dr", add, "prod is a peer", "1.0 TiB in slots 20-39")
	s.expect("dr", add+" --mbps 50", "50 MB/s")
	s.expect("dr", "peer set prod --mbps 0", "1.0 TiB in slots 20-39", "unlimited")
	s.expect("prod", "peer list --json", `"name": "dr"`, `"capacity_bytes": 0`)

	for _, bad := range []string{"--every 0s", "--every 9s", "--every 25h", "--alert 30s", "--hourly 1001"} {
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
	s.expect("dr", "replication sync e9.20", "on the primary", "[exit 4]")
	s.expect("dr", "replication promote e9.20", "demote", "[exit 4]")
	s.expect("dr", "replication promote e9.20 --at x", "--force", "[exit 2]")
	s.expect("dr", "replication promote e9.20 --force --at x", "no snapshot", "[exit 6]")
	s.expect("dr", "replication promote e9.20 --force --dry-run --json", `"data_age_seconds"`, `"dry_run": true`)

	s.expect("prod", "replication demote db", "run on dr: clade replication promote e9.20")
	s.expect("prod", "replication demote db", "already the replica")
	s.expect("dr", "replication promote e9.20", "No writes were lost. e7.1 on prod is now its replica.")
	s.expect("prod", "replication promote db --force", " old.", "clade replication resync e9.20")
	for _, site := range []string{"prod", "dr"} {
		s.await(site, "status", "split brain: both")
	}
	s.expect("dr", "replication resync e9.20", "kept as e9.20@diverged-")
	s.expect("prod", "replication demote db") // immediately after the resync
	s.expect("dr", "replication promote e9.20", "No writes were lost")

	s.expect("dr", "replication stop e9.20", "e7.1 on prod, keeps its data")
	s.await("prod", "status", "the other side has stopped replication")
	s.expect("prod", "peer remove dr", "loses its access")
	s.await("prod", "status", "replica e7.1 is no longer updated")
	s.expect("prod", "peer list", "There are no peers")
	s.expect("prod", "replication promote db --force", "e7.1 is primary")
	s.wait("dr", "HEALTHY")
	s.wait("prod", "HEALTHY")
}
