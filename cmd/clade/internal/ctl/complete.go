package ctl

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/poll"
	"clade/cluster/refusal"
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
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, typed string) (
		[]cobra.Completion, cobra.ShellCompDirective) {
		return complete(cmd, argumentAt(cmd.Use, len(args)), typed)
	}
	for name, argument := range map[string]string{"disks": "DISK", "give-up": "VOLUME", "by": "HOST",
		"without": "NODE", "volume": "VOLUME", "node": "NODE"} {
		completeFlag(cmd, name, argument)
	}
	if cmd.Name() == "create" { // other commands mean something else by --from
		completeFlag(cmd, "from", "VOLUME@NAME")
	}
	completeFlag(cmd, "severity", "info|warning|error")
	completeFlag(cmd, "role", "metrics|read|fence|admin")
	completeFlag(cmd, "domain", "rack|machine|node|disk")
	completeFlag(cmd, "rack", "RACK")
	completeFlag(cmd, "sort", "iops|throughput|latency|name")
}

// argumentAt returns what a usage line calls the argument with the given index, or "".
func argumentAt(use string, index int) string {
	use, _, _ = strings.Cut(use, " --")
	words := strings.Fields(strings.NewReplacer("[", "", "]", "").Replace(use))[1:]
	if len(words) == 0 || (index >= len(words) && !strings.HasSuffix(words[len(words)-1], "...")) {
		return ""
	}
	return strings.TrimSuffix(words[min(index, len(words)-1)], "...")
}

// completeFlag offers for a flag what complete offers for an argument.
func completeFlag(cmd *cobra.Command, name, argument string) {
	_ = cmd.RegisterFlagCompletionFunc(name, func(cmd *cobra.Command, _ []string, typed string) (
		[]cobra.Completion, cobra.ShellCompDirective) {
		return complete(cmd, argument, typed)
	}) // fails only if the command has no such flag, or shares it with one that was here before
}

