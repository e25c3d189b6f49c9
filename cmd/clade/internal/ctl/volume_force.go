package ctl

import (
	"cmp"
	"context"
	"fmt"
	"io"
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
	"clade/cluster/timetext"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
	"clade/raid"
)

// forcePlan is what clade volume force --dry-run --json prints.
type forcePlan struct {
	Volume string `json:"volume"`
	Name   string `json:"name"`
	*membership.Forcing
	BehindSinceMs int64                 `json:"behind_since_ms,omitempty"` // the age of the old data
	GoneSinceMs   map[raid.DiskID]int64 `json:"gone_since_ms,omitempty"`
	Clones        []string              `json:"clones,omitempty"` // that inherit blocks from it, directly or not

	Rewind      raid.DiskSet `json:"rewind,omitempty"`       // the whole volume returns to the contents of these disks
	Effects     []string     `json:"effects,omitempty"`      // of that, on what depends on the volume
	NoRewind    string       `json:"no_rewind,omitempty"`    // why old data cannot be used in that way
	CouldRewind bool         `json:"could_rewind,omitempty"` // but --old-data was not given
	Restored    raid.DiskSet `json:"restored,omitempty"`     // stale disks that hold an older image

	KeepRunning string `json:"keep_running,omitempty"` // the owner, which knows what the stale disks have missed

	mapped bool        // the volume has a block map
	events []api.Event // see redundancyEvents
}

const volumeForceHelp = `Bring a volume back online after it has permanently lost more disks than its layout
tolerates.

Reads of lost blocks fail until the blocks are written again; they never return stale
data or zeros. The command shows how much may be lost, and asks before it changes
anything. The missing disks are discarded: if one returns, its shards are erased. If you
can bring a disk back, do that instead.

With --old-data, disks that missed the newest writes are used too. If they hold one
consistent state, as a rack that was cut off does, the whole volume is rewound to it,
with its snapshots. Otherwise old data is mixed with newer data and unreadable blocks,
which is refused for a volume that is thin or has had snapshots. The preview says which.

Without a rewind, such a volume may be lost entirely. So if it can be rewound, the command
requires either --old-data or --no-rewind.

If disks were restored from older images, and the current ones are lost, --old-data rewinds
the volume to the images. If the volume was already written to after such a restore, it has
two histories: --dry-run compares them, and --keep chooses one.

After a power cut in which too many disks lost their caches, --old-data rewinds the volume if
its disks hold one consistent state. Otherwise it keeps every data block and recomputes the
parity. With --all instead of VOLUME, it does that for every volume whose disks lost writes.

Exit codes: 0 the volume is served, 4 not confirmed, not necessary or not possible.`

// forceFlags are the flags of clade volume force.
type forceFlags struct {
	dryRun, oldData, noRewind bool
	all                       bool
	name, keep                string
}

func (f forceFlags) check(cmd *cobra.Command) error {
	switch {
	case f.oldData && f.noRewind:
		return cli.WrongUsage(cmd, "give either --old-data or --no-rewind")
	case f.all && (!f.oldData || f.keep != ""):
		return cli.WrongUsage(cmd, "--all needs --old-data, and cannot be combined with --keep")
	case f.keep == "":
	case f.keep != keepOriginal && f.keep != keepRestored:
		return cli.WrongUsage(cmd, "--keep must be original or restored")
	case f.oldData || f.noRewind:
		return cli.WrongUsage(cmd, "--keep cannot be combined with --old-data or --no-rewind")
	}
	return nil
}

// confirm shows the preview and asks for the volume's name, unless --confirm has given it.
func (f forceFlags) confirm(cmd *cobra.Command, v *report.VolumeStatus, discarded string,
	preview func(io.Writer)) (err error) {
	name := f.name
	if name == "" {
		preview(cmd.ErrOrStderr())
		name, err = AskName(cmd, fmt.Sprintf("To discard %s permanently, type %s: ", discarded, v.Name), v.Name)
	}
	if err == nil && name != v.Name {
		return refusal.Fail(refusal.Refused, "", "the volume is called %s, not %s; nothing was done", v.Name, name)
	}
	return err
}

