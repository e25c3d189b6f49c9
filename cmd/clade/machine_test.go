package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"clade/cluster/local/config"
	"clade/cmd/clade/internal/cli"
	"clade/integration/wait"
)

// Each test node counts as a separate machine, regardless of the real firmware's identity.
func init() {
	if err := os.Setenv(config.MachineVariable, ""); err != nil {
		panic(err)
	}
}

// A trial cluster on one machine works, and warns of its limited redundancy. After more machines
// join, the volume's shards migrate to separate machines.
func TestFromOneMachineToThree(t *testing.T) {
	if testing.Short() {
		t.Skip("five nodes, and shards that move")
	}
	t.Parallel()
	s := newScript(t)
	s.joins = true
	does := func(line string, want ...string) string {
		t.Helper()
		out := s.run(strings.Fields(line))
		t.Logf("$ clade %s\n%s", line, out)
		for _, text := range want {
			if !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
				t.Fatalf("clade %s does not say %q", line, text)
			}
		}
		return out
	}
	const at = " --dir $WORK/n1"
	add := func(how string, n int, machine string) {
		t.Helper()
		does(fmt.Sprintf("%s --dir $WORK/n%d --node n%[2]d --machine %s --advertise $HOST:%d --disk $WORK/d%[2]d --disk-size 64MiB",
			how, n, machine, 7760+10*n), "next: clade serve")
		s.start(fmt.Sprint("n", n))
		s.wait("n1", "HEALTHY")
		s.wait(fmt.Sprint("n", n), "HEALTHY")
	}
	invited := func() string {
		t.Helper()
		var out strings.Builder
		root := newRootCommand()
		root.SetOut(&out)
		var said struct{ Token string }
		if cli.Run(root, []string{"node", "invite", "--json", "--dir", s.work + "/n1"}) != 0 || json.Unmarshal([]byte(out.String()), &said) != nil {
			t.Fatalf("no token: %s", out.String())
		}
		return "join " + said.Token
	}
	// The command reports the protection that holds at that moment, and a busy machine can make a
	// node look unreachable. The volume is then created again.
	creates := func(name string, want ...string) {
		t.Helper()
		wait.NoError(t, func() error {
			out := strings.Join(strings.Fields(does("volume create "+name+" --size 8MiB"+at, "layout 2+1")), " ")
			if !slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(out, text) }) {
				return nil
			}
			does("volume delete " + name + " --yes" + at)
			return errors.New(out)
		})
	}
	does("init --node n1 --machine a/b --advertise $HOST:7770"+at, `machine: "a/b"`, "[exit 2]")
	add("init --shelf 7", 1, "a")
	add("join $TOKEN", 2, "a")
	add("join $TOKEN", 3, "a")
	does("volume create --size 8MiB --domain machine --layout 2+1"+at, "needs disks on 3 different machines, there are 1", "[exit 4]")
	creates("first", "machine a has 3 shards", "any one of its 3 nodes may fail")
	s.wait("n1", "but not the machine")
	does("status"+at, "all 3 nodes run on one machine", "machines: a (n1, n2, n3)")
	does("volume domain e7.1 machine"+at, "there are 1", "[exit 4]")
	does("volume domain e7.1 planet"+at, "[exit 2]")

	add(invited(), 4, "b")
	does("volume create --size 8MiB --layout 2+1"+at, "needs disks on 3 different machines, there are 2", "--domain node", "[exit 4]")
	add(invited(), 5, "c")
	s.wait("n1", "stopping machine a also stops e7.1")
	does("status"+at, "the failure of one machine would stop e7.1", "clade volume domain e7.1 machine")
	does("drain a"+at, "warning: stopping machine a also stops e7.1")
	does("drain a --undo --json"+at, `"draining": false`)
	does("drain rack9"+at, `there is no node "rack9"`, "[exit 4]")
	does("volume domain e7.1 machine"+at, "now migrated apart")
	s.until("apart and settled", func() string {
		out := strings.Join(strings.Fields(s.run(strings.Fields("status"+at))), " ")
		// A busy machine may cause lease losses and disk stalls, whose notices persist.
		strained := strings.Count(out, "times in the last ten minutes") + strings.Count(out, "within 24 hours") +
			strings.Count(out, "alerts have no target")
		if strings.Contains(out, "any one machine may stop now") && strings.Count(out, "note:") == strained {
			return "apart and settled"
		}
		return out
	})
	creates("second", "any one of its 3 machines may fail")
}
