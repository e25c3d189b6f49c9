package ctl

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/client"
	"clade/cluster/local/datadir"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

func backupRepositoryCommand(env *commandEnv) *cobra.Command {
	cmd := &cobra.Command{Use: "repository", Aliases: []string{"repo"}, Args: cli.Args(cobra.NoArgs),
		Short: "Manage the buckets and directories that hold backups",
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	cmd.AddCommand(repositoryAddCommand(env), repositoryListCommand(env), repositorySetCommand(env),
		repositoryCheckCommand(env), repositoryResumeCommand(env), repositoryRemoveCommand(env))
	return cmd
}

// repositorySettings are the flags of repository add and repository set.
type repositorySettings struct {
	endpoint, region, credentials, caFile string
	proxy, addressing                     string

	lock          time.Duration
	mbps          cli.Bandwidth
	readOnly      bool
	verifyPercent float64
	confirmation
}

func (f *repositorySettings) add(cmd *cobra.Command) *cobra.Command {
	fl := cmd.Flags()
	fl.StringVar(&f.endpoint, "endpoint", "", "URL of the S3 server")
	fl.StringVar(&f.region, "region", "", "S3 region")
	fl.StringVar(&f.credentials, "credentials", "", "file with AWS_ACCESS_KEY_ID= and AWS_SECRET_ACCESS_KEY= lines")
	fl.StringVar(&f.caFile, "ca-file", "", "file with the CA certificates of the S3 server")
	fl.DurationVar(&f.lock, "lock", 0, "protect backups with S3 object lock for this long, such as 30d")
	fl.Var(&f.mbps, "mbps", "upload rate limit of each agent, in MB/s; 0 is unlimited")
	fl.BoolVar(&f.readOnly, "read-only", false, "only restore from the repository")
	fl.Float64Var(&f.verifyPercent, "verify-percent", 0,
		"share of the data that is read daily, from 0 to 100 (initially 3.3)")
	addRouteFlags(cmd, &f.proxy, &f.addressing)
	return f.confirmation.add(cmd)
}

func addRouteFlags(cmd *cobra.Command, proxy, addressing *string) {
	cmd.Flags().StringVar(proxy, "proxy", "", "URL of an HTTP proxy for the S3 server, or none")
	cmd.Flags().StringVar(addressing, "addressing", "", "S3 addressing style: auto, path or virtual (BUCKET.HOST)")
}

// change returns the flags that were given.
func (f *repositorySettings) change(cmd *cobra.Command) (u api.BackupRepositoryUpdate, _ error) {
	const day, lockDaysMax = 24 * time.Hour, 3650
	if f.lock < 0 || f.lock%day != 0 || f.lock > lockDaysMax*day {
		return u, cli.WrongUsage(cmd, "--lock takes whole days, such as 30d, and at most %dd", lockDaysMax)
	}
	if f.verifyPercent < 0 || f.verifyPercent > 100 || math.IsNaN(f.verifyPercent) {
		return u, cli.WrongUsage(cmd, "--verify-percent takes a number from 0 to 100")
	}
	u = api.BackupRepositoryUpdate{Endpoint: ifGiven(cmd, "endpoint", f.endpoint),
		Region: ifGiven(cmd, "region", f.region), LockDays: ifGiven(cmd, "lock", uint16(f.lock/day)),
		MBps: ifGiven(cmd, "mbps", float64(f.mbps)), ReadOnly: ifGiven(cmd, "read-only", f.readOnly),
		CACert: ifGiven(cmd, "ca-file", ""), VerifyPercent: ifGiven(cmd, "verify-percent", f.verifyPercent),
		Proxy: ifGiven(cmd, "proxy", f.proxy), Addressing: ifGiven(cmd, "addressing", f.addressing)}
	if f.credentials != "" {
		access, secret, err := backup.ReadCredentials(f.credentials)
		if err != nil {
			return u, err
		}
		u.AccessKey, u.SecretKey = &access, &secret
	}
	if f.caFile != "" {
		pem, err := datadir.ReadPEM(f.caFile)
		if err != nil {
			return u, fmt.Errorf("--ca-file: %w", err)
		}
		*u.CACert = string(pem)
	}
	return u, checkBandwidth(cmd, float64(f.mbps))
}

// changedConfig returns how a repository is accessed after a change.
func changedConfig(c backup.Config, u api.BackupRepositoryUpdate) backup.Config {
	c.Endpoint = *cmp.Or(u.Endpoint, &c.Endpoint)
	c.Region = *cmp.Or(u.Region, &c.Region)
	c.CA = *cmp.Or(u.CACert, &c.CA)
	c.AccessKey = *cmp.Or(u.AccessKey, &c.AccessKey)
	c.SecretKey = *cmp.Or(u.SecretKey, &c.SecretKey)
	c.ReadOnly = *cmp.Or(u.ReadOnly, &c.ReadOnly)
	c.Proxy = *cmp.Or(u.Proxy, &c.Proxy)
	c.Addressing = *cmp.Or(u.Addressing, &c.Addressing)
	if u.LockDays != nil {
		c.Lock = time.Duration(*u.LockDays) * 24 * time.Hour
	}
	return c
}

func repositoryAddCommand(env *commandEnv) *cobra.Command {
	var f repositorySettings
	var keyFile string
	cmd := f.add(&cobra.Command{
		Use: "add NAME URL", Short: "Create a repository, or add an existing one", Args: cli.ExactArgs(2),
		Long: `Create a repository, or add an existing one. URL is s3://BUCKET/DIR, or the absolute path
of a directory that every node has mounted. The bucket must exist.

If the key file does not exist, a new key is written to it. Keep a copy off site: no
backup can be restored without it. The cluster stores the key and the credentials.
If the key file exists but the repository does not, the location may be wrong. The command
then refuses, unless --create is given.

This command and all backup agents test the repository. If no agent can use it, it is not
added.`,
		Example: `  clade backup repository add nas /mnt/nas/clade --key-file nas.key
  clade backup repository add off s3://bucket/clade --key-file off.key \
      --endpoint https://s3.example.com --credentials s3.env`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if keyFile == "" {
				return cli.WrongUsage(cmd, "give --key-file: the repository's key, or a new file to write one to")
			}
			change, err := f.change(cmd)
			if err != nil {
				return err
			}
			spec := api.BackupRepositorySpec{Name: args[0], URL: args[1], Settings: change}
			return addRepository(cmd, env, spec, keyFile, &f.confirmation)
		},
	})
	cmd.Flags().StringVar(&keyFile, "key-file", "", "file with the encryption key; created if it does not exist")
	cmd.Flags().Bool("create", false, "create a new repository with an existing key")
	return env.repeat.addFlag(cmd)
}

