//go:build linux

package csi

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

func TestWrongUsageIsRefusedImmediately(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	os.WriteFile(file, []byte("kept"), 0o600)
	for _, key := range []string{"CSI_ENDPOINT", "CLADE_API", "CLADE_TOKEN", "CLADE_TOKEN_FILE"} {
		t.Setenv(key, "")
	}
	const at = "--endpoint=unix:///s "
	for args, c := range map[string]struct {
		code int
		says string
	}{
		"":                             {refusal.Usage, "CSI_ENDPOINT"},
		"--endpoint=tcp://127.0.0.1:1": {refusal.Usage, "only a Unix socket"},
		"--endpoint=/" + strings.Repeat("x", 107):                     {refusal.Usage, "at most 107"},
		at + "--mode=both":                                            {refusal.Usage, "controller, node or all"},
		at + "--transport=iscsi":                                      {refusal.Usage, "aoe, nbd"},
		at + "--transport=NVMe":                                       {refusal.Usage, "--nvme-secret-file"},
		at + "--nvme-from=10.0.2.1":                                   {refusal.Usage, "IP prefix"},
		at + "--nvme-secret-file=" + file:                             {refusal.Failed, "fewer than 32"},
		at + "--nvme-nodes=127.0.0.1":                                 {refusal.Usage, "--transport nvme"},
		at + "--transport=nvme --nvme-nodes=::1,127.0.0.1:0":          {refusal.Usage, `"127.0.0.1:0": give IP`},
		at + "--driver-name=a_b":                                      {refusal.Usage, "--driver-name"},
		at + "--node-id=a@b":                                          {refusal.Usage, "--node-id"},
		at + "-i no-such-nic":                                         {refusal.Failed, "no-such-nic"},
		at + "--mode=controller --api=ftp://n1":                       {refusal.Usage, "https://host:port"},
		at + "--mode=controller --api=https://127.0.0.1:1":            {refusal.Refused, "needs a token"},
		at + "--mode=controller --dir=" + dir + "/none":               {refusal.Unreachable, "--mode node"},
		"--mode=controller --dir=" + dir + " --endpoint=unix:" + file: {refusal.Failed, "not a socket"},
	} {
		var said bytes.Buffer
		cmd := NewCommand()
		cmd.SilenceUsage, cmd.SilenceErrors = true, true
		cmd.SetErr(&said)
		if code := cli.Run(cmd, append([]string{}, strings.Fields(args)...)); code != c.code || !strings.Contains(strings.Join(strings.Fields(said.String()), " "), c.says) {
			t.Errorf("clade csi %s: exit code %d: %s", args, code, &said)
		}
	}
}
