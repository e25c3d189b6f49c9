// Package machine describes this machine: its name, its network interfaces, the installed programs,
// and the service that runs its node.
package machine

import (
	"context"
	"os"
	"os/exec"
	"regexp"
	"strings"

	"clade/cluster/refusal"
)

// DefaultDir is where a node's data is unless --dir says otherwise.
const DefaultDir = "/var/lib/clade"

// ServiceUnit is the packages' unit of systemd.
const ServiceUnit = "clade.service"

// furtherDir is the data directory of a further node of a machine, which an instance of the packages' clade@.service runs.
var furtherDir = regexp.MustCompile(`^` + DefaultDir + `-([A-Za-z0-9][A-Za-z0-9_.-]*)/?$`)

// systemdRuns is there while systemd is the machine's first process.
var systemdRuns = "/run/systemd/system"

// HasService reports whether the packages' service runs the node of a directory. For a person at a terminal init and join then start it: that is
// what they are typed for.
func HasService(ctx context.Context, dir string) bool {
	_, err := os.Stat(systemdRuns)
	return err == nil && dir == DefaultDir && exec.CommandContext(ctx, "systemctl", "cat", ServiceUnit).Run() == nil
}

// StartCommand returns what starts the node of a directory: the packages' service, if it is that one's.
func StartCommand(ctx context.Context, dir string) string {
	if HasService(ctx, dir) {
		return "systemctl enable --now clade"
	}
	if m := furtherDir.FindStringSubmatch(dir); m != nil && HasService(ctx, DefaultDir) {
		return refusal.Shell("systemctl", "enable", "--now", "clade@"+m[1])
	}
	return refusal.Command("serve", "--dir", dir)
}

// AsService has an advice start the service of the packages, if that runs the node of the default directory.
func AsService(advice string) string {
	by := refusal.Command("serve", "--dir", DefaultDir)
	if !strings.Contains(advice, by) || strings.Contains(advice, by+"-") { // or the directory of a further node
		return advice
	}
	return strings.ReplaceAll(strings.ReplaceAll(advice, "'"+by+"'", by), by, StartCommand(context.Background(), DefaultDir))
}

// EnableService starts the service, now and with the machine.
func EnableService(ctx context.Context) error {
	if out, err := exec.CommandContext(ctx, "systemctl", "enable", "--now", ServiceUnit).CombinedOutput(); err != nil {
		return refusal.Fail(refusal.Failed, "See: journalctl -u clade", "the directory is prepared, but the service does not start: %w\n%s", err, out)
	}
	return nil
}
