package fence

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"clade/cluster/refusal"
)

// backend gathers evidence and changes access. The agent draws the conclusions.
type backend interface {
	// inspect returns what each volume says about a host, or about this machine if host is empty.
	// It returns no evidence about a machine that is no host, and an error for an unknown name.
	inspect(ctx context.Context, host string) ([]evidence, error)
	// admit lets a host write. If that is this machine, it keeps a record, and never undoes a
	// fence that has come after an earlier record.
	admit(ctx context.Context, host string) error
	// exclude returns when no write of a host can take effect. It fails if this machine is fenced.
	exclude(ctx context.Context, host string) error
	// ready returns an error if the configuration would make exclude fail.
	ready(ctx context.Context) error
	// unlisted returns the shared volumes that the options lack, as far as it can find out.
	unlisted(ctx context.Context) []string
}

// evidence is what one volume, and this boot's records, say about a host.
type evidence struct {
	volume   string
	isSelf   bool // the host is this machine
	mayWrite bool
	fenced   bool // its access was revoked, rather than never granted or merely cleared
	stranger bool // it is known never to have had access
	used     bool // it is this machine, and may have written to the volume since its boot
}

// agent has the rules of the actions, for all back ends.
type agent struct {
	backend
	host        string
	out, errOut io.Writer
}

func (a *agent) on(ctx context.Context) error {
	before, err := a.inspect(ctx, a.host)
	if err != nil {
		return err
	}
	if e := find(before, func(e evidence) bool { return e.fenced && e.used }); e != nil {
		return errStale(a.host, e.volume)
	}
	if err := a.admit(ctx, a.host); err != nil {
		return err
	}
	after, err := a.inspect(ctx, a.host)
	if err != nil {
		return err
	}
	if e := find(after, func(e evidence) bool { return !e.mayWrite }); e != nil {
		return fmt.Errorf("host %s was fenced from %s again immediately", a.host, e.volume)
	}
	a.warnOfUnlisted(ctx)
	fmt.Fprintln(a.out, "Success: ON")
	return nil
}

func errStale(host, volume string) error {
	return fmt.Errorf("host %s was fenced from %s, and may still hold old writes: restart it with 'reboot -fn'",
		host, volume)
}

// off also excludes a host that seems fenced: an earlier attempt may have ended before the host's
// last writes did.
func (a *agent) off(ctx context.Context) error {
	before, err := a.inspectUser(ctx)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(before, func(e evidence) bool { return e.isSelf }) {
		return fmt.Errorf("host %s is this machine, which does not fence itself", a.host)
	}
	if err := a.exclude(ctx, a.host); err != nil {
		return err
	}
	after, err := a.inspect(ctx, a.host)
	if err != nil {
		return err
	}
	if e := find(after, mayWrite); e != nil {
		return fmt.Errorf("host %s can still write to %s: it was unfenced or attached again", a.host, e.volume)
	}
	a.warnOfUnlisted(ctx)
	fmt.Fprintln(a.out, "Success: OFF")
	return nil
}

// inspectUser fails for a host that has never used the volumes. Its name is probably mistyped, and
// calling it fenced would let the cluster take over from the host that was meant.
func (a *agent) inspectUser(ctx context.Context) ([]evidence, error) {
	all, err := a.inspect(ctx, a.host)
	if err == nil && len(all) > 0 && !slices.ContainsFunc(all, func(e evidence) bool { return !e.stranger }) {
		err = fmt.Errorf("host %s was never attached to these volumes; correct its name, or run: %s", a.host,
			refusal.Command("volume", "attach", all[0].volume, a.host))
	}
	return all, err
}

func (a *agent) status(ctx context.Context) error {
	all, err := a.inspect(ctx, a.host)
	switch {
	case err != nil:
		return err
	case slices.ContainsFunc(all, mayWrite):
		fmt.Fprintln(a.out, "Status: ON")
		return nil
	}
	fmt.Fprintln(a.out, "Status: OFF")
	return errOff
}

func (a *agent) monitor(ctx context.Context) error {
	own, err := a.inspect(ctx, "")
	if err != nil {
		return err
	}
	if e := find(own, func(e evidence) bool { return e.fenced }); e != nil {
		return errNotAdmitted(e.volume)
	}
	if err := a.ready(ctx); err != nil {
		return err
	}
	a.warnOfUnlisted(ctx)
	if fault := watchdogFault(); fault != "" && len(own) > 0 {
		fmt.Fprintf(a.errOut, "warning: this host would not reset after a fence: %s\n", fault)
	}
	return nil
}

func errNotAdmitted(volume string) error {
	return fmt.Errorf("this machine is not registered with %s, or not attached to it, so it cannot fence: "+
		"it needs the action on, after a restart if it was fenced", volume)
}

func (a *agent) warnOfUnlisted(ctx context.Context) {
	if names := slices.Compact(slices.Sorted(slices.Values(a.unlisted(ctx)))); len(names) > 0 {
		fmt.Fprintf(a.errOut, "warning: these hosts also share %s, where a fenced host can still write; "+
			"add each shared volume to the option volumes\n", strings.Join(names, ", "))
	}
}

func mayWrite(e evidence) bool { return e.mayWrite }

// find returns the first item that matches, or nil.
func find[T any](all []T, matches func(T) bool) *T {
	if i := slices.IndexFunc(all, matches); i >= 0 {
		return &all[i]
	}
	return nil
}
