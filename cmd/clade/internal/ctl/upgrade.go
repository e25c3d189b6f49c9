package ctl

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

// finishBrings lists the functions that 'clade upgrade finish' enables, a line each, by feature level.
var finishBrings = map[int][]string{
	16: {
		"alerts by webhook and mail for the whole cluster: clade alert set",
		"schedules can have a time zone: --timezone",
		"fence_clade refuses a host that was never attached",
		"protection of volumes against deletion: clade volume protect",
		"a trash for deleted volumes: clade volume trash, clade volume undelete",
		"the cluster restarts without an operator if system disks lose their last seconds in a power cut",
		"disks that were swapped between two machines can stay there: clade disk attach",
		"volumes can be salvaged if too many disks lose their caches in a power cut",
	},
	17: {
		"new volumes admit no host, and volumes are strict unless all nodes are physical machines",
		"snapshot schedules for labels and for all volumes, and monthly snapshots",
		"a salvage returns no wrong data for the old blocks of thin and snapshotted volumes",
	},
}

// upgradeStatus is what 'clade upgrade status' prints as JSON.
type upgradeStatus struct {
	FeatureLevel int           `json:"feature_level"`
	Highest      int           `json:"highest"` // that this release knows
	Finished     bool          `json:"finished"`
	Missing      []string      `json:"missing"` // what must be done before finish may be said
	Steps        []string      `json:"steps"`   // the changes of finish that concern this cluster
	Nodes        []upgradeNode `json:"nodes"`

	chosen membership.Choices
}

type upgradeNode struct {
	Name       string `json:"name"`
	State      string `json:"state"`
	Release    string `json:"release"` // empty: one that does not say, or the node was not heard
	MaxFeature int    `json:"max_feature"`
}

// NewUpgradeCommand returns 'clade upgrade'.
func NewUpgradeCommand() *cobra.Command {
	env := newCommandEnv()
	return env.group(&cobra.Command{
		Use:   "upgrade",
		Short: "Show the progress of an upgrade, and finish it",
		Long: `Show the progress of an upgrade, and finish it.

A cluster is upgraded node by node: wait for HEALTHY with 'clade status --wait', install
the new release, and restart the node: systemctl restart clade. It hands off its volumes
first. Until 'clade upgrade finish', every node can be downgraded to the
previous release.`,
	}, upgradeStatusCommand(env), upgradeFinishCommand(env))
}

func upgradeStatusCommand(env *commandEnv) *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "List the release of each node, and what is left to do", Args: cli.Args(cobra.NoArgs),
		RunE: withStatus(env, func(cmd *cobra.Command, s *report.LocalStatus) error {
			u, err := readUpgrade(cmd.Context(), env.node, s)
			if err != nil {
				return err
			}
			return env.out.print(cmd, u, func(w io.Writer) { u.print(w, s) })
		}),
	}
}

func upgradeFinishCommand(env *commandEnv) *cobra.Command {
	var f confirmation
	cmd := &cobra.Command{
		Use:   "finish",
		Short: "Enable the features of the new release; this ends the option to downgrade",
		Long: `Enable the new release's features.

The command first shows the changes of behaviour that concern this cluster, as does
--dry-run. For all changes, see changelog.md in the manual.

All nodes must run the new release. After this no node can be downgraded,
and no machine that runs the previous release can join.`,
		Args: cli.Args(cobra.NoArgs),
		RunE: withStatus(env, func(cmd *cobra.Command, s *report.LocalStatus) error {
			u, err := readUpgrade(cmd.Context(), env.node, s)
			switch {
			case err != nil:
				return err
			case len(u.Missing) > 0:
				return refusal.Fail(refusal.Refused, strings.Join(u.Missing, "\n"), "the upgrade cannot be finished yet; nothing was done")
			case !u.Finished:
				effect := fmt.Sprintf(
					"%sNo node of cluster %s can run the previous release after this, and none can join with it.",
					u.brings(), s.Name)
				if f.dryRun {
					return env.out.effects(cmd, append(u.Steps, strings.Split(effect, "\n")...)...)
				}
				u.printSteps(cmd.ErrOrStderr()) // also with --yes
				if err := cli.Confirm(cmd, f.yes, "%s", effect); err != nil {
					return err
				}
				finish := &membership.SetFeatureLevel{Level: u.Highest, Physical: physicalNodes(s.Status),
					Chosen: u.chosen}
				if err := env.node.propose(cmd.Context(), finish); err != nil {
					return err
				}
				u.FeatureLevel, u.Finished = u.Highest, true
			}
			return env.out.print(cmd, u, func(w io.Writer) {
				fmt.Fprintf(w, "the upgrade is finished: cluster %s runs at feature level %d\n", s.Name, u.FeatureLevel)
			})
		}),
	}
	return f.add(cmd)
}

