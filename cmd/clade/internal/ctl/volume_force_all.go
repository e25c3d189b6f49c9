package ctl

import (
	"cmp"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

// confirmAll is what an operator types to confirm clade volume force --all.
const confirmAll = "all"

// sideDecision is the plan for one volume of clade volume force --all.
type sideDecision struct {
	rescue
	plan    *sidePlan
	command *membership.KeepSide
}

// forceAll continues with the older data of every volume that is stopped because its disks have
// lost writes. A volume that cannot be forced does not hold up the others.
func forceAll(cmd *cobra.Command, env *commandEnv, flags forceFlags) error {
	s, err := env.node.Status(cmd.Context())
	if err != nil {
		return err
	}
	decisions, failures := planAll(cmd, env.node, s)
	if len(decisions) == 0 && len(failures) == 0 {
		return refusal.Fail(refusal.Refused, "See: clade status", "no volume is stopped because its disks lost writes")
	}
	if len(decisions) == 0 {
		return joinFailures(cmd, failures)
	}
	var plans []*sidePlan
	for _, d := range decisions {
		plans = append(plans, d.plan)
	}
	preview := func(w io.Writer) {
		for _, p := range plans {
			p.write(w)
		}
	}
	if flags.dryRun {
		err := env.out.print(cmd, plans, preview)
		return cmp.Or(err, joinFailures(cmd, failures))
	}
	if err := flags.confirmAll(cmd, preview); err != nil {
		return err
	}
	return applyAll(cmd, env.out, decisions, failures)
}

// planAll previews each volume that went back in time, and says why it leaves some out.
func planAll(cmd *cobra.Command, node *Target, s *report.LocalStatus) (decisions []sideDecision, failures []error) {
	for i := range s.Volumes {
		v := &s.Volumes[i]
		if v.WentBack == nil || v.Forcing == nil {
			continue
		}
		d := sideDecision{rescue: rescue{node: node, volume: v}}
		err := d.prepare(cmd, s)
		if err != nil {
			failures = append(failures, err)
			continue
		}
		decisions = append(decisions, d)
	}
	return decisions, failures
}

func (d *sideDecision) prepare(cmd *cobra.Command, s *report.LocalStatus) (err error) {
	v := d.volume
	if awaited := v.WentBack.Awaited; len(awaited) > 0 {
		return refusal.Fail(refusal.Refused,
			"If that is lost permanently: "+refusal.Command("volume", "force", v.Address, "--old-data"),
			"volume %s is left out, because %s may have its current data", named(v), s.Located(awaited))
	}
	if d.plan, err = d.planSides(cmd.Context(), s, ""); err != nil {
		return err
	}
	if d.command, err = d.plan.command(v, true); err != nil {
		return err
	}
	_, err = d.node.plan(cmd.Context(), d.command)
	return err
}

func (f forceFlags) confirmAll(cmd *cobra.Command, preview func(io.Writer)) (err error) {
	word := f.name
	if word == "" {
		preview(cmd.ErrOrStderr())
		word, err = AskName(cmd, "To discard those writes permanently, type "+confirmAll+": ", confirmAll)
	}
	if err == nil && word != confirmAll {
		return refusal.Fail(refusal.Refused, "", "--all is confirmed with %s, not %s; nothing was done",
			confirmAll, word)
	}
	return err
}

// applyAll proposes all decisions before it waits for any, because each takes some seconds.
func applyAll(cmd *cobra.Command, out output, decisions []sideDecision, failures []error) error {
	var proposed []sideDecision
	for _, d := range decisions {
		if err := d.node.propose(cmd.Context(), d.command); err != nil {
			failures = append(failures, err)
			continue
		}
		proposed = append(proposed, d)
	}
	volumes, texts := []*report.VolumeStatus{}, []string{}
	for _, d := range proposed {
		now, text, err := d.awaitSide(cmd.Context(), d.command)
		if err != nil {
			failures = append(failures, err)
			continue
		}
		volumes, texts = append(volumes, now), append(texts, text)
	}
	err := out.print(cmd, volumes, func(w io.Writer) {
		for _, text := range texts {
			fmt.Fprintln(w, cli.Wrap(text, "  ", cli.Columns))
		}
	})
	return cmp.Or(err, joinFailures(cmd, failures))
}

// joinFailures prints all errors but the last, and returns that one.
func joinFailures(cmd *cobra.Command, failures []error) error {
	if len(failures) == 0 {
		return nil
	}
	for _, err := range failures[:len(failures)-1] {
		warn(cmd, err.Error())
	}
	return failures[len(failures)-1]
}

// addForceAll lets the command take --all instead of a volume.
func addForceAll(cmd *cobra.Command, env *commandEnv, flags *forceFlags) {
	forceOne, oneVolume := cmd.RunE, cmd.Args
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		switch {
		case !flags.all:
			return oneVolume(cmd, args)
		case len(args) > 0:
			return cli.WrongUsage(cmd, "give either VOLUME or --all")
		}
		return flags.check(cmd)
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if flags.all {
			return forceAll(cmd, env, *flags)
		}
		return forceOne(cmd, args)
	}
	cmd.Flags().BoolVar(&flags.all, "all", false, "with --old-data: every volume whose disks have lost writes")
}
