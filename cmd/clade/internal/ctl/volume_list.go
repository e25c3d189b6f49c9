package ctl

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/cluster/core/report"
	"clade/cluster/core/volref"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
	"clade/raid"
)

func volumeListCommand(env *commandEnv) *cobra.Command {
	var wide bool
	var terms []string
	var labels labelSelector
	cmd := &cobra.Command{
		Use: "list [PATTERN]", Short: "List volumes", Args: cli.Args(cobra.MaximumNArgs(1)),
		Long: `List volumes by address, or only those whose name or address matches PATTERN. A pattern
with *, ? or [ must match the whole name; any other pattern matches a part of it.

ALLOCATED is the space reserved for a volume and its snapshots, and WRITTEN the part of
it that holds data. RAW is the allocated space with parity. See also: clade df.
ORIGIN is the snapshot that a clone depends on. With --json, volumes in the trash are left
out: see clade volume trash.`,
		Example: `  clade volume list --wide
  clade volume list 'csi-*' --label namespace=shop
  clade volume list --filter health=degraded --filter owner=n2`,
		RunE: func(cmd *cobra.Command, args []string) error {
			filter, err := parseVolumeFilter(slices.Concat(args, terms))
			if err != nil {
				return cli.WrongUsage(cmd, "%w", err)
			}
			s, err := env.node.Status(cmd.Context())
			if err != nil {
				return err
			}
			if err := filter.checkClasses(s); err != nil {
				return err
			}
			if s.Volumes, err = labels.filter(cmd, s.Volumes); err != nil {
				return err
			}
			s.Volumes = slices.DeleteFunc(s.Volumes, func(v report.VolumeStatus) bool { return !filter.matches(&v) })
			var trashed []report.VolumeStatus
			s.Volumes, trashed = report.SplitTrash(s.Volumes)
			return env.out.print(cmd, s.Volumes, func(w io.Writer) {
				printVolumeList(w, s, wide)
				printShown(w, s)
				printTrash(w, trashed)
			})
		},
	}
	labels.add(cmd)
	cmd.Flags().BoolVar(&wide, "wide", false, "show more columns")
	cmd.Flags().StringArrayVar(&terms, "filter", nil,
		"list only volumes with KEY=VALUE (repeatable); the keys are "+strings.Join(filterKeyNames(), ", "))
	return cmd
}

// filterKeys maps each key of --filter to a volume's values, one of which has to match.
var filterKeys = map[string]func(v *report.VolumeStatus) []string{
	"name":   func(v *report.VolumeStatus) []string { return []string{v.Name, v.Address} },
	"group":  func(v *report.VolumeStatus) []string { return []string{v.Group} },
	"class":  func(v *report.VolumeStatus) []string { return []string{string(v.Class)} },
	"health": func(v *report.VolumeStatus) []string { return report.HealthTerms(v.Health, v.Condition) },
	"owner":  func(v *report.VolumeStatus) []string { return []string{v.OwnerName} },
	"host":   func(v *report.VolumeStatus) []string { return v.Attached },
	"label":  labelTerms,
	"layout": func(v *report.VolumeStatus) []string { return []string{v.Layout} },
	"parent": parentNames,
	"role":   func(v *report.VolumeStatus) []string { return []string{roleCell(v)} },
	"thin":   func(v *report.VolumeStatus) []string { return []string{yesNo(v.Thin), fmt.Sprint(v.Thin)} },
}

func labelTerms(v *report.VolumeStatus) (terms []string) {
	for key, value := range v.Labels {
		terms = append(terms, key, key+"="+value)
	}
	return terms
}

func filterKeyNames() []string { return slices.Sorted(maps.Keys(filterKeys)) }

// volumeFilter selects the volumes that match all of its terms.
type volumeFilter []struct{ key, glob string }

// parseVolumeFilter reads terms of the form KEY=VALUE. A term without a key is a name pattern.
func parseVolumeFilter(terms []string) (volumeFilter, error) {
	filter := make(volumeFilter, len(terms))
	for i, term := range terms {
		key, glob, keyed := strings.Cut(strings.ToLower(term), "=")
		if !keyed {
			key, glob = "name", key
		}
		if filterKeys[key] == nil {
			return nil, fmt.Errorf("filter %q: the keys are %s", term, strings.Join(filterKeyNames(), ", "))
		}
		if _, rest, _ := strings.Cut(glob, ","); key != "label" && strings.Contains(rest, "=") {
			return nil, fmt.Errorf("filter %q: repeat --filter for each condition", term)
		}
		if _, err := path.Match(glob, ""); err != nil {
			return nil, fmt.Errorf("filter %q: %w", term, err)
		}
		// e7.1 is an address, not the beginning of e7.10.
		if _, notAddress := volref.ParseAddress(glob); key == "name" && notAddress != nil &&
			!strings.ContainsAny(glob, "*?[") {
			glob = "*" + glob + "*"
		}
		filter[i].key, filter[i].glob = key, glob
	}
	return filter, nil
}

