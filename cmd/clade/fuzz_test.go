package main

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

// parsed returns all commands of clade, none of which does anything but reading its command line.
func parsed() *cobra.Command {
	root := newRootCommand()
	var stub func(c *cobra.Command)
	stub = func(c *cobra.Command) {
		if c.RunE != nil {
			c.RunE = func(*cobra.Command, []string) error { return nil }
		}
		for _, sub := range c.Commands() {
			stub(sub)
		}
	}
	stub(root)
	root.SetOut(io.Discard)
	root.SetErr(io.Discard)
	return root
}

// FuzzArguments reads any command line, one argument a line: wrong usage is told, nothing panics.
func FuzzArguments(f *testing.F) {
	for _, line := range []string{"status --json --watch", "volume create --slot 1 --size 10GiB --layout 2+1 --disks 1,2,3",
		"initiator copy -i eth1 disk.img e7.1 --verify",
		"lab up --nodes 3 --layout 2+1 --size 1GiB", "join 10.0.0.1:7770 --node n2 --san eth1 --disk /dev/sdb",
		"initiator mask -i eth1 e7.1 --add 02:00:00:00:00:01"} {
		f.Add(strings.ReplaceAll(line, " ", "\n"))
	}
	f.Fuzz(func(t *testing.T, text string) {
		root := parsed()
		if code := cli.Run(root, strings.Split(text, "\n")); !slices.Contains([]int{cli.OK, refusal.Failed, refusal.Usage}, code) {
			t.Fatalf("exit code %d", code)
		}
	})
}
