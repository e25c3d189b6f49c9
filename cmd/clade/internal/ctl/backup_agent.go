package ctl

import (
	"log/slog"
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/backup/agent"
	"clade/cmd/clade/internal/cli"
)

func backupAgentCommand(t *Target) *cobra.Command {
	var a agent.Agent
	cmd := &cobra.Command{
		Use: "agent", Short: "Run the cluster's backups", Args: cli.ExactArgs(0),
		Long: `Run the cluster's backups, their daily verification, and the restores of the web UI, until
stopped. The package runs an agent on every node, as clade-backup-agent.service. If an
agent or its node fails, another one continues its work.

Nodes give out keys only through their unix socket. On another machine, use --api with an
admin token, and --secrets with the files NAME.key and NAME.credentials of each repository.`,
		Example: "  clade backup agent\n  clade backup agent --api https://10.0.0.1:7772 --secrets /etc/clade",
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if t.addr != "" && !strings.HasPrefix(t.addr, "unix:") && a.SecretsDir == "" {
				return cli.WrongUsage(cmd, "a remote agent needs --secrets")
			}
			if a.Client, err = t.client(); err != nil {
				return err
			}
			ctx, stop := cli.Interruptible(cmd.Context())
			defer stop()
			a.Log = slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil))
			a.Log.Info("the backup agent has started", "node", a.Client.Address())
			a.Run(ctx)
			return nil
		},
	}
	cmd.Flags().StringVar(&a.SecretsDir, "secrets", "", "directory with the keys and credentials, for a remote agent")
	return cmd
}
