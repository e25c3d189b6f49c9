package lab

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"clade/integration/manual"
	"clade/integration/need"
)

// tutorialFact matches what the tutorial's output must have in common with the program's: states,
// addresses, names and layouts. Wording, times and sizes may differ.
var tutorialFact = regexp.MustCompile(
	`\b(HEALTHY|DEGRADED|healthy|degraded|identical|differ|e7\.\d+|db|monday|\d\+\d)\b`)

// tutorialPrelude defines what the script of the tutorial needs. A reader takes a moment before
// each look at the status, so the script repeats that command until it shows the expected state.
// It also connects to the web UI, as the reader's browser would.
const tutorialPrelude = `set -eo pipefail
await() {
	until shown=$(clade status || true); grep -qw "$1" <<< "$shown"; do sleep 0.2; done
	echo "$shown"
	if [[ $shown =~ http://127.0.0.1:([0-9]+) ]]; then : <> /dev/tcp/127.0.0.1/${BASH_REMATCH[1]}; fi
}
`

// readersShell returns a function that prepares scripts of an ordinary user, who has the program
// installed. A test that runs as root uses the user nobody.
func readersShell(t *testing.T) func(ctx context.Context, script string) *exec.Cmd {
	dir := need.ShortDir(t, "tut-")
	program, err := os.ReadFile(need.Clade(t)) // the checkout may be private
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, "clade"), program, 0o755))
	var user syscall.SysProcAttr
	if os.Geteuid() == 0 {
		const nobody = 65534
		user.Credential = &syscall.Credential{Uid: nobody, Gid: nobody}
		must(t, os.Chmod(dir, 0o777))
	}
	shell := func(ctx context.Context, script string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, "bash", "-c", script)
		cmd.Dir, cmd.WaitDelay, cmd.SysProcAttr = dir, bootMax, &user
		cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "TMPDIR="+dir)
		return cmd
	}
	if shell(t.Context(), "unshare -Urnm mount -t tmpfs trial /run").Run() != nil {
		need.Root(t, "where user namespaces are restricted")
		user.Credential = nil
	}
	return shell
}

// TestTutorial runs the commands of docs/start/tutorial.md in one shell, as a reader does.
func TestTutorial(t *testing.T) {
	t.Parallel()
	shell, name := readersShell(t), fmt.Sprintf("tut%d", os.Getpid())
	t.Cleanup(func() { _ = shell(context.Background(), "clade lab down --name "+name).Run() }) // after a failure

	steps := manual.Page(t, "docs/start/tutorial.md").Steps()
	if len(steps) < 10 || steps[0].Commands[0] != "make build" {
		t.Fatalf("the tutorial does not begin with the build, or has too few steps: %q", steps)
	}
	steps = steps[1:] // the program is built already
	const separator = "--- end of step ---"
	script := tutorialPrelude
	for _, s := range steps {
		for _, command := range s.Commands {
			if command == "clade status" {
				command = "await " + regexp.MustCompile(`HEALTHY|DEGRADED`).FindString(s.Output)
			}
			script += strings.ReplaceAll(command, "tutorial", name) + "\n"
		}
		script += "echo " + separator + "\n"
	}

	out, err := shell(within(t, ample), script).CombinedOutput()
	t.Logf("the tutorial prints:\n%s", out)
	must(t, err)
	for i, printed := range strings.Split(string(out), separator)[:len(steps)] {
		for _, fact := range tutorialFact.FindAllString(steps[i].Output, -1) {
			if !strings.Contains(printed, fact) {
				t.Errorf("%q prints no %q, but the tutorial shows it", steps[i].Commands, fact)
			}
		}
	}
}
