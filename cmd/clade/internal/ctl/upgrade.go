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
	7: {
		"nodes authenticate each other by their keys, and accept no other connections",
		"once the cluster has had a volume, machines need a token to join: clade node invite",
		"people and programs on other machines can use the admin API with tokens: clade token create",
		"'clade site off' and 'clade site on'; and every node logs who ran which command",
		"a volume that has lost more disks than its layout tolerates can continue without them: clade volume force",
		"a cluster that has lost its Raft logs can be recovered from its disks, even from older metadata backups",
	},
	8: {"volumes of any size are created immediately, in non-contiguous space; disks are converted while they are " +
		"in use"},
	9: {
		"online data migration: after a disk failure, volumes are rebuilt even without a spare",
		"working disks can be replaced or evacuated, and nodes retired: clade migration",
		"snapshots and thin volumes: clade snapshot",
		"volumes are attached to hosts, and may have a QoS limit: clade volume attach, clade volume limit",
		"nodes that share a machine count as one in placement and votes",
		"disks write large requests once, not twice",
	},
	10: {
		"volumes can be renamed: clade volume rename",
		"rebuilds can favour hosts or redundancy: clade migration priority",
		"the CSI driver records each volume's claim: clade volume show",
		"new shards are spread over as many machines as possible",
		"'clade snapshot keep' and 'clade snapshot receive --abort'; unfinished copies give way when space runs out",
		"instant clones, and replication to another cluster: clade volume clone, clade replication",
	},
	11: {
		"further shelves, for up to 4,096 volumes: clade shelf",
		"disk classes, and racks as a failure domain: clade disk set, clade node set",
		"consistent snapshots of several volumes: clade group",
		"new volumes can be closed to all hosts by default: clade volume default-access",
	},
	12: {
		"a machine that was restored from an image is detected and resynced, even after a failover",
		"incremental, encrypted backups to S3 or a directory: clade backup",
		"hosts can use volumes over NVMe/TCP, across routers and with authentication: clade host add --help",
		"a site failover also works after clade peer remove",
		"replicated volumes can form, join and leave a group without a full transfer",
		"data that a scrub has found lost is still reported after a restart, and can be overwritten",
		"a cluster that was created at MTU 1500 can use jumbo frames: clade jumbo-frames",
		"a default disk class, and spares that keep their class: clade volume default-class",
		"a new machine gets no shards until it has a rack, and lost rack tolerance is a problem in clade status",
		"if two rooms are cut apart, one of them serves all volumes: clade rack prefer",
		"volumes above 4 TiB get larger extents, so they fail over faster and can change their layout",
		"new volumes on hard disks write faster; for existing ones: clade volume widen",
		"thin volumes and snapshots can allocate space after a recovery without one of their machines",
		"a rack that fell behind can be salvaged whole, with its thin volumes and snapshots",
	},
	13: {
		"a join secret admits any number of machines: clade node invite --secret-file",
		"volumes are defragmented, on hard disks automatically: clade volume defragment",
		"strict can be changed, and has a default: clade volume strict, clade volume default-strict",
		"lost backups are reported, idle ones are verified, and short backups do not wait for long ones",
		"backups can have a start time, a proxy, and a share that is verified daily",
		"new volumes tell NVMe/TCP hosts that their physical blocks have 4 KiB",
		"a replaced NVMe/TCP key stays valid during the changeover: clade host revoke-key",
		"volumes with many snapshots return their unused space",
		"ending the drain of a rack or a machine keeps the separate drains of its nodes",
	},
	14: {
		"NVMe/TCP hosts can fence each other with reservations",
		"a replaced NVMe/TCP key expires once the host uses only its new key",
		"a saturated SSD slows writes down, and is no longer dropped",
		"a node that hosts need waits before it stops: clade serve --stop-wait",
		"a reinstalled machine returns under its name: clade join --replace",
	},
	15: {
		"fence_clade verifies host names, and tells a fence from a cleared reservation",
		"tokens that can only fence: clade token create --role fence",
		"the cluster stops if restored machines have given it two histories: clade recover --keep-history",
		"status warns if a replaced node has lost its alert command, metrics or HTTPS API",
		"after a machine is restored from an image, its volumes wait for the disks with the current data",
	},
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