func addRepository(cmd *cobra.Command, env *commandEnv, spec api.BackupRepositorySpec, keyFile string,
	confirm *confirmation) error {
	ctx := cmd.Context()
	if filepath.IsAbs(spec.URL) {
		spec.URL = filepath.Clean(spec.URL)
	}
	config := changedConfig(backup.Config{URL: spec.URL}, spec.Settings)
	if err := config.Check(); err != nil {
		return cli.WrongUsage(cmd, "%v", err)
	}
	if err := repeatRepositoryAdd(cmd, env, spec, keyFile); err != nil || env.repeat.found() {
		return err
	}
	config.Create, _ = cmd.Flags().GetBool("create")
	trial := spec // a refusal must leave neither a key file nor a repository behind
	trial.DryRun = true
	trial.Key = "not yet known"
	if err := env.node.do(func(c *client.Client) error {
		return errorOf(c.Backups().AddRepository(ctx, trial))
	}); err != nil {
		return err
	}
	planned := cli.Effects(fmt.Sprintf("Repository %s at %s is added, and created if it does not exist.",
		spec.Name, spec.URL))
	planned.Warnings = append(planned.Warnings, "The repository itself and the key file were not tested.")
	planned.Loss = service.LockLoss(spec.Name, 0, *cmp.Or(spec.Settings.LockDays, new(uint16)))
	if confirm.dryRun {
		return env.out.dryRun(cmd, planned)
	}
	if err := confirm.guard(cmd, planned.Loss); err != nil {
		return err
	}
	key, created, err := initRepository(cmd, config, keyFile, confirm)
	if err != nil {
		return err
	}
	spec.Key, config.Key = key, key
	r, err := env.node.repositories().register(cmd, spec, config)
	if err != nil {
		if created {
			warn(cmd, fmt.Sprintf("an empty repository remains at %s, and its key in %s", spec.URL, keyFile))
		}
		return err
	}
	return env.out.print(cmd, r, func(w io.Writer) {
		if !created {
			fmt.Fprintf(w, "added the existing repository %s at %s\nto see its backups: %s\n",
				r.Name, r.URL, refusal.Command("backup", "list", "--from", r.Name))
			return
		}
		fmt.Fprintf(w, "created repository %s at %s\n", r.Name, r.URL)
		fmt.Fprintf(w, "keep a copy of %s off site: no backup can be restored without it\n", keyFile)
		fmt.Fprintln(w, "next:", refusal.Command("backup", "schedule", "--all", "--to", r.Name, "--daily", 7))
	})
}

