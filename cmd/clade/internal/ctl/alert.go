package ctl

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/local/datadir"
	"clade/cluster/refusal"
	"clade/cluster/timetext"
	"clade/cmd/clade/internal/cli"
)

// NewAlertCommand returns 'clade alert'.
func NewAlertCommand() *cobra.Command {
	env := newCommandEnv()
	return env.group(&cobra.Command{
		Use: "alert", Aliases: []string{"alerts"},
		Short: "Set up, show and test alerts by webhook and mail",
		Long: `Set up, show and test alerts by webhook and mail.

The cluster sends a message when a failure begins, gets worse or improves, daily while
it lasts, and when it ends. Any node retries a failed delivery.`,
		Example: "  clade alert set --webhook https://ntfy.example.org/storage\n  clade alert test",
	}, alertSetCommand(env), alertShowCommand(env), alertTestCommand(env), alertMuteCommand(env))
}

func alertSetCommand(env *commandEnv) *cobra.Command {
	var change api.AlertsUpdate
	var passwordFile, caFile *string
	flags := []struct {
		name  string
		value **string
		usage string
	}{
		{"webhook", &change.Webhook, "`URL` of an ntfy topic, or of a Slack-compatible receiver"},
		{"heartbeat", &change.Heartbeat, "`URL` to call every 30 s while the cluster serves"},
		{"mail-to", &change.MailTo, "mail `addresses` of the recipients, separated by commas"},
		{"mail-from", &change.MailFrom, "`address` of the sender (default: the SMTP user, or else a recipient)"},
		{"smtp", &change.SMTP, "the mail server, as `host:port` (default port: 587)"},
		{"smtp-tls", &change.SMTPTLS, "`mode` of encryption: starttls, tls or none (default: tls on port 465, " +
			"otherwise starttls)"},
		{"smtp-user", &change.SMTPUser, "user `name` for the mail server"},
		{"smtp-password-file", &passwordFile, "`file` with that user's password, - for standard input"},
		{"smtp-ca-file", &caFile, "`file` with the CA certificate of the mail server (default: the system's CAs)"},
	}
	cmd := &cobra.Command{
		Use: "set", Short: "Set where the cluster's alerts go", Args: cli.Args(cobra.NoArgs),
		Long: `Set where the cluster's alerts go. The change applies to all nodes immediately.

Settings that you leave out stay as they are. To remove a target, give --webhook,
--mail-to or --heartbeat the value "off". URLs and the password are never shown again.`,
		Example: `  clade alert set --webhook https://ntfy.example.org/storage
  clade alert set --mail-to ops@example.org --smtp mail.example.org:587 \
      --smtp-user clade@example.org --smtp-password-file password.txt
  clade alert set --heartbeat https://monitor.example.org/ping/storage`,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			for _, f := range flags {
				*f.value = nil
				if cmd.Flags().Changed(f.name) {
					*f.value = new(cmd.Flags().Lookup(f.name).Value.String())
				}
			}
			for _, target := range []*string{change.Webhook, change.Heartbeat, change.MailTo} {
				if target != nil && *target == "" { // as from a variable that is not set
					return cli.WrongUsage(cmd, `a target is empty; to remove it, write "off"`)
				}
				if target != nil && *target == "off" {
					*target = ""
				}
			}
			if err := readMailFiles(cmd, &change, passwordFile, caFile); err != nil {
				return err
			}
			if change == (api.AlertsUpdate{}) {
				return cli.WrongUsage(cmd, "name a target: --webhook, --mail-to or --heartbeat")
			}
			now, err := ask(env.node, func(c *client.Client) (*api.Alerts, error) {
				return c.Alerts().Update(cmd.Context(), change)
			})
			if err != nil {
				return err
			}
			return env.out.print(cmd, now, func(w io.Writer) {
				printAlerts(w, now)
				if len(now.Targets) > 0 {
					fmt.Fprintln(w, "next: clade alert test")
				}
			})
		},
	}
	for _, f := range flags {
		cmd.Flags().String(f.name, "", f.usage)
	}
	return cmd
}

// readMailFiles adds the contents of the files that were named.
func readMailFiles(cmd *cobra.Command, change *api.AlertsUpdate, passwordFile, caFile *string) error {
	if passwordFile != nil {
		read := func() (string, error) { return datadir.ReadSecret(*passwordFile) }
		if *passwordFile == cli.StandardStream {
			read = func() (string, error) { return datadir.SecretFrom(cmd.InOrStdin()) }
		}
		password, err := read()
		if err != nil {
			return cli.WrongUsage(cmd, "--smtp-password-file: %w", err)
		}
		change.SMTPPassword = &password
	}
	if caFile == nil {
		return nil
	}
	change.SMTPCACert = new("")
	if *caFile != "" {
		pem, err := datadir.ReadPEM(*caFile)
		if err != nil {
			return cli.WrongUsage(cmd, "--smtp-ca-file: %w", err)
		}
		if len(pem) == 0 {
			return cli.WrongUsage(cmd, "--smtp-ca-file: %s contains no certificate", *caFile)
		}
		change.SMTPCACert = new(string(pem))
	}
	return nil
}

