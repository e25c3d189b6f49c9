//go:build linux

package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/cluster/core/report"
	"clade/integration/wait"
)

// remedy is a problem or note of clade status, and the advised command that ends it.
type remedy struct {
	cause  string // commands, separated by semicolons; see adviceRun.cause for special ones
	key    string // a pattern
	advice string // a pattern for what the status prints; what follows a bar is the operator's addition
}

// adviceStories are played in order, each on its own cluster.
var adviceStories = map[string]struct {
	build    func(*testing.T) sites
	remedies []remedy
}{
	"disks": {threeDisks, []remedy{
		{"disk set 1,2,3 --class ssd; volume create db --size 4MiB --layout 1+1 --domain disk --disks 1,2; " +
			"volume migrate db --undo; migration pause", "moves-stopped", "migration resume"},
		{"disk detach 3 -y", "disk-3", "disk attach 3"},
		{"await HEALTHY; disk set 2,3 --class hdd", "volume-1-class", "disk set|2,3 --class ssd"},
		{"await HEALTHY; disk set 2 --class hdd", "volume-1-class", "volume migrate e7.1 --class ssd"},
		{"disk evacuate 2", "empty-2", "disk evacuate 2 --undo"},
		{"disk evacuate 2", "empty-2", "disk remove 2|-y"},
		{"disk detach 3 -y; await degraded:", "disk-3", "disk attach 3"},
		{"await HEALTHY; volume create big --size 38MiB --layout 1+1 --domain disk; " +
			"disk add $WORK/d --size 64MiB --class ssd", "capacity", "disk add|$WORK/e --size 64MiB --class ssd"},
		{"volume delete big -y; site off -y", report.SiteOffKey, "site on"},
	}},
	"volumes": {threeDisks, []remedy{
		{"volume create weak --size 1MiB --layout 1+0 --disks 3; snapshot create weak a; " +
			"volume clone weak@a copy --layout 2+1 --domain disk", "clone-parity", "volume flatten e7.2"},
		{"disk detach 3 -y; disk replace 3 $WORK/d --size 64MiB --give-up weak", "volume-1",
			"volume delete e7.1|-y"},
		{"await HEALTHY; disk detach 2 -y; await degraded:", "disk-2", "disk replace 2|$WORK/e --size 64MiB"},
	}},
	"nodes": {threeNodes, []remedy{
		{"drain n2", "node-2-drain", "drain --undo n2"},
		{"volume create db --size 4MiB --layout 1+1 --disks 1,2; volume migrate db --undo; " +
			"node set n1 n2 --rack a; node set n3 --rack b", "shards-in-one-rack", "volume domain e7.1 rack"},
		{"await HEALTHY; drain --rack b", "drain-of-rack-b", "drain --undo --rack b"},
		{"join --disk $WORK/d --disk-size 64MiB", "node-4-rack", "node set n4 --rack|a"},
		{"volume domain db machine; disk evacuate 3", "volume-1-rack", "volume domain e7.1 machine"},
		{"await can be pulled out; node set n1 n2 n3 n4 --rack=; await any one node may stop; stop n3", "node-3",
			"node remove n3|-y"},
	}},
	"failing disks": {threeDisks, []remedy{
		{"volume create db --size 4MiB --layout 1+1 --domain disk --disks 1,2; stop n1; lose b; start n1; " +
			"await degraded:", "disk-2", "disk replace 2|$WORK/d --size 64MiB"},
		{"volume delete db -y; volume create old --size 4MiB --layout 1+1 --domain disk --disks 1,3; write 1; " +
			"disk detach 3 -y; await degraded:; write 1; stop n1; lose a; start n1; await is missing; disk attach 3",
			"volume-2: .* (?:not served|suspended|down)[^:]*", "volume force e7.1 --old-data|--confirm old"},
	}},
	"snapshots": {threeDisks, []remedy{
		{"disk add $WORK/d --size 256MiB; " +
			"volume create a --size 4MiB --thin --layout 1+0; volume create b --size 4MiB --thin --layout 1+0; " +
			"group create g a b; group schedule g --hourly 1; until auto- group snapshots g; group schedule g --off; " +
			"volume delete b -y", "groups-incomplete", "group delete-snapshot g@\\S+|-y"},
		{"write 1; snapshot create a one; receive all a@one; write 3; snapshot create a two; " +
			"receive half a@two --from one", "volume-3-receiving", "snapshot receive e7.5 --abort"},
	}},
	"space": {func(t *testing.T) sites { return clusterOf(t, "init --shelf 7 --sectors 16 --disk $WORK/a") }, []remedy{
		{"volume create other --slot 2 --size 32MiB; volume create db --size 1GiB --thin; write 5; " +
			"snapshot create db old; write 5", `volume-2-room-\w+`, "snapshot delete e7.1@old|-y"},
	}},
	"two nodes": {func(t *testing.T) sites {
		return clusterOf(t, "init --shelf 7 --disk $WORK/a", "join $TOKEN --disk $WORK/b")
	}, []remedy{{"await HEALTHY", "two-nodes", "join --witness"}}},
	"recovery": {threeDisks, []remedy{
		{"volume create db --size 4MiB --layout 1+0 --disks 1; state export $WORK/state --disk $WORK/a; stop n1; " +
			"copy a before; start n1; await HEALTHY; volume create new --size 4MiB --layout 1+0 --disks 2; stop n1; " +
			"copy before a; on n2; recover --disk $WORK/a --confirm lab; start n2; await lease is valid; " +
			"await detached; disk attach 2 $WORK/b", "unknown-2", "disk forget 2|-y"},
	}},
	"two sites": {func(t *testing.T) sites { return pairedSites(t, "64MiB") }, []remedy{
		{"on prod; volume create db --size 4MiB --thin; replication start db --to dr; replication sync db; " +
			"on dr; replication promote db --force", "replication-unscheduled", "replication promote e9.20 --schedule"},
		{"on prod", "replication-1", "replication resync|db"},
		{"state export $WORK/state --disk $WORK/prod.img; stop prod; lose prod; " +
			"recover --disk $WORK/prod.img --confirm prod; start prod", "peer-dr", "peer resume dr"},
		{"replication stop db", "replication-1", "volume delete e7.1|-y"},
		{"on dr", "replication-1", "replication stop e9.20"},
		{"on prod; volume create logs --size 4MiB --thin; replication start logs --to dr; replication sync logs; " +
			"on dr; peer remove prod", "replication-2", "replication promote e9.21 --force"},
	}},
}

