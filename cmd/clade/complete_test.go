//go:build linux

package main

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"clade/cmd/clade/internal/cli"
)

// offers returns the words that a shell would offer for the argument of a command.
func (n *oneNode) offers(command, typed string) string {
	var out bytes.Buffer
	root := newRootCommand()
	root.SetOut(&out)
	root.SetErr(io.Discard)
	cli.Run(root, append(strings.Fields("__complete "+command+" --dir "+n.work+"/n1"), typed))
	var words []string
	for line := range strings.Lines(out.String()) {
		if !strings.HasPrefix(line, ":") {
			words = append(words, strings.Fields(line)[0])
		}
	}
	return strings.Join(words, " ")
}

func TestCompletionOffersBackupsAndTheTrash(t *testing.T) {
	n, _, _, _ := newBackupNode(t)
	for _, line := range []string{"volume trash 1h", "volume create logs --size 1MiB", "volume create old --size 1MiB",
		"volume delete old --yes", "backup create db"} {
		n.ok(nil, line)
	}
	await := func(command, typed string, fits func(string) bool) (words string) {
		n.until("completed", func() string { // a completion gives up quickly on a busy machine
			if words = n.offers(command, typed); fits(words) {
				return "completed"
			}
			return words
		})
		return words
	}
	await("volume undelete", "", func(words string) bool { return words == "old" })
	await("backup restore", "", func(words string) bool { return words == "db" })
	backup := await("backup restore", "db@", func(words string) bool { return strings.HasPrefix(words, "db@2") })
	n.ok(nil, "backup restore "+backup+" copy --dry-run")
}