// initRepository opens or creates a repository. A saved key usually belongs to an existing one,
// so a missing repository may be a missing mount.
func initRepository(cmd *cobra.Command, config backup.Config, keyFile string, confirm *confirmation) (
	key string, created bool, err error) {
	answered := sync.OnceFunc(cli.SayIfSlow(cmd.ErrOrStderr(), "waiting for "+config.URL))
	defer answered()
	return backup.InitAsking(cmd.Context(), config, keyFile, func(missing error) error {
		answered()
		if confirm.yes {
			return nil
		}
		return refusal.Fail(refusal.Refused, "Check the URL and the mount. To create a new repository with that key: "+
			cli.With(cmd, "--create"), "the key file %s exists, but %v", keyFile, missing)
	})
}

func printRepositories(w io.Writer, list []api.BackupRepository) {
	if len(list) == 0 {
		fmt.Fprintln(w, "there are no repositories; to add one: clade backup repository add --help")
		return
	}
	tw := cli.PlainTable(w, "NAME", "URL", "ENDPOINT", "ACCESS", "LOCK", "RATE LIMIT", "VERIFIED DAILY")
	for _, r := range list {
		access := "read-write"
		if r.Suspended {
			access = "suspended"
		} else if r.ReadOnly {
			access = "read-only"
		}
		lock := "-"
		if r.LockDays > 0 {
			lock = cli.Plural(int(r.LockDays), "day")
		}
		tw.AppendRow([]any{r.Name, r.URL, cmp.Or(r.Endpoint, "-"), access, lock, bandwidthText(r.MBps),
			fmt.Sprintf("%.3g%%", r.VerifyPercent)})
	}
	tw.Render()
	for _, r := range list {
		if r.Proxy != "" {
			fmt.Fprintf(w, "the proxy for %s is %s\n", r.Name, r.Proxy)
		}
		if r.Error != "" {
			fmt.Fprintln(w, cli.Wrap("the last attempt to use "+r.Name+" failed "+r.Error, "  ", cli.Columns))
		}
	}
}

func repositoryListCommand(env *commandEnv) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the repositories", Args: cli.ExactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return show(cmd, env, printRepositories, func(c *client.Client) ([]api.BackupRepository, error) {
				return c.Backups().Repositories(cmd.Context())
			})
		},
	}
}