// checkClasses refuses a class that no disk and no volume has: an empty list would hide the typo.
func (f volumeFilter) checkClasses(s *report.LocalStatus) error {
	classes := report.Classes(s.Disks).Names()
	for _, term := range f {
		meant := func(class membership.DiskClass) bool { return strings.EqualFold(string(class), term.glob) }
		if term.key != "class" || strings.ContainsAny(term.glob, "*?[") || slices.ContainsFunc(classes, meant) ||
			slices.ContainsFunc(s.Volumes, func(v report.VolumeStatus) bool { return meant(v.Class) }) {
			continue
		}
		if err := membership.DiskClass(term.glob).Among(classes); err != nil {
			return refusal.Refuse(refusal.Invalid, "", "%w", err)
		}
	}
	return nil
}

func (f volumeFilter) matches(v *report.VolumeStatus) bool {
	for _, term := range f {
		if !slices.ContainsFunc(filterKeys[term.key](v), func(value string) bool {
			ok, _ := path.Match(term.glob, strings.ToLower(value)) // parseVolumeFilter has checked the pattern
			return ok
		}) {
			return false
		}
	}
	return true
}

func printVolumeList(w io.Writer, s *report.LocalStatus, wide bool) {
	head := []any{"VOLUME", "NAME", "SIZE", "ALLOCATED", "LAYOUT", "HEALTH", "OWNER", "HOSTS", "LIMIT"}
	replicated := slices.ContainsFunc(s.Volumes, func(v report.VolumeStatus) bool { return v.Replication != nil })
	if replicated {
		head = append(head, "ROLE")
	}
	if len(s.Groups) > 0 {
		head = append(head, "GROUP")
	}
	if wide {
		head = append(head, "THIN", "WRITTEN", "RAW", "SNAPSHOTS", "IN SYNC", "DOMAIN", "SERIAL", "LABELS")
	}
	classes := classColumn(s)
	head = classes.insert(head, 5, "CLASS")
	origins := originColumnOf(s.Volumes)
	tw := cli.PlainTable(w, append(head, origins.cell(nil)...)...)
	for i := range s.Volumes {
		v := &s.Volumes[i]
		allocated, written, limit := "-", "-", "-"
		if s.Capacity != nil {
			allocated, written = humanize.IBytes(v.AllocatedBytes), humanize.IBytes(v.WrittenBytes)
		}
		if v.Limit != nil {
			limit = strings.Join(limitValues(v.Limit), ", ")
		}
		row := []any{v.Address, v.Name, humanize.IBytes(v.SizeBytes), allocated, v.Layout, v.HealthText(),
			cmp.Or(v.OwnerName, "-"), hostsCell(s, v), limit}
		row = classes.insert(row, 5, v.Class)
		if replicated {
			row = append(row, roleCell(v))
		}
		if len(s.Groups) > 0 {
			row = append(row, cmp.Or(v.Group, "-"))
		}
		if wide {
			row = append(row, yesNo(v.Thin), written, humanize.IBytes(v.DisksBytes), snapshotsCell(v), inSyncCell(v),
				v.Domain, v.Serial, cmp.Or(v.Labels.String(), "-"))
		}
		tw.AppendRow(append(row, origins.cell(v)...))
	}
	tw.Render()
	printLimited(w, s)
}

func hostsCell(s *report.LocalStatus, v *report.VolumeStatus) string {
	switch {
	case v.Access == report.AccessHosts:
		return strings.Join(v.Attached, ",")
	case v.Access == report.AccessNobody, !s.HasSAN():
		return "(none)"
	}
	return "(all)"
}

func snapshotsCell(v *report.VolumeStatus) string {
	switch {
	case v.Space == nil:
		return "0"
	case !v.Space.Known:
		return "?"
	}
	return fmt.Sprint(v.Space.Snapshots)
}

// currentDisks returns the in-sync disks without those that have lost their data. The metadata
// lists such disks as long as the volume cannot do without them.
func currentDisks(v *report.VolumeStatus) raid.DiskSet {
	return v.InSync.Minus(v.Behind).Minus(v.GivenUp)
}

func inSyncCell(v *report.VolumeStatus) string {
	return fmt.Sprintf("%d/%d", len(currentDisks(v)), len(v.InSync)+len(v.Stale))
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}
