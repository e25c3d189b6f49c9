package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// groupVerbs maps the snapshot commands to those that do the same for a group.
var groupVerbs = map[string]string{"create": "snapshot", "list": "snapshots", "schedule": "schedule",
	"rollback": "rollback", "delete": "delete-snapshot"}

// redirect rewrites a command line that looks for a command under another noun than its own.
func redirect(root *cobra.Command, args []string) []string {
	switch {
	case len(args) < 2:
		return args
	case args[0] == "node" && args[1] == "drain", args[0] == "volume" && args[1] == "handoff":
		return args[1:]
	case args[0] == "snapshot":
		if cmd, _, err := root.Find(args[:2]); err == nil && groupVerbs[cmd.Name()] != "" {
			return redirectToGroup(cmd, args)
		}
	}
	return args
}

// redirectToGroup turns the line of a snapshot command into that of a group command, if it has
// --group.
func redirectToGroup(cmd *cobra.Command, args []string) []string {
	var groups, flags, words []string
	for rest := args[2:]; len(rest) > 0; rest = rest[1:] {
		name, value, hasValue := strings.Cut(strings.TrimLeft(rest[0], "-"), "=")
		flag := cmd.Flag(name)
		switch {
		case rest[0] == "--":
			return args
		case !strings.HasPrefix(rest[0], "-"):
			words = append(words, rest[0])
		case name == "group" && hasValue:
			groups = append(groups, value)
		case name == "group" && len(rest) > 1:
			rest = rest[1:]
			groups = append(groups, rest[0])
		case flag != nil && flag.NoOptDefVal == "" && !hasValue && len(rest) > 1:
			flags = append(flags, rest[:2]...)
			rest = rest[1:]
		default:
			flags = append(flags, rest[0])
		}
	}
	if len(groups) != 1 {
		return args
	}
	words = append(groups, words...)
	if strings.Contains(cmd.Use, "@") && len(words) == 2 {
		words = []string{words[0] + "@" + words[1]}
	}
	return slices.Concat([]string{"group", groupVerbs[cmd.Name()]}, words, flags)
}