// unfollowedAdvice lists the other commands that the status names, by the reason why no story runs
// them.
var unfollowedAdvice = map[string][]string{
	"it only shows something": {"status", "top", "df", "disk list", "snapshot list", "group snapshots",
		"migration list", "peer list", "replication status", "shelf list", "upgrade status",
		"initiator discover", "state export",
		"backup list", "backup schedule", "volume trash"},
	"it limits the harm or reveals the cause, but does not end the problem": {"node invite", "handoff",
		"migration pause", "group snapshot", "volume default-access", "initiator copy", "initiator nbd",
		"backup verify"},
	"TestRecoveryProcedures follows it in a lab":                 {"recover", "volume scrub"},
	"TestDrillOfReplacingARoom follows it in a lab":              {"node retire"},
	"TestDrillOfASalvageDuringUpkeep follows it":                 {"volume clone"},
	"the problem needs a drive that corrupts data":               {"disk dismiss"},
	"it needs a second machine with a host's NQN":                {"host add"},
	"TestNVMeKeysAreReplacedAndRevoked follows it":               {"host revoke-key"},
	"TestOperatorsSeeAndClearAReservation runs it":               {"volume clear-reservation"},
	"TestStatusWarnsOfSharingThatNobodyAskedFor follows it":      {"volume detach"},
	"TestAlertsAreSetUpAndDelivered follows it":                  {"alert set"},
	"the problem needs a token that is weeks old":                {"token create", "token revoke"},
	"it needs a kernel with NVMe/TCP":                            {"host connect"},
	"it acts only when writes wait: see TestPointsGiveWayLast":   {"snapshot schedule", "group schedule"},
	"the problem needs a third site":                             {"peer remove"},
	"TestAVolumeJoinsAReplicatedGroup follows it":                {"group remove"},
	"TestALostHistoryIsReportedUntilItIsAcknowledged follows it": {"backup acknowledge"},
	"it is an alternative to other advice":                       {"volume create", "replication set", "volume limit"},
	"it needs gigabytes to rebalance":                            {"rebalance on", "rebalance off"},
	"the problem needs hundreds of volumes, or a foreign target": {"shelf add", "shelf auto", "shelf retire",
		"volume attach"},
	"the problem needs an earlier release": {"upgrade finish", "disk detach"},
}

func TestAdviceEndsItsProblem(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for migrations")
	}
	t.Parallel()
	for name, story := range adviceStories {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &adviceRun{sites: story.build(t), node: "n1"}
			if s.nodes[s.node] != nil { // for write
				s.cause("volume default-access open")
			}
			for _, r := range story.remedies {
				s.follow(r)
			}
		})
	}
}

// adviceRun plays one story.
type adviceRun struct {
	sites
	node   string // on which commands are run
	writes byte
}

