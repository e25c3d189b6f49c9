package cli

import (
	"errors"
	"math/big"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"clade/cluster/local/config"
	"clade/cluster/refusal"
)

// meant maps the words of other storage systems to the command that does the same.
var meant = map[string]string{
	"volume new": "volume create", "volume add": "volume create", "create": "volume create",
	"volume resize": "volume grow", "volume expand": "volume grow", "volume extend": "volume grow",
	"volume destroy": "volume delete", "volume info": "volume show", "volume status": "volume show",
	"volume qos": "volume limit", "rename": "volume rename", "ls": "volume list", "list": "volume list",
	"disk format": "disk add", "disk info": "disk show", "disk status": "disk show", "disk drain": "disk evacuate",
	"node add": "join", "node join": "join", "node drain": "drain", "node info": "node show",
	"node status": "node show", "node decommission": "node retire", "node evacuate": "node retire",
	"leave": "node remove", "start": "serve", "run": "serve", "ps": "status", "health": "status",
	"discover": "initiator discover", "balance": "rebalance", "rebalance start": "rebalance on",
	"rebalance stop": "rebalance off", "migration start": "migration resume",
	"capacity": "df", "du": "df", "iostat": "top",
}

const (
	noShrink = "Volumes cannot shrink. Create a smaller volume, copy the files on a host, " +
		"then delete the larger volume."
	noMove = "To have another node serve a volume: clade handoff VOLUME NODE. " +
		"To prepare a node for maintenance: clade drain NODE. " +
		"To migrate data to other disks: clade volume migrate VOLUME --disks DISKS, or clade disk evacuate DISK."
	bySnapshot = "Take a snapshot: clade snapshot create e7.1 NAME. " +
		"To copy it: clade volume create --from e7.1@NAME, or clade snapshot send"
)

// instead has the advice for words that no single command answers to.
var instead = map[string]string{
	"volume shrink": noShrink, "volume reduce": noShrink,
	"volume migrate": noMove, "volume mv": noMove, "move": noMove, "migrate": noMove,
	"volume snapshot": bySnapshot, "volume clone": bySnapshot, "volume backup": bySnapshot,
	"stop":    "To stop this node: systemctl stop clade. It hands off its volumes first.",
	"restart": "To restart this node: systemctl restart clade. It hands off its volumes first.",
}

// unknownCommand is the error for a word that is no command of cmd.
func unknownCommand(cmd *cobra.Command, typed string) error {
	err := WrongUsage(cmd, "unknown command %q for %q", typed, cmd.CommandPath())
	e := (*refusal.Failure)(nil)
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
		return WrongUsage(cmd, "--%s %s: %s", bad.GetFlag().Name, refusal.Quote(bad.GetValue()), expected(bad))
	}
	wrong := WrongUsage(cmd, "%w", err)
	var none *pflag.NotExistError
	e := (*refusal.Failure)(nil)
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

// expected says what a flag accepts. For a number that is too large, pflag says only that it must
// be an integer.
func expected(bad *pflag.InvalidValueError) string {
	number, whole := new(big.Int).SetString(bad.GetValue(), 0)
	switch kind := bad.GetFlag().Value.Type(); {
	case kind == "bool":
		return "write true or false, or no value"
	case kind == "duration":
		return "write a time, as in 2s"
	case !strings.Contains(kind, "int") && !strings.HasPrefix(kind, "float"):
		return bad.Unwrap().Error()
	case strings.HasSuffix(kind, "Slice"):
		return "write numbers separated by commas, as in 4,5,6"
	case strings.HasPrefix(kind, "uint") && (!whole || number.Sign() < 0):
		return "write a whole number, 0 or more"
	case whole:
		return "the number is out of range"
	}
	return "write a number"
}
