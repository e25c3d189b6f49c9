//go:build linux

package lab

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/integration/lab"
)

// enterLabs returns nil if this process has the privileges for labs. Otherwise it runs the command
// again in a user namespace, and returns only to say why that is impossible.
func enterLabs(create bool) error {
	err := lab.CheckPrivileges()
	// In a test, the process's arguments are not those of the command.
	if err == nil || lab.Rootless() || !slices.Contains(os.Args[1:], "lab") {
		return err
	}
	return lab.ExecRootless(create)
}

// open returns the lab that --name names.
func (o *labOptions) open() (*lab.Lab, error) {
	_ = enterLabs(false) // this user has no labs; Open says whether root has this one
	return lab.Open(o.name)
}

func cannotCreateLab(why error) error {
	return refusal.Fail(refusal.Failed,
		"Use sudo, or a privileged container. This needs no privileges: clade lab demo --keep",
		"a lab needs root or a user namespace: %w", why)
}

func holdCommand() *cobra.Command {
	return &cobra.Command{Use: "hold", Hidden: true, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cancel := labContext(cmd)
			defer cancel()
			return lab.Hold(ctx, os.Stdout)
		}}
}

func (o *labOptions) execCommand() *cobra.Command {
	var place string
	cmd := &cobra.Command{
		Use: "exec COMMAND...", Short: "Run a command on the lab's client machine",
		Long: `Run a command on the lab's client machine, whose SAN interface is san0. Only the
network differs: the command sees your files.`,
		Example: "  clade lab exec bash\n  clade lab exec --on n1 ip link",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			l, err := o.open()
			if err != nil {
				return err
			}
			return l.Exec(place, args)
		},
	}
	cmd.Flags().SetInterspersed(false)
	cmd.Flags().StringVar(&place, "on", "host", "where to run it: host, a node, or san for the SAN's switch")
	return cmd
}

func (o *labOptions) dirCommand() *cobra.Command {
	return &cobra.Command{
		Use: "dir NODE", Short: "Print the data directory of a lab's node, for CLADE_DIR or --dir",
		Example: "  clade lab dir n1",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			l, err := o.open()
			if err != nil {
				return err
			}
			if !slices.ContainsFunc(l.Nodes, func(n lab.Member) bool { return n.Name == args[0] }) {
				return &lab.UsageError{Err: errors.New("the lab has no such node; see: clade lab status")}
			}
			if o.json {
				return cli.PrintJSON(cmd.OutOrStdout(), map[string]string{"dir": l.DataDir(args[0])})
			}
			fmt.Fprintln(cmd.OutOrStdout(), l.DataDir(args[0]))
			return nil
		},
	}
}