func (s *adviceRun) follow(r remedy) {
	for line := range strings.SplitSeq(r.cause, "; ") {
		s.cause(line)
	}
	pattern, addition, _ := strings.Cut(r.advice, "|")
	advice := regexp.MustCompile("(?m)^(?:" + r.key + "): .*clade (" + pattern + ")")
	found := wait.For(s.t, "the advice "+pattern, s.findings, advice.MatchString)
	s.cause(advice.FindStringSubmatch(found)[1] + " " + addition)
	problem := regexp.MustCompile("(?m)^(?:no status|" + r.key + "): ")
	wait.For(s.t, "the end of "+r.key, s.findings, func(text string) bool { return !problem.MatchString(text) })
}

// cause runs a command, or does what no command can.
func (s *adviceRun) cause(line string) {
	verb, rest, _ := strings.Cut(line, " ")
	first, others, _ := strings.Cut(rest, " ")
	switch verb {
	case "on":
		s.node = rest
	case "await":
		s.wait(s.node, rest)
	case "until":
		s.await(s.node, others, first)
	case "stop":
		s.stop(rest)
	case "start":
		s.start(rest)
	case "lose":
		s.check(os.RemoveAll(filepath.Join(s.work, rest)))
	case "copy":
		data, err := os.ReadFile(filepath.Join(s.work, first))
		s.check(err)
		s.check(os.WriteFile(filepath.Join(s.work, others), data, 0o600))
	case "write":
		sizeMiB, err := strconv.Atoi(rest)
		s.check(err)
		s.write(sizeMiB)
	case "receive":
		n := &oneNode{script: s.script}
		stream := n.ok(nil, "snapshot send "+others)
		if first == "half" {
			stream = stream[:len(stream)/2]
		}
		n.pipe(stream, "snapshot receive e7.5")
	case "join":
		invitation, _ := execute("node", "invite", "--dir", s.work+"/n1")
		s.expect("n4", "join "+strings.Fields(invitation)[2]+" --node n4 --advertise $HOST:7800 "+rest)
		s.start("n4")
	default:
		s.expect(s.node, line)
	}
}

func (s *adviceRun) check(err error) {
	if s.t.Helper(); err != nil {
		s.t.Fatal(err)
	}
}

// write overwrites the beginning of e7.1.
func (s *adviceRun) write(sizeMiB int) {
	host, err := s.cluster.NewHost(aoe.MAC{2, 1, 0, 0, 0, 1})
	s.check(err)
	defer host.Close()
	s.writes++
	data := bytes.Repeat([]byte{s.writes}, sizeMiB<<20)
	n := &oneNode{script: s.script, san: host}
	n.use(1, func(c *initiator.Client) error { return c.WriteAt(s.t.Context(), data, 0) })
}

// findings returns a line for each problem and note.
func (s *adviceRun) findings() string {
	text, _ := execute("status", "--json", "--dir", filepath.Join(s.work, s.node))
	var status report.Status
	if err := json.NewDecoder(strings.NewReader(text)).Decode(&status); err != nil || status.Name == "" {
		return "no status: " + text
	}
	var lines []string
	for _, p := range slices.Concat(status.Problems, status.Notices) {
		lines = append(lines, p.Key+": "+p.What+": "+p.Do)
	}
	return strings.Join(lines, "\n")
}

func TestEveryAdvisedCommandIsFollowedOrExcepted(t *testing.T) {
	root, known := newRootCommand(), map[string]bool{}
	nameOf := func(line string) string {
		cmd, _, _ := root.Find(regexp.MustCompile(`[a-z-]+`).FindAllString(line, 2))
		if cmd.HasSubCommands() {
			return ""
		}
		return cmd.CommandPath()
	}
	for _, story := range adviceStories {
		for _, r := range story.remedies {
			known[nameOf(r.advice)] = true
		}
	}
	for _, commands := range unfollowedAdvice {
		for _, command := range commands {
			known[nameOf(command)] = true
		}
	}
	comment := regexp.MustCompile(`// .*`)
	advised := regexp.MustCompile(`(?:clade |refusal\.Command\(")([a-z]+[", ]+[a-z-]*)`)
	for path, text := range productSources(t, "../../cluster/core/report") {
		for _, m := range advised.FindAllStringSubmatch(comment.ReplaceAllString(text, ""), -1) {
			if name := nameOf(m[1]); name != "" && !known[name] {
				t.Errorf("%s advises %s: add it to adviceStories, or to unfollowedAdvice", path, name)
			}
		}
	}
}

// adviceFor returns what the status of n1 says about a problem or note, or "" if there is none.
func (s sites) adviceFor(key string) string {
	run := adviceRun{sites: s, node: "n1"}
	return regexp.MustCompile("(?m)^(?:no status|" + regexp.QuoteMeta(key) + "): .*").FindString(run.findings())
}