// readUpgrade is upgradeOf, with the steps that concern the cluster.
func readUpgrade(ctx context.Context, t *Target, s *report.LocalStatus) (*upgradeStatus, error) {
	u, err := upgradeOf(s)
	if err != nil {
		return nil, err
	}
	u.chosen, err = readChoices(ctx, t, s.Status)
	u.Steps = stepsFor(upgrading{s.Status, u.chosen})
	return u, err
}

// upgradeOf says how far an upgrade to this program's release has come.
func upgradeOf(s *report.LocalStatus) (*upgradeStatus, error) {
	u := &upgradeStatus{FeatureLevel: s.FeatureLevel, Highest: membership.MaxFeatureLevel, Missing: []string{}, Nodes: []upgradeNode{}}
	u.Finished = u.FeatureLevel >= u.Highest
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.ID == s.Self && n.MaxFeature == 0 {
			return nil, refusal.Fail(refusal.Refused, "Install the new release there and start the node again, or ask another node: --dir, --api.",
				"node %s, which answers, runs an older release than this command", n.Name)
		}
		u.Nodes = append(u.Nodes, upgradeNode{Name: n.Name, State: n.State, Release: n.Release, MaxFeature: n.MaxFeature})
	}
	if s.FeatureLevel == 0 {
		return nil, refusal.Fail(refusal.Unreachable, "See: clade status", "node %d does not know its cluster yet", s.Self)
	}
	if !u.Finished {
		u.Missing = append(u.Missing, missingFor(s.Status)...)
	}
	return u, nil
}

// missingFor lists what must be done before the upgrade can be finished. The cluster learns the keys that it will go by from the nodes themselves, so
// all have to be up.
func missingFor(s *report.Status) (out []string) {
	behind := s.Behind()
	for i := range s.Nodes {
		n := &s.Nodes[i]
		remove := "if it will never come back: " + refusal.Command("node", "remove", n.Name)
		switch former := slices.Contains(behind, n.Name); {
		case former && n.State == "up":
			out = append(out, fmt.Sprintf("Upgrade node %s: install the new release there, then: systemctl restart clade "+
				"(for a further node of a machine: clade@%[1]s).", n.Name))
		case former: // when it was up last; it may be starting with the new release now
			out = append(out, fmt.Sprintf("Upgrade node %s, which has not answered yet: "+
				"start it with the new release; or %s.", n.Name, remove))
		case n.State != "up":
			out = append(out, fmt.Sprintf("Start node %s, which is %s; or %s.", n.Name, n.State, remove))
		}
	}
	return out
}

// brings says what finish switches on.
func (u *upgradeStatus) brings() string {
	out := ""
	for level := u.FeatureLevel + 1; level <= u.Highest; level++ {
		for _, line := range finishBrings[level] {
			out += "  " + line + "\n"
		}
	}
	if out == "" {
		return ""
	}
	return "This enables:\n" + out
}

func (u *upgradeStatus) printSteps(w io.Writer) {
	if len(u.Steps) > 0 {
		fmt.Fprintln(w, "These changes concern this cluster:")
	}
	for _, step := range u.Steps {
		fmt.Fprintln(w, cli.Wrap("  - "+step, "    ", cli.Columns))
	}
}

func (u *upgradeStatus) print(w io.Writer, s *report.LocalStatus) {
	tw := cli.PlainTable(w, "NODE", "STATE", "RELEASE", "MAX LEVEL")
	for _, n := range u.Nodes {
		release := n.Release
		switch {
		case release == "" && n.State != "up":
			release = "no answer yet"
		case release == "" && n.MaxFeature < u.Highest:
			release = "previous"
		case release == "":
			release = "-"
		}
		tw.AppendRow(table.Row{n.Name, n.State, release, n.MaxFeature})
	}
	tw.Render()
	fmt.Fprintln(w)
	if u.Finished {
		fmt.Fprintf(w, "cluster %s runs at feature level %d: no upgrade is under way\n", s.Name, u.FeatureLevel)
		return
	}
	fmt.Fprintf(w, "cluster %s runs at feature level %d; 'clade upgrade finish' raises it to %d\n", s.Name, u.FeatureLevel, u.Highest)
	fmt.Fprint(w, u.brings())
	u.printSteps(w)
	fmt.Fprintln(w, "After that no node can run the previous release, and none can join with it.")
	if len(u.Missing) == 0 {
		fmt.Fprintln(w, "\nAll nodes run the new release. When you are sure of it: clade upgrade finish")
		return
	}
	fmt.Fprintln(w, "\nBefore that:")
	for _, m := range u.Missing {
		fmt.Fprintln(w, cli.Wrap("  "+m, "    ", cli.Columns))
	}
}
