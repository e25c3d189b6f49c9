package tidy

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// rawSenders are the files of the command line that still use the routes for raw commands. The list
// only shrinks: docs/dev/decisions/0007-routes-are-not-generated.md has the reasons.
var rawSenders = strings.Fields(`client.go dryrun.go host_add.go host_revoke.go moves_begin.go site.go
	snapshot_client.go upgrade.go volume_attach.go volume_force.go volume_force_all.go volume_restored.go
	volume_rewind.go`)

var rawRequest = regexp.MustCompile(
	`\b(node|t)\.(propose|plan)\(|env\.rehearse\(|sendProposal\(|lowlevel\.Path(Request|Plan)\b`)

func TestNewCommandsSendNoRaftCommands(t *testing.T) {
	for name, text := range trackedFiles(t, "cmd/clade/internal/ctl/*.go", ":!*_test.go") {
		switch raw, listed := rawRequest.MatchString(text), slices.Contains(rawSenders, path.Base(name)); {
		case raw && !listed:
			t.Errorf("%s sends a raw command: give it an api.Op, and a handler in cluster/admin/service", name)
		case listed && !raw:
			t.Errorf("%s sends no raw command any more: remove it from rawSenders", name)
		}
	}
}