func alertShowCommand(env *commandEnv) *cobra.Command {
	return &cobra.Command{
		Use: "show", Short: "Show the alert targets, their deliveries, and the open alerts",
		Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			now, err := ask(env.node, func(c *client.Client) (*api.Alerts, error) {
				return c.Alerts().Get(cmd.Context())
			})
			if err != nil {
				return err
			}
			return env.out.print(cmd, now, func(w io.Writer) { printAlerts(w, now) })
		},
	}
}

func alertMuteCommand(env *commandEnv) *cobra.Command {
	return &cobra.Command{
		Use: "mute DURATION|off", Short: "Send no alerts for some time", Args: cli.Args(cobra.ExactArgs(1)),
		Long: `Send no alerts for some time, at most 7 days, such as during work on a switch.

Problems that still exist when the time is over are sent then. The heartbeat continues.
This works without a quorum, for the nodes that this node can reach.`,
		Example:           "  clade alert mute 30m\n  clade alert mute off",
		ValidArgsFunction: cobra.FixedCompletions([]string{"30m", "2h", "off"}, cobra.ShellCompDirectiveNoFileComp),
		RunE: func(cmd *cobra.Command, args []string) error {
			var seconds int64
			if !strings.EqualFold(args[0], "off") {
				length, err := timetext.ParseDuration(args[0])
				if err != nil || length == timetext.Never || length < time.Second {
					return cli.WrongUsage(cmd, "%q: write a duration such as 30m or 2h, or off", args[0])
				}
				seconds = int64(length.Seconds())
			}
			now, err := ask(env.node, func(c *client.Client) (*api.Alerts, error) {
				return c.Alerts().Update(cmd.Context(), api.AlertsUpdate{MuteSeconds: &seconds})
			})
			if err != nil {
				return err
			}
			return env.out.print(cmd, now, func(w io.Writer) { fmt.Fprintln(w, muteText(now)) })
		},
	}
}

func muteText(x *api.Alerts) string {
	if x.MutedUntilMs == 0 {
		return "alerts are not muted"
	}
	return "alerts are muted until " + timetext.Local(x.MutedUntilMs)
}

func printAlerts(w io.Writer, x *api.Alerts) {
	if x.MutedUntilMs != 0 {
		fmt.Fprintln(w, muteText(x))
	}
	if len(x.Targets) == 0 {
		fmt.Fprintf(w, "%s: %s\n", report.NoAlertsText, report.NoAlertsAdvice)
		return
	}
	ago := func(ms int64) string { return report.RoughDuration(int64(time.Since(time.UnixMilli(ms)))) + " ago" }
	tw := cli.PlainTable(w, "TARGET", "TO", "WAITING", "LAST ALERT")
	for _, t := range x.Targets {
		last := "-"
		if t.SentMs != 0 {
			last = ago(t.SentMs)
		}
		tw.AppendRow(table.Row{t.Kind, t.To, t.Pending, last})
	}
	tw.Render()
	if m := x.Mail; m != nil {
		login := "without a login"
		if m.User != "" {
			login = "as user " + m.User
		}
		fmt.Fprintf(w, "mail is sent from %s through %s (encryption: %s), %s\n", m.From, m.Server, m.TLS, login)
	}
	for _, t := range x.Targets {
		if t.Error != "" {
			fmt.Fprintln(w, cli.Wrap(t.Kind+" FAILS "+t.Error, "  ", cli.Columns))
		}
	}
	for _, a := range x.Open {
		fmt.Fprintln(w, cli.Wrap("open alert, began "+ago(a.BeganMs)+": "+a.What, "  ", cli.Columns))
	}
}

func alertTestCommand(env *commandEnv) *cobra.Command {
	var q api.AlertTestRequest
	cmd := &cobra.Command{
		Use: "test", Short: "Send a test message to each alert target", Args: cli.Args(cobra.NoArgs),
		Long: `Send a test message to each alert target, from the node that would send an alert.
This also calls the heartbeat URL, and runs the notify command of config.toml. The exit
code is 0 only if every receiver has accepted its message.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			results, err := ask(env.node, func(c *client.Client) ([]api.AlertTest, error) {
				return c.Alerts().Test(cmd.Context(), q)
			})
			if err != nil {
				return err
			}
			failed := slices.IndexFunc(results, func(x api.AlertTest) bool { return x.Error != "" })
			if failed < 0 || !env.out.json { // in JSON, the error is the only result
				err = env.out.print(cmd, results, func(w io.Writer) { printAlertTests(w, results) })
			}
			if failed < 0 {
				return err
			}
			x := results[failed]
			return refusal.Fail(refusal.Failed, "Repair the receiver, or correct the target: clade alert set --help",
				"the test of %s failed on %s: %s", x.Kind, x.Node, x.Error)
		},
	}
	cmd.Flags().BoolVar(&q.AllNodes, "all-nodes", false, "send a message from every node, as any may have to")
	return cmd
}

func printAlertTests(w io.Writer, results []api.AlertTest) {
	for _, x := range results {
		outcome := "accepted"
		if x.Error != "" {
			outcome = "FAILED: " + x.Error
		}
		target := x.Kind
		if x.To != "" {
			target += " to " + x.To
		}
		fmt.Fprintf(w, "%s, from %s: %s\n", target, x.Node, outcome)
	}
	if slices.ContainsFunc(results, func(x api.AlertTest) bool { return x.Error == "" }) {
		fmt.Fprintln(w, "check that each message has arrived: some receivers accept a wrong address")
	}
}
