package ctl

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/local/datadir"
	"clade/cluster/mesh/secure"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

const secretFlag = "secret-file"

// JoinSecretFlag adds --secret-file.
func JoinSecretFlag(cmd *cobra.Command, path *string) {
	cmd.Flags().StringVar(path, secretFlag, "", "file with the cluster's join secret; - is standard input")
}

// ReadJoinSecret reads the file of --secret-file. Without the flag, the secret is zero.
func ReadJoinSecret(cmd *cobra.Command, path string) (secure.Secret, error) {
	secret, _, err := readJoinSecret(cmd, path)
	return secret, err
}

func readJoinSecret(cmd *cobra.Command, path string) (secret secure.Secret, text string, err error) {
	switch {
	case !cmd.Flags().Changed(secretFlag):
		return secret, text, nil
	case path == cli.StandardStream:
		text, err = datadir.SecretFrom(cmd.InOrStdin())
	default:
		text, err = datadir.ReadSecret(path)
	}
	if err == nil {
		secret, err = secure.ParseJoinSecret(text)
	}
	if err != nil {
		return secret, "", refusal.Fail(refusal.Usage,
			"To generate one: head -c 32 /dev/urandom | base64 > join.secret", "--secret-file: %w", err)
	}
	return secret, text, nil
}

// setJoinSecret is 'node invite --secret-file'. addr is the cluster address of a member.
func setJoinSecret(cmd *cobra.Command, env *commandEnv, path, addr string) error {
	_, text, err := readJoinSecret(cmd, path)
	if err != nil {
		return err
	}
	if err := env.node.run(cmd.Context(), api.OpSetJoinSecret, api.JoinSecretSpec{Secret: text}); err != nil {
		return err
	}
	command := refusal.Command("join", addr, "--secret-file", path)
	return env.out.print(cmd, map[string]any{"command": command}, func(w io.Writer) {
		fmt.Fprintln(w, command)
		fmt.Fprintln(cmd.ErrOrStderr(), "Run this on each new machine. It works until the secret is revoked.")
	})
}
