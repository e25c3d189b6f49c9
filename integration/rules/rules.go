// Package rules tests tests: the test of a rule must fail when the rule is switched off (docs/dev/mutations.md).
package rules

import (
	"os"
	"os/exec"
	"testing"
)

const env = "CLADE_MUTATION"

// Noticed runs each rule's test in separate processes, with the given flags. The test must pass
// with all rules in force, and fail without its rule.
func Noticed(t *testing.T, tests map[string]string, flags ...string) {
	t.Helper()
	passed := map[string]bool{} // many rules share a test
	for rule, test := range tests {
		t.Run(rule, func(t *testing.T) {
			if !passed[test] {
				if out, err := run("", test, flags); err != nil { // proves nothing about the rule
					t.Fatalf("%s fails with all rules in force, too:\n%s", test, out)
				}
				passed[test] = true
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