func volumeForceCommand(env *commandEnv) *cobra.Command {
	var flags forceFlags
	cmd := &cobra.Command{
		Use: "force VOLUME", Short: "Bring a volume back online after it has permanently lost too many disks",
		Args: cli.ExactArgs(1),
		Long: volumeForceHelp,
		Example: "  clade volume force db --dry-run\n  clade volume force db\n  clade volume force db --confirm db\n" +
			"  clade volume force --all --old-data --confirm all",
		RunE: about(env, findVolume, func(cmd *cobra.Command, _ []string, s *report.LocalStatus,
			v *report.VolumeStatus) error {
			if err := flags.check(cmd); err != nil {
				return err
			}
			r := rescue{node: env.node, volume: v}
			if v.WentBack != nil && v.Forcing != nil {
				return r.chooseSide(cmd, env.out, s, flags)
			}
			if flags.keep != "" {
				return refusal.Fail(refusal.Refused, "See: clade status",
					"volume %s has only one history, so there is nothing to choose", named(v))
			}
			if err := mayForce(s, v, flags.oldData); err != nil {
				return err
			}
			p := planForce(s, v)
			rewound := planForce(s, v)
			switch err := r.planRewind(cmd.Context(), rewound); {
			case !flags.oldData:
				p.CouldRewind = len(rewound.Rewind) > 0
				p.Restored = rewound.Restored
				if err := p.checkNoRewindSaves(v, err); err != nil && !flags.noRewind {
					return err
				}
			case err != nil:
				return err
			default:
				p = rewound
				if err := p.mayUseOldData(v); err != nil {
					return err
				}
			}
			p.date(r.redundancyEvents(cmd.Context()))
			c := &membership.Force{Vol: v.ID, Epoch: p.Epoch, Ver: p.Ver, Gone: p.Gone, OldData: flags.oldData,
				Rewind: p.Rewind}
			if flags.dryRun {
				if _, err := env.node.plan(cmd.Context(), c); err != nil {
					return err
				}
			}
			preview := func(w io.Writer) { p.write(w, flags.oldData) }
			if flags.dryRun {
				return env.out.print(cmd, p, preview)
			}
			if flags.name == v.Name && p.KeepRunning != "" {
				warn(cmd, p.keepRunningText())
			}
			if err := flags.confirm(cmd, v, v.Forcing.Gone.Text(), preview); err != nil {
				return err
			}
			if err := env.node.propose(cmd.Context(), c); err != nil {
				return err
			}
			v, text, err := r.awaitOutcome(cmd.Context(), p)
			if err != nil {
				return err
			}
			return env.out.print(cmd, v, func(w io.Writer) { fmt.Fprintln(w, cli.Wrap(text, "  ", cli.Columns)) })
		}),
	}
	addForceAll(cmd, env, &flags)
	cli.DryRunFlag(cmd, &flags.dryRun, "show what would be lost, and change nothing")
	cmd.Flags().StringVar(&flags.name, "confirm", "", "name of the volume, instead of typing it when asked")
	cmd.Flags().BoolVar(&flags.oldData, "old-data", false,
		"where data is lost, return stale data instead of errors, if a disk has any")
	cmd.Flags().BoolVar(&flags.noRewind, "no-rewind", false,
		"keep the newest data of a thin or snapshotted volume, at the risk of losing all of it")
	cmd.Flags().StringVar(&flags.keep, "keep", "", "which of two histories to keep: original or restored")
	return cmd
}