// complete lists what an argument may be that is called so in a usage line; nothing if no node answers.
func complete(cmd *cobra.Command, argument, typed string) (out []cobra.Completion, _ cobra.ShellCompDirective) {
	if argument == "" {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	if strings.Contains(argument, "|") {
		return strings.Split(argument, "|"), cobra.ShellCompDirectiveNoFileComp
	}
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
	case "VOLUME", "PATTERN":
		if cmd.Name() == "undelete" {
			return completeTrash(s), cobra.ShellCompDirectiveNoFileComp
		}
		return completeVolume(s, "", typed), cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveKeepOrder
	case "VOLUME@SNAPSHOT": // the snapshot is optional
		if !strings.Contains(typed, "@") {
			return completeVolume(s, "", typed), cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
		}
		out = completeSnapshot(ctx, &t, s, typed)
	case "VOLUME@NAME":
		if !strings.Contains(typed, "@") {
			return completeVolume(s, "@", typed), cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
		}
		out = completeSnapshot(ctx, &t, s, typed)
	case "VOLUME@TIME":
		return completeBackup(ctx, &t, typed)
	case "GROUP", "GROUP@NAME":
		return completeGroup(ctx, &t, s, argument, typed)
	case "ADDRESS":
		for i := range s.Volumes {
			for _, x := range s.Volumes[i].Shown {
				add(x.Address, "%s@%s", s.Volumes[i].Name, x.Name)
			}
		}
	case "TOKEN-NAME":
		tokens, _ := ask(&t, func(c *client.Client) ([]api.Token, error) { return c.Tokens(ctx) })
		for _, x := range tokens {
			add(x.Name, "%s", x.Role)
		}
	case "PEER":
		for _, p := range s.Peers {
			add(p.Name, "%s", p.State)
		}
	case "RACK":
		out = s.Racks.Names()
	case "HOST":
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

// completeVolume offers the names and the addresses of the volumes.
func completeVolume(s *report.LocalStatus, suffix, typed string) (out []cobra.Completion) {
	for i := range s.Volumes {
		v := &s.Volumes[i]
		facts := fmt.Sprintf(", %s, %s", humanize.IBytes(v.SizeBytes), v.HealthText())
		if strings.HasPrefix(v.Name, typed) {
			out = append(out, cobra.CompletionWithDesc(v.Name+suffix, v.Address+facts))
		}
		if strings.HasPrefix(v.Address, typed) {
			out = append(out, cobra.CompletionWithDesc(v.Address+suffix, v.Name+facts))
		}
	}
	return out
}

// completeTrash offers the names that the volumes in the trash had.
func completeTrash(s *report.LocalStatus) (out []cobra.Completion) {
	for i := range s.Volumes {
		if v := &s.Volumes[i]; v.Trash != nil {
			out = append(out, cobra.CompletionWithDesc(v.Trash.Name, v.Address))
		}
	}
	return out
}

// completeBackup offers the volumes that have backups, or the backups of the volume before the @.
func completeBackup(ctx context.Context, t *Target, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
	volume, _, chosen := strings.Cut(typed, "@")
	words, _ := ask(t, func(c *client.Client) (words []string, _ error) { // errors leave less to offer
		active, _ := c.Backups().Series(ctx)
		idle, _ := c.Backups().IdleSeries(ctx)
		for _, x := range slices.Concat(active, idle) {
			switch {
			case x.Volume == "" || x.Backups == 0:
			case !chosen:
				words = append(words, x.Volume)
			case x.Volume == volume:
				for _, b := range listSeries(ctx, c.Backups(), &x) {
					words = append(words, volume+"@"+b.Time)
				}
			}
		}
		return words, nil
	})
	unsafe := func(word string) bool { return refusal.Quote(word) != word } // see completeSnapshot
	words = slices.Compact(slices.Sorted(slices.Values(slices.DeleteFunc(words, unsafe))))
	if chosen {
		return words, cobra.ShellCompDirectiveNoFileComp
	}
	return words, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
}

// listSeries returns the backups of a series. If an agent needs longer to list them than ctx
// allows, the next completion finds its result.
func listSeries(ctx context.Context, c client.Backups, x *api.BackupSeries) (backups []api.ListedBackup) {
	poll.Until(ctx, poll.Forever, func() bool {
		listing, err := c.List(ctx, x.Repository, api.BackupListingOptions{Series: x.ID})
		if err == nil {
			backups = listing.Backups
		}
		return err != nil || !listing.Pending
	})
	return backups
}

// completeGroup offers the groups, or the snapshots of the group that stands before the @.
func completeGroup(ctx context.Context, t *Target, s *report.LocalStatus, argument, typed string) (
	out []cobra.Completion, directive cobra.ShellCompDirective) {
	directive = cobra.ShellCompDirectiveNoFileComp
	if group, _, chosen := strings.Cut(typed, "@"); chosen {
		list, _ := askGroups(t, func(c client.Groups) ([]api.GroupSnapshot, error) { // else there is nothing to offer
			return c.Snapshots(ctx, api.GroupSnapshotQuery{Group: group})
		})
		for _, x := range list {
			if word := x.Group + "@" + x.Name; refusal.Quote(word) == word { // see completeSnapshot
				out = append(out, word)
			}
		}
		return out, directive
	}
	suffix := ""
	if argument != "GROUP" {
		suffix, directive = "@", directive|cobra.ShellCompDirectiveNoSpace
	}
	for _, g := range s.Groups {
		out = append(out, cobra.CompletionWithDesc(g.Name+suffix, strings.Join(g.Volumes, " ")))
	}
	return out, directive
}

// completeSnapshot offers the snapshots of the volume that stands before the @.
func completeSnapshot(ctx context.Context, t *Target, s *report.LocalStatus, typed string) (out []cobra.Completion) {
	volume, _, _ := strings.Cut(typed, "@")
	v, err := findVolume(forDisplay(s), volume)
	if err != nil {
		return nil
	}
	have, err := t.snapshots().list(ctx, v)
	if err != nil {
		return nil
	}
	for i := range have.Snapshots {
		// Cobra's scripts expand what they are offered, and a name may come from a received stream.
		if word := volume + "@" + have.Snapshots[i].Name; refusal.Quote(word) == word {
			out = append(out, word)
		}
	}
	return out
}
