package lab

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"clade/integration/need"
)

// tutorialFact matches what the tutorial's output must have in common with the program's: states,
// addresses, names and layouts. Wording, times and sizes may differ.
var tutorialFact = regexp.MustCompile(
	`\b(HEALTHY|DEGRADED|healthy|degraded|identical|differ|e7\.\d+|db|monday|\d\+\d)\b`)

// tutorialPrelude defines what the script of the tutorial needs. A reader takes a moment before
// each look at the status, so the script repeats that command until it shows the expected state.
const tutorialPrelude = `set -eo pipefail
await() { until shown=$(clade status || true); grep -qw "$1" <<< "$shown"; do sleep 0.2; done; echo "$shown"; }
`

// TestTutorial runs the commands of docs/tutorial.md in one shell, as a reader does.
func TestTutorial(t *testing.T) {
	t.Parallel()
	need.Root(t, "for network namespaces")
	binary, name := need.Clade(t), fmt.Sprintf("tut%d", os.Getpid())
	t.Cleanup(func() { _ = exec.Command(binary, "lab", "down", "--name", name).Run() }) // after a failure

	steps := stepsOf(manualPage(t, "docs/tutorial.md"))
	if len(steps) < 10 || steps[0].commands[0] != "make build" {
		t.Fatalf("the tutorial does not begin with the build, or has too few steps: %q", steps)
	}
	steps = steps[1:] // the program is built already
	const separator = "--- end of step ---"
	script := tutorialPrelude
	for _, s := range steps {
		for _, command := range s.commands {
			if command == "clade status" {
				command = "await " + regexp.MustCompile(`HEALTHY|DEGRADED`).FindString(s.output)
			}
			script += strings.ReplaceAll(command, "tutorial", name) + "\n"
		}
		script += "echo " + separator + "\n"
	}

	cmd := exec.CommandContext(within(t, ample), "bash", "-c", script)
	cmd.Dir, cmd.WaitDelay = t.TempDir(), bootMax
	cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(binary)+":"+os.Getenv("PATH"), "TMPDIR="+cmd.Dir)
	out, err := cmd.CombinedOutput()
	t.Logf("the tutorial prints:\n%s", out)
	must(t, err)
	for i, printed := range strings.Split(string(out), separator)[:len(steps)] {
		for _, fact := range tutorialFact.FindAllString(steps[i].output, -1) {
			if !strings.Contains(printed, fact) {
				t.Errorf("%q prints no %q, but the tutorial shows it", steps[i].commands, fact)
			}
		}
	}
}
