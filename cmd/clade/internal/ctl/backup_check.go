package ctl

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/backup/agent"
	"clade/cluster/client"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

// rehearse opens a repository, and tests it from this machine.
func rehearse(cmd *cobra.Command, config backup.Config) (*backup.Repository, error) {
	r, err := backup.Open(cmd.Context(), config)
	if err != nil {
		return nil, err
	}
	warnings, err := r.Rehearse(cmd.Context())
	if config.UsesEnvironmentProxy() {
		warnings = append(warnings, "this command uses the shell's proxy, but agents do not; if they need it, "+
			"give --proxy")
	}
	for _, text := range warnings {
		warn(cmd, text)
	}
	return r, err
}

// repositoryClient selects, registers and tests the cluster's backup repositories.
type repositoryClient struct{ node *Target }

func (t *Target) repositories() repositoryClient { return repositoryClient{t} }

// register adds an initialized repository to the cluster, if agents can use it.
func (rc repositoryClient) register(cmd *cobra.Command, spec api.BackupRepositorySpec, config backup.Config) (
	*api.BackupRepository, error) {
	ctx := cmd.Context()
	opened, err := rehearse(cmd, config)
	if err != nil {
		return nil, err
	}
	id, err := opened.ID(ctx)
	if err != nil && !config.ReadOnly { // a reader can do without the marker
		return nil, err
	}
	spec.Settings.ID = &id
	r, err := ask(rc.node, func(c *client.Client) (*api.BackupRepository, error) {
		return c.Backups().AddRepository(ctx, spec)
	})
	if err != nil {
		return nil, err
	}
	checks, err := rc.awaitChecks(cmd, r.Name)
	// Commands restore without agents, so a read-only repository is useful anyway.
	if failed := warnOfChecks(cmd, checks); failed == 0 || failed < len(checks) || r.ReadOnly {
		return r, err
	}
	err = rc.node.do(func(c *client.Client) error {
		return errorOf(c.Backups().RemoveRepository(ctx, r.Name, api.ActionOptions{}))
	})
	return nil, cmp.Or[error](err, refusal.Fail(refusal.Failed,
		"Check the mounts or --proxy, and repeat the command. To restore only, add --read-only.",
		"repository %s was not added, because no backup agent can use it", r.Name))
}

// awaitChecks returns the agents' checks of a repository that has just been changed.
func (rc repositoryClient) awaitChecks(cmd *cobra.Command, name string) ([]api.BackupRepositoryCheck, error) {
	const beginWait = 3 * time.Second // agents poll every second, but a node may have none
	ctx := cmd.Context()
	status, err := rc.node.Status(ctx)
	if err != nil {
		return nil, err
	}
	own, err := rc.node.backups().agents(ctx)
	if err != nil {
		return nil, err
	}
	defer cli.SayIfSlow(cmd.ErrOrStderr(), "waiting for the backup agents to test "+name)()
	expected := len(status.Nodes) - 1 + own.Connected
	for began := time.Now(); ; {
		checks, err := ask(rc.node, func(c *client.Client) ([]api.BackupRepositoryCheck, error) {
			return c.Backups().RepositoryChecks(ctx, name)
		})
		begun := len(checks) >= expected || time.Since(began) > beginWait
		running := slices.ContainsFunc(checks, func(x api.BackupRepositoryCheck) bool { return !x.Done })
		if err != nil || (begun && !running) || time.Since(began) > hungAgentWait {
			return checks, err
		}
		if err := poll.Pause(ctx, 100*time.Millisecond); err != nil {
			return nil, err
		}
	}
}

func warnOfChecks(cmd *cobra.Command, checks []api.BackupRepositoryCheck) (failed int) {
	for _, x := range checks {
		if !x.Done || x.Error != "" {
			failed++
			warn(cmd, fmt.Sprintf("the backup agent of node %s, on %s, cannot use the repository: %s",
				x.Node, x.Host, cmp.Or(x.Error, "it has not finished its test")))
		}
	}
	return failed
}

func repositoryCheckCommand(env *commandEnv) *cobra.Command {
	var adopt bool
	cmd := &cobra.Command{
		Use: "check NAME", Short: "Have all backup agents test a repository", Args: cli.ExactArgs(1),
		Long: `Have all backup agents send every kind of request that a backup needs. Exits with 1 if an
agent fails, or if none runs.

Agents use only the repository that was added, or a copy of it. --adopt accepts the one that
this node now finds at its location, and replaces a lost clade-repository object.`,
		Example: "  clade backup repository check nas",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := env.node.repositories().requestChecks(cmd.Context(), args[0], adopt); err != nil {
				return err
			}
			checks, err := env.node.repositories().awaitChecks(cmd, args[0])
			if err != nil {
				return err
			} else if len(checks) == 0 {
				return refusal.Fail(refusal.Failed, "Start one: systemctl start clade-backup-agent",
					"no backup agent has tested the repository")
			}
			failed := warnOfChecks(cmd, checks)
			err = env.out.print(cmd, checks, func(w io.Writer) {
				fmt.Fprintf(w, "%d of %s can use %s\n", len(checks)-failed, cli.Plural(len(checks), "agent"), args[0])
			})
			if err != nil || failed == 0 {
				return err
			}
			return refusal.Fail(refusal.Failed, "", "the test has failed on %s", cli.Plural(failed, "agent"))
		},
	}
	cmd.Flags().BoolVar(&adopt, "adopt", false, "accept the repository that is now at the location")
	return cmd
}

// requestChecks gives the repository a new version, which every agent then checks.
func (rc repositoryClient) requestChecks(ctx context.Context, name string, adopt bool) error {
	if _, err := rc.node.current(ctx); err != nil {
		return err
	}
	var change api.BackupRepositoryUpdate
	if adopt {
		config, err := ask(rc.node, func(c *client.Client) (backup.Config, error) { return agent.Config(ctx, c, name) })
		if err != nil {
			return err
		}
		id, err := backup.Adopt(ctx, config)
		if err != nil {
			return err
		}
		change.ID = &id
	}
	return rc.node.do(func(c *client.Client) error { return errorOf(c.Backups().UpdateRepository(ctx, name, change)) })
}

// choose returns the repository that a flag names, or else the cluster's only one.
func (rc repositoryClient) choose(cmd *cobra.Command, flag string) (string, error) {
	if name := cmd.Flag(flag).Value.String(); name != "" {
		return name, nil
	}
	list, err := askCurrent(cmd.Context(), rc.node, func(c *client.Client) ([]api.BackupRepository, error) {
		return c.Backups().Repositories(cmd.Context())
	})
	if err != nil {
		return "", err
	}
	if len(list) != 1 {
		return "", cli.WrongUsage(cmd, "give --%s: the cluster has %d repositories, see clade backup repository list",
			flag, len(list))
	}
	return list[0].Name, nil
}

// openChanged opens one of the cluster's repositories as it would be after a change, and tests that
// it can still be written.
func (rc repositoryClient) openChanged(cmd *cobra.Command, name string, change api.BackupRepositoryUpdate) (
	*backup.Repository, error) {
	ctx := cmd.Context()
	config, err := askCurrent(ctx, rc.node, func(c *client.Client) (backup.Config, error) {
		return agent.Config(ctx, c, name)
	})
	if err != nil {
		return nil, err
	}
	defer cli.SayIfSlow(cmd.ErrOrStderr(), "waiting for "+config.URL)()
	changed := changedConfig(config, change)
	if changed == config {
		return backup.Open(ctx, config)
	}
	return rehearse(cmd, changed)
}