// mayForce says why a volume is not forced.
func mayForce(s *report.LocalStatus, v *report.VolumeStatus, oldData bool) error {
	f := v.Forcing
	switch {
	case f == nil:
		return refusal.Fail(refusal.Refused, "", "volume %s is served, so it need not be forced", named(v))
	case f.Resyncing:
		return refusal.Fail(refusal.Refused, "", "%s", forcedText(v))
	case f.Needless:
		return refusal.Fail(refusal.Refused, "See why it is not served: clade status",
			"volume %s has enough disks: forcing it would only lose data", named(v))
	case f.OldDataOnly && len(f.Behind) == 0:
		return refusal.Fail(refusal.Refused, bringBackAdvice(v),
			"no working disk has data of volume %s", named(v))
	case f.OldDataOnly && !oldData:
		return refusal.Fail(refusal.Refused,
			"To use the old data: "+refusal.Command("volume", "force", v.Address, "--old-data"),
			"no working disk has all writes of volume %s; %s old data", named(v), have(f.Behind))
	}
	return nil
}

func bringBackAdvice(v *report.VolumeStatus) string {
	return "Bring back " + v.Forcing.Gone.Union(v.Forcing.Missing).Text() + ". If that is impossible: " +
		v.DeleteCommand()
}

func have(disks raid.DiskSet) string {
	if len(disks) == 1 {
		return disks.Text() + " has"
	}
	return disks.Text() + " have"
}

func planForce(s *report.LocalStatus, v *report.VolumeStatus) *forcePlan {
	p := &forcePlan{Volume: v.Address, Name: v.Name, Forcing: v.Forcing, GoneSinceMs: map[raid.DiskID]int64{}}
	p.mapped = v.Space != nil
	if len(p.Behind)+len(p.Missing) > 0 && v.Active && !p.OldDataOnly {
		p.KeepRunning = v.OwnerName
	}
	p.Clones = slices.Clone(v.Clones)
	for i := range s.Volumes { // a clone comes after its parent
		if x := &s.Volumes[i]; slices.Contains(p.Clones, x.Name) {
			p.Clones = append(p.Clones, x.Clones...)
		}
	}
	for i := range s.Disks {
		d := &s.Disks[i]
		if !p.Gone.Has(d.ID) {
			continue
		}
		for _, key := range []string{fmt.Sprintf("disk-%d", d.ID), fmt.Sprintf("node-%d", d.Node)} {
			if at := s.SinceMs[key]; at != 0 && p.GoneSinceMs[d.ID] == 0 {
				p.GoneSinceMs[d.ID] = at
			}
		}
	}
	return p
}

// rescue plans and follows the forcing of one volume.
type rescue struct {
	node   *Target
	volume *report.VolumeStatus // its status before it was forced
}

// redundancyEvents returns when the disks of a volume were dropped and resynced. It returns nothing
// if the node cannot tell, which must not prevent a rescue.
func (r rescue) redundancyEvents(ctx context.Context) (events []api.Event) {
	q := api.EventQuery{Volume: fmt.Sprintf("id:%d", r.volume.ID), Kind: api.EventDegraded + "," + api.EventInSync}
	_ = r.node.request(func(c *client.Client) error {
		list, err := c.Events().List(ctx, q)
		if err == nil {
			events = list.Events
		}
		return err
	})
	return events
}

// date fills in how old the old data is.
func (p *forcePlan) date(events []api.Event) {
	p.events = events
	used := p.Behind
	if len(p.Rewind) > 0 {
		used = used.And(p.Rewind)
	}
	if len(used.And(p.Restored)) == 0 {
		p.BehindSinceMs = droppedAtMs(events, used)
	}
}

// droppedAtMs returns when the first of some stale disks was dropped, or 0 unless the events say
// that of each disk.
func droppedAtMs(events []api.Event, stale raid.DiskSet) (firstMs int64) {
	last := map[raid.DiskID]api.Event{}
	for _, e := range events {
		for _, d := range e.Disks {
			last[raid.DiskID(d)] = e
		}
	}
	for _, d := range stale {
		if last[d].Kind != api.EventDegraded {
			return 0
		}
		firstMs = min(cmp.Or(firstMs, last[d].TimeMs), last[d].TimeMs)
	}
	return firstMs
}

