package ctl

import (
	"context"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"
)

// completeMax is how long shell completion waits for a node that does not answer, while the user is typing.
const completeMax = 500 * time.Millisecond

// AddCompletions lets shells offer what the cluster has, for all commands that talk to a node.
func AddCompletions(cmd *cobra.Command) {
	for _, c := range cmd.Commands() {
		AddCompletions(c)
	}
	for _, name := range []string{"interface", "san"} {
		completeFlag(cmd, name, "INTERFACE")
	}
	if cmd.Flag("api") == nil || cmd.HasSubCommands() {
		return
	}
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if words := strings.Fields(cmd.Use)[1:]; len(args) < len(words) {
			return complete(cmd, strings.Trim(words[len(args)], "[]"))
		}
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	completeFlag(cmd, "disks", "DISK")
	completeFlag(cmd, "give-up", "VOLUME")
	for name, values := range map[string][]cobra.Completion{"role": {"metrics", "read", "admin"}, "domain": {"machine", "node", "disk"}} {
		_ = cmd.RegisterFlagCompletionFunc(name, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)) // as in completeFlag
	}
}

// completeFlag offers for a flag what complete offers for an argument.
func completeFlag(cmd *cobra.Command, name, argument string) {
	_ = cmd.RegisterFlagCompletionFunc(name, func(cmd *cobra.Command, _ []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
		return complete(cmd, argument)
	}) // fails only if the command has no such flag, or shares it with one that was here before
}

// complete lists what an argument may be that is called so in a usage line; nothing if no node answers.
func complete(cmd *cobra.Command, argument string) (out []cobra.Completion, _ cobra.ShellCompDirective) {
	if argument == "PATH" {
		return nil, cobra.ShellCompDirectiveDefault
	}
	if argument == "INTERFACE" {
		all, _ := net.Interfaces() // else there is nothing to offer
		for _, i := range all {
			out = append(out, cobra.CompletionWithDesc(i.Name, i.HardwareAddr.String()))
		}
		return out, cobra.ShellCompDirectiveNoFileComp
	}
	t := Target{Dir: cmd.Flag("dir").Value.String(), addr: cmd.Flag("api").Value.String()}
	ctx, cancel := context.WithTimeout(cmd.Context(), completeMax)
	defer cancel()
	s, err := t.Status(ctx)
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	add := func(name, format string, args ...any) {
		out = append(out, cobra.CompletionWithDesc(name, fmt.Sprintf(format, args...)))
	}
	switch argument {
	case "VOLUME":
		for _, v := range s.Volumes {
			add(v.Address, "%s, %s, %s", v.Name, humanize.IBytes(v.SizeBytes), v.Health)
		}
	case "HOST", "HOST...":
		for _, h := range s.Hosts {
			add(h.Name, "%s", strings.Join(h.Volumes, " "))
		}
	case "NODE":
		for _, n := range s.Nodes {
			add(n.Name, "%s, %s", n.Addr, n.State)
		}
	case "DISK":
		for _, d := range s.Disks {
			add(fmt.Sprint(d.ID), "%s on %s, %s", d.Label, d.NodeName, d.State)
		}
	}
	return out, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveKeepOrder
}