func repositorySetCommand(env *commandEnv) *cobra.Command {
	var f repositorySettings
	return f.add(&cobra.Command{
		Use: "set NAME", Short: "Change a repository's credentials or settings", Args: cli.ExactArgs(1),
		Long: `Change a repository's credentials or settings. A change to how it is accessed is tested
first, which is possible only on a node. Changes apply from the next run on.
A new key needs a new repository. A --lock above 90d is confirmed at a terminal.`,
		Example: "  clade backup repository set off --credentials new.env\n  clade backup repository set off --mbps 50",
		RunE: func(cmd *cobra.Command, args []string) error {
			change, err := f.change(cmd)
			harmless := api.BackupRepositoryUpdate{MBps: change.MBps, VerifyPercent: change.VerifyPercent}
			if f.readOnly {
				harmless.ReadOnly = change.ReadOnly
			}
			switch {
			case err != nil:
				return err
			case change == api.BackupRepositoryUpdate{}:
				return cli.WrongUsage(cmd, "give a setting to change, such as --credentials or --mbps")
			case f.dryRun:
				return previewRepository(cmd, env, args[0], change)
			case change == harmless:
				return updateRepository(cmd, env, args[0], change)
			}
			loss, err := lockLoss(cmd, env.node, args[0], change)
			if err == nil {
				err = f.guard(cmd, loss)
			}
			if err != nil {
				return err
			}
			if _, err := env.node.repositories().openChanged(cmd, args[0], change); err != nil {
				return err
			}
			if err := updateRepository(cmd, env, args[0], change); err != nil {
				return err
			}
			checks, err := env.node.repositories().awaitChecks(cmd, args[0])
			warnOfChecks(cmd, checks)
			return err
		},
	})
}

// lockLoss says what a change commits to, if it makes a repository's object lock long.
func lockLoss(cmd *cobra.Command, t *Target, name string, change api.BackupRepositoryUpdate) (string, error) {
	if change.LockDays == nil {
		return "", nil
	}
	all, err := askCurrent(cmd.Context(), t, func(c *client.Client) ([]api.BackupRepository, error) {
		return c.Backups().Repositories(cmd.Context())
	})
	for _, r := range all {
		if r.Name == name {
			return service.LockLoss(name, r.LockDays, *change.LockDays), nil
		}
	}
	return "", err
}

func previewRepository(cmd *cobra.Command, env *commandEnv, name string, change api.BackupRepositoryUpdate) error {
	err := env.node.do(func(c *client.Client) error {
		return errorOf(c.Backups().PreviewRepository(cmd.Context(), name, change))
	})
	if err != nil {
		return err
	}
	planned := cli.Effects("The settings of repository " + name + " change, from the next run on.")
	planned.Warnings = append(planned.Warnings, "The repository was not tested with these settings.")
	if planned.Loss, err = lockLoss(cmd, env.node, name, change); err != nil {
		return err
	}
	return env.out.dryRun(cmd, planned)
}

func updateRepository(cmd *cobra.Command, env *commandEnv, name string, change api.BackupRepositoryUpdate) error {
	text := func(w io.Writer, r *api.BackupRepository) { printRepositories(w, []api.BackupRepository{*r}) }
	return show(cmd, env, text, func(c *client.Client) (*api.BackupRepository, error) {
		return c.Backups().UpdateRepository(cmd.Context(), name, change)
	})
}

func repositoryResumeCommand(env *commandEnv) *cobra.Command {
	return &cobra.Command{
		Use: "resume NAME", Short: "Resume backups after clade recover", Args: cli.ExactArgs(1),
		Long: `Resume backups after clade recover, which suspends them because it may be a drill.
Each schedule starts a new series with a full backup. Earlier backups stay until pruned.`,
		Example: "  clade backup repository resume off",
		RunE: func(cmd *cobra.Command, args []string) error {
			return updateRepository(cmd, env, args[0], api.BackupRepositoryUpdate{Resume: true})
		},
	}
}

func repositoryRemoveCommand(env *commandEnv) *cobra.Command {
	var f confirmation
	return f.add(&cobra.Command{
		Use: "remove NAME", Short: "Forget a repository and its schedules, but keep its backups",
		Args: cli.ExactArgs(1), Example: "  clade backup repository remove nas",
		RunE: func(cmd *cobra.Command, args []string) error {
			remove := func(dry bool) (*api.Result, error) {
				return ask(env.node, func(c *client.Client) (*api.Result, error) {
					return c.Backups().RemoveRepository(cmd.Context(), args[0], api.ActionOptions{DryRun: dry})
				})
			}
			planned, err := remove(true)
			if err != nil {
				return err
			}
			return f.perform(cmd, env, planned, func() (outcome, error) {
				return outcome{map[string]any{"repository": args[0], "removed": true},
					"repository " + args[0] + " is removed; its backups are kept"}, errorOf(remove(false))
			})
		},
	})
}
