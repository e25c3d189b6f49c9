package cli

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"clade/cluster/config"
)

// meant names the command that does what another word asks for. Other storage systems have these words.
var meant = map[string]string{
	"volume new": "volume create", "volume add": "volume create", "volume resize": "volume grow", "volume expand": "volume grow",
	"volume extend": "volume grow",
	"volume rm":     "volume delete", "volume remove": "volume delete", "volume destroy": "volume delete", "volume info": "volume show",
	"volume status": "volume show",
	"disk rm":       "disk remove", "disk delete": "disk remove", "disk format": "disk add", "node add": "join", "node join": "join",
	"node drain": "drain",
	"disk show":  "disk list", "disk info": "disk list", "disk status": "disk list", "disk ls": "disk list", "node show": "node list",
	"node info":   "node list",
	"node status": "node list", "node ls": "node list", "volume ls": "volume list",
	"node rm": "node remove", "node delete": "node remove", "start": "serve", "run": "serve", "create": "volume create", "leave": "node remove",
	"ls": "volume list", "list": "volume list", "ps": "status", "health": "status", "discover": "initiator discover", "migrate": "handoff",
	"disk drain": "disk empty", "disk evacuate": "disk empty", "node decommission": "node retire", "rebalance": "spread", "balance": "spread",
	"moves pause": "moves stop", "moves resume": "moves go", "moves start": "moves go",
}

const (
	noRename = "A volume keeps its name; hosts know it by its address anyway. To have its data under another name: clade volume create --name NEW, " +
		"copy the data on a host, then clade volume delete OLD."
	noShrink = "Volumes only grow. To have a smaller one: clade volume create with the size that you want, copy the files on a host, then clade volume delete the larger one."
	noMove   = "To have another node serve it: clade handoff VOLUME NODE. To empty a node before work on it: clade drain NODE. " +
		"To move its data to other disks: clade volume move VOLUME --disks DISKS, or clade disk empty DISK."
	bySnapshot = "Take a snapshot: clade snapshot create e7.1 NAME. To copy it: clade volume create --from e7.1@NAME, or clade snapshot send"
)

// instead says what is possible instead of what is not.
var instead = map[string]string{
	"volume rename": noRename, "rename": noRename, "volume shrink": noShrink, "volume reduce": noShrink,
	"volume move": noMove, "volume mv": noMove, "volume migrate": noMove, "move": noMove,
	"volume snapshot": bySnapshot, "volume clone": bySnapshot, "volume backup": bySnapshot,
	"stop":    "To stop this node: systemctl stop clade. It hands its volumes over first.",
	"restart": "To restart this node: systemctl restart clade. It hands its volumes over first.",
}

// unknownCommand is the error for a word that is no command of cmd.
func unknownCommand(cmd *cobra.Command, typed string) error {
	err := WrongUsage(cmd, "unknown command %q for %q", typed, cmd.CommandPath())
	e := (*Error)(nil)
	if !errors.As(err, &e) {
		return err
	}
	_, path, _ := strings.Cut(cmd.CommandPath()+" "+strings.ToLower(typed), " ")
	if do := instead[path]; do != "" {
		e.Next = do
		return e
	}
	did := ""
	if m := meant[path]; m != "" {
		did = cmd.Root().Name() + " " + m
	} else {
		var names []string
		for _, c := range cmd.Commands() {
			if c.IsAvailableCommand() {
				names = append(names, c.Name())
			}
		}
		if near := config.Nearest(typed, names); near != "" {
			did = cmd.CommandPath() + " " + near
		}
	}
	if did != "" {
		e.Next = "Did you mean: " + did + "\n" + e.Next
	}
	return e
}

// UnknownFlag is the error for flags that cannot be read. Flags are read before it is known whether their command exists: 'clade volume shrink e7.1 --size
// 1GiB' gets the answer to shrink.
func UnknownFlag(cmd *cobra.Command, err error) error {
	if cmd.HasSubCommands() && cmd.Flags().NArg() > 0 {
		return unknownCommand(cmd, cmd.Flags().Arg(0))
	}
	if bad := (*pflag.InvalidValueError)(nil); errors.As(err, &bad) {
		want := map[string]string{"int": "a number", "uint": "a number", "uint16": "a number", "bool": "true or false, or no value",
			"duration": "a time, as in 2s"}
		if w := want[bad.GetFlag().Value.Type()]; w != "" {
			return WrongUsage(cmd, "--%s %s: write %s", bad.GetFlag().Name, bad.GetValue(), w)
		}
	}
	wrong := WrongUsage(cmd, "%w", err)
	var none *pflag.NotExistError
	e := (*Error)(nil)
	if !errors.As(err, &none) || !errors.As(wrong, &e) {
		return wrong
	}
	if _, path, _ := strings.Cut(cmd.CommandPath(), " "); instead[path] != "" { // the command exists, but other systems mean something else by it
		e.Next = instead[path] + "\n" + e.Next
	}
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			names = append(names, f.Name)
		}
	})
	if near := config.Nearest(none.GetSpecifiedName(), names); near != "" {
		e.Next = "Did you mean: --" + near + "\n" + e.Next
	}
	return e
}
