// Package rules tests tests: the test of a rule must fail when the rule is switched off (docs/dev/mutations.md).
package rules

import (
	"os"
	"os/exec"
	"testing"
)

const env = "CLADE_MUTATION"

// Noticed runs the test of each rule twice more, each time in a process of its own: with all rules in force it must pass, and without its rule it
// must fail. flags are for the test's process.
func Noticed(t *testing.T, tests map[string]string, flags ...string) {
	t.Helper()
	for rule, test := range tests {
		t.Run(rule, func(t *testing.T) {
			if out, err := run("", test, flags); err != nil { // proves nothing about the rule
				t.Fatalf("%s fails with all rules in force, too:\n%s", test, out)
			}
			out, err := run(rule, test, flags)
			if err == nil {
				t.Fatalf("%s does not notice:\n%s", test, out)
			}
			t.Logf("%s", out) // shows with -v whether the test fails because of the rule
		})
	}
}

func run(rule, test string, flags []string) ([]byte, error) {
	c := exec.Command(os.Args[0], append([]string{"-test.run", "^" + test + "$", "-test.count", "1"}, flags...)...)
	c.Env = append(os.Environ(), env+"="+rule)
	return c.CombinedOutput()
}
