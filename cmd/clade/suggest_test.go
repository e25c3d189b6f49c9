package main

import (
	"bytes"
	"strings"
	"testing"

	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

// Users who guess a command also pass the flags that they expect it to have.
func TestAnUnknownCommandWithFlagsGetsASuggestion(t *testing.T) {
	for line, want := range map[string]string{
		"volume shrink e7.1 --size 1GiB":     "Volumes cannot shrink",
		"volume shrink --json e7.1 --size=1": "Volumes cannot shrink",
		"volume limit e7.1 --mbps fast":      "or add a unit, as in 20MiB",
		"volume limit e7.1 --iops 2x":        "write a whole number",
		"volume create db --macs 300":        "out of range",
		"volume grow e7.1 --disks a":         "numbers separated by commas",
		"volume move e7.1 --to n2":           "clade handoff VOLUME NODE",
		"move e7.1 -n n2":                    "clade handoff VOLUME NODE",
		"volume resize e7.1 --size 2GiB":     "Did you mean: clade volume grow",
		"volum create --size 2GiB":           "Did you mean: clade volume",
		"volume create --sise 2GiB":          "Did you mean: --size",
		"volume --jsn list":                  "Did you mean: --json",
	} {
		var said bytes.Buffer
		root := newRootCommand()
		root.SetOut(&said)
		root.SetErr(&said)
		if code := cli.Run(root, strings.Fields(line)); code != refusal.Usage || !strings.Contains(strings.Join(strings.Fields(said.String()), " "), want) {
			t.Errorf("clade %s: exit code %d, not %d with %q:\n%s", line, code, refusal.Usage, want, said.String())
		}
	}
}
