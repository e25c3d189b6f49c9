package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

func TestConfigCheck(t *testing.T) {
	const valid = "node = 'n1'\nlisten = '10.0.0.1:7770'\n"
	for _, c := range []struct {
		text, want string
		code       int
	}{
		{valid, "is valid", cli.OK},
		{valid + "san = ['no-such-nic']", `no interface "no-such-nic"`, cli.OK},
		{valid + "disks = ['/no/such/disk']", "warning: disks:", cli.OK},
		{valid + "scrubb = '1h'", "did you mean scrub?", refusal.Usage},
		{valid + "priority = 'low'", "priority:", refusal.Usage},
	} {
		dir := t.TempDir()
		path := filepath.Join(dir, "config.toml")
		if err := os.WriteFile(path, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, args := range [][]string{{"check", "--dir", dir}, {"check", path}} {
			var out strings.Builder
			cmd := NewConfigCommand()
			cmd.SetOut(&out)
			cmd.SetErr(&out)
			if code := cli.Run(cmd, args); code != c.code || !strings.Contains(out.String(), c.want) {
				t.Errorf("%v of %q: exit code %d, want %d and %q in\n%s", args, c.text, code, c.code, c.want, &out)
			}
		}
	}
}
