//go:build linux

package main

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/integration/wait"
)

// remedy is a problem or note of clade status, and the advised command that ends it.
type remedy struct {
	cause  string // commands, separated by semicolons; follow knows three special ones
	key    string
	advice string // as the status prints it; what follows a bar is the operator's addition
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
	}},
	"nodes": {threeNodes, []remedy{
		{"drain n2", "node-2-drain", "drain --undo n2"},
		{"volume create db --size 4MiB --layout 1+1 --disks 1,2; volume migrate db --undo; " +
			"node set n1 n2 --rack a; node set n3 --rack b", "shards-in-one-rack", "volume domain e7.1 rack"},
		{"await HEALTHY; drain --rack b", "drain-of-rack-b", "drain --undo --rack b"},
		{"join", "node-4-rack", "node set n4 --rack|a"},
		{"volume domain db machine; disk evacuate 3", "volume-1-rack", "volume domain e7.1 machine"},
		{"await can be pulled out; node set n1 n2 n3 n4 --rack=; await any one node may stop; stop n3", "node-3",
			"node remove n3|-y"},
	}},
}

// unfollowedAdvice lists the other commands that the status names, by the reason why no story runs
// them.
var unfollowedAdvice = map[string][]string{
	"it only shows something": {"status", "df", "disk list", "snapshot list", "group snapshots", "migration list",
		"peer list", "replication status", "shelf list", "upgrade status", "initiator discover", "state export",
		"backup list", "backup schedule"},
	"it limits the harm or reveals the cause, but does not end the problem": {"node invite", "handoff",
		"migration pause", "group snapshot", "volume default-access", "initiator copy", "initiator nbd"},
	"the problem needs a drive that fails or corrupts data": {"disk replace", "disk dismiss", "disk detach",
		"volume scrub"},
	"it is one step of a recovery procedure": {"recover", "disk forget", "volume force", "node retire",
		"group remove", "group delete-snapshot"},
	"the problem needs a host that fills a volume, or a transfer that breaks off": {"snapshot delete",
		"snapshot receive", "volume create"},
	"the problem needs hundreds of volumes, or a foreign target": {"shelf add", "shelf auto", "shelf retire",
		"volume attach"},
	"the problem needs a second site": {"peer resume", "peer remove", "replication set", "replication stop"},

	"the problem needs an earlier release":                                   {"upgrade finish"},
	"it needs a further machine, or gigabytes to rebalance":                  {"join", "rebalance on", "rebalance off"},
	"the problem depends on the class that is detected for the test's drive": {"disk set"},
}

func TestAdviceEndsItsProblem(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for migrations")
	}
	t.Parallel()
	for name, story := range adviceStories {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := story.build(t)
			for _, r := range story.remedies {
				r.follow(s)
			}
		})
	}
}

func (r remedy) follow(s sites) {
	for line := range strings.SplitSeq(r.cause, "; ") {
		switch verb, rest, _ := strings.Cut(line, " "); verb {
		case "await":
			s.wait("n1", rest)
		case "stop":
			s.stop(rest)
		case "join":
			invitation, _ := execute("node", "invite", "--dir", s.work+"/n1")
			s.expect("n4", "join "+strings.Fields(invitation)[2]+
				" --node n4 --advertise $HOST:7800 --disk $WORK/d --disk-size 64MiB")
			s.start("n4")
		default:
			s.expect("n1", line)
		}
	}
	advice := func() string { return s.adviceFor(r.key) }
	command, addition, _ := strings.Cut(r.advice, "|")
	s.until("clade "+command, advice)
	s.expect("n1", command+" "+addition)
	wait.For(s.t, "the end of "+r.key, advice, func(text string) bool { return text == "" })
}

// adviceFor returns what the status says about a problem or note, or "" if there is none.
func (s sites) adviceFor(key string) string {
	out, _ := execute("status", "--json", "--dir", s.work+"/n1")
	var status report.Status
	if err := json.NewDecoder(strings.NewReader(out)).Decode(&status); err != nil || status.Name == "" {
		return "no status: " + out
	}
	for _, p := range slices.Concat(status.Problems, status.Notices) {
		if p.Key == key {
			return p.What + ": " + p.Do
		}
	}
	return ""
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