func sinceText(ms int64) string {
	if ms == 0 {
		return ""
	}
	return " since " + timetext.Local(ms)
}

func (p *forcePlan) write(w io.Writer, oldData bool) {
	var says []string
	for _, d := range p.Whole {
		says = append(says, fmt.Sprintf("Disk %d has all writes.", d))
	}
	for _, d := range p.Restored {
		fate := "; its shards will be erased"
		if oldData && len(p.Rewind) == 0 {
			fate = ", so its data is of unknown age"
		}
		says = append(says, fmt.Sprintf("Disk %d has lost writes in a restore or a power cut%s.", d, fate))
	}
	for _, d := range p.Behind.Minus(p.Restored) {
		says = append(says, fmt.Sprintf("Disk %d lacks writes%s.", d,
			cmp.Or(sinceText(droppedAtMs(p.events, raid.DiskSet{d})), " since an unknown time")))
	}
	for _, d := range p.Missing {
		says = append(says, fmt.Sprintf("Disk %d had missed writes, and is missing.", d))
	}
	for _, d := range p.Gone {
		says = append(says, fmt.Sprintf("Disk %d is missing%s.", d, sinceText(p.GoneSinceMs[d])))
	}
	line := func(f string, a ...any) { fmt.Fprintln(w, cli.Wrap(fmt.Sprintf(f, a...), "  ", cli.Columns)) }
	line("%s (%s): %s", p.Volume, p.Name, strings.Join(says, " "))
	switch {
	case p.Unsure:
		line("This list may be wrong, because the cluster was recovered from older metadata; the contents of the "+
			"disks decide. Disks that have missed writes according to this list keep their data. Other disks that "+
			"have missed writes are erased, and data that only they had is lost. "+
			"If no disk has all writes, nothing is changed%s.",
			map[bool]string{true: ", unless a disk of the first kind works"}[oldData])
	case len(p.Rewind) > 0:
		line("The whole volume will be rewound to the contents of %s, as after a power cut. All writes%s "+
			"are discarded; their amount is unknown.", p.Rewind.Text(),
			cmp.Or(sinceText(p.BehindSinceMs), " since then"))
		for _, effect := range p.Effects {
			line("%s", effect)
		}
		return
	case oldData:
		if p.NoRewind != "" {
			line("The volume cannot be rewound to one consistent state: %s.", p.NoRewind)
		}
		if p.NoRewind != "" && len(p.Missing) > 0 {
			line("Bring back %s first if you can: a rewind may then be possible.", p.Missing.Text())
		}
		line("%s", p.oldDataText())
	case p.mapped && p.DoubtBytes > 0:
		line("The volume is thin or has had snapshots, so all of its %s and its snapshots may be lost.",
			humanize.IBytes(p.DoubtBytes))
		if len(p.Missing) > 0 {
			line("Bring back %s first if you can: a rewind with --old-data may then save it.", p.Missing.Text())
		}
	default:
		line("%s are safe. Of the other %s, some may be lost: reading lost data fails until they are written again.", humanize.IBytes(p.SafeBytes),
			humanize.IBytes(p.DoubtBytes))
	}
	if p.CouldRewind {
		line("Instead, --old-data would keep all of the volume readable, by rewinding it to an older state. " +
			"That is no longer possible after this command.")
	}
	if len(p.Clones) > 0 {
		line("Its clones also lose the lost blocks that they have not overwritten: %s.", strings.Join(p.Clones, ", "))
	}
	if p.Empty > 0 {
		line("The volume accepts writes again when %s.", moreDisks(p.Empty))
	}
	if p.KeepRunning != "" {
		line("%s", p.keepRunningText())
	}
}

func (p *forcePlan) keepRunningText() string {
	return "Do not restart or drain " + p.KeepRunning + " until the volume is resynced, or more blocks may be lost."
}

