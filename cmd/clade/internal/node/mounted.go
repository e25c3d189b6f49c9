package node

import (
	"os"

	"github.com/spf13/cobra"

	"clade/cluster/daemon"
	"clade/cluster/local/datadir"
	"clade/cluster/token"
	"clade/cmd/clade/internal/cli"
)

// rereadable reports whether a path is an ordinary file, unlike a pipe or standard input.
func rereadable(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular() && path != cli.StandardStream
}

func (f *nodeFlags) checkTokenFile(cmd *cobra.Command) error {
	path := f.script.tokenFile
	switch {
	case path == "":
		return nil
	case !f.serve || len(f.joins.peers) == 0:
		return cli.WrongUsage(cmd, "--admin-token-file needs --peers and --serve; otherwise use clade token create")
	case !rereadable(path):
		return cli.WrongUsage(cmd, "--admin-token-file: %s is missing, or is not a regular file", path)
	}
	text, err := datadir.ReadSecret(path)
	if err == nil {
		err = token.Check(text)
	}
	if err != nil {
		return cli.WrongUsage(cmd, "--admin-token-file: %w; to generate one: head -c 32 /dev/urandom | base64", err)
	}
	return nil
}

// mounted returns the files that 'join --peers --serve' passes on to serve.
func (f *scriptFlags) mounted() daemon.MountedFiles {
	files := daemon.MountedFiles{AdminToken: f.tokenFile}
	if rereadable(f.secretFile) {
		files.JoinSecret = f.secretFile
	}
	return files
}