// oldDataText says what is left of the volume if its stale disks keep their contents.
func (p *forcePlan) oldDataText() string {
	var says []string
	if p.SafeBytes > 0 {
		says = append(says, humanize.IBytes(p.SafeBytes)+" are safe.")
	}
	if p.OldBytes > 0 {
		says = append(says, humanize.IBytes(p.OldBytes)+" may return old data, possibly from different times.")
	}
	if lost := p.DoubtBytes - p.OldBytes; lost > 0 {
		says = append(says, fmt.Sprintf("Up to %s of %s will be unreadable until they are written again, "+
			"in small pieces throughout the volume.", humanize.IBytes(lost), humanize.IBytes(p.SafeBytes+p.DoubtBytes)))
	}
	return strings.Join(says, " ")
}

// moreDisks completes "the volume takes writes again when ...", for a volume with too few disks.
func moreDisks(n int) string {
	if n == 1 {
		return "it has one more disk: bring a lost disk back, or replace it with clade disk replace"
	}
	return fmt.Sprintf("it has %d more disks: bring lost disks back, or replace them with clade disk replace", n)
}

// AskName asks for the name of what is about to be changed permanently.
func AskName(cmd *cobra.Command, question, name string) (string, error) {
	fmt.Fprint(cmd.ErrOrStderr(), question)
	line, err := cli.ReadAnswer(cmd)
	if line = strings.TrimSpace(line); err != nil && line == "" {
		fmt.Fprintln(cmd.ErrOrStderr())
		return "", refusal.Fail(refusal.Refused, "In a script: --confirm "+refusal.Quote(name),
			"not confirmed; nothing was done")
	}
	return line, nil
}

// forcedWait is how long the command waits for a forced volume to be served. The new owner waits some seconds for a disk that was given up,
// in case it is back.
const forcedWait = 40 * time.Second

// awaitOutcome waits until a plan has taken effect, and says what has happened.
func (r rescue) awaitOutcome(ctx context.Context, p *forcePlan) (now *report.VolumeStatus, text string, err error) {
	if len(p.Rewind) > 0 {
		return r.awaitRewound(ctx)
	}
	if now, err = r.awaitForced(ctx); err != nil {
		return nil, "", err
	}
	text = forcedText(now)
	if p.NoRewind != "" && !p.Unsure { // --confirm has skipped the preview
		text += ". " + p.oldDataText()
	}
	return now, text, nil
}

// awaitForced waits until a forced volume is served, or is being filled up.
func (r rescue) awaitForced(ctx context.Context) (now *report.VolumeStatus, err error) {
	v := r.volume
	defer r.node.notices.sayIfInterrupted()()
	done := poll.Until(ctx, forcedWait, func() bool {
		now, err = r.node.volumes().changed(ctx, v)
		return err == nil && (now.Forcing == nil || (now.Forcing.Resyncing && now.Forcing.Empty > 0))
	})
	switch err = cmp.Or(ctx.Err(), err); {
	case err != nil || done || now.Active:
		return now, err
	case now.Forcing.Unsure:
		return nil, refusal.Fail(refusal.Failed, fmt.Sprintf("Bring back one of %s: clade disk attach", v.Forcing.Gone.Text()),
			"volume %s is not served: probably no working disk has all writes. The disks keep their data", named(v))
	}
	return nil, refusal.Fail(refusal.Failed, "See: clade status", "volume %s is not served yet", named(v))
}

func forcedText(v *report.VolumeStatus) string {
	switch f := v.Forcing; {
	case f == nil:
		return fmt.Sprintf("volume %s is served; now replace the lost disks: clade disk replace", named(v))
	case f.Empty > 0:
		return fmt.Sprintf("volume %s can be read where its disks have the data; it accepts writes again when %s",
			named(v), moreDisks(f.Empty))
	}
	return fmt.Sprintf("volume %s is being resynced, and accepts writes again when that is done: clade status --watch",
		named(v))
}
