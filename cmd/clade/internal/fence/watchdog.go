package fence

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"clade/cluster/host/machine"
)

// loss is a back end's evidence that this host has lost a volume since its 'on'.
type loss struct {
	host, volume string
	fenced       bool // by another host, rather than detached by an administrator
	retired      bool // a later 'on' no longer lists the volume
	use          func() deviceUse
}

// deviceUse says what this host does with a volume's block device.
type deviceUse int

const (
	useUnknown deviceUse = iota // there is no device, but a program may reach the volume without one
	useIdle                     // it is neither mounted nor held by LVM or the like
	useClaimed
)

// needsReset is the watchdog's rule, for all back ends. A fenced host always resets, because only
// its next boot readmits it. A mere detach resets only a host that may still use the volume.
func (l loss) needsReset() bool {
	if l.fenced {
		return true
	}
	use := l.use()
	return use == useClaimed || (use == useUnknown && !l.retired)
}

// watched is a record of either back end.
type watched interface {
	losses(ctx context.Context) ([]loss, error)
}

// deviceChecks may outlive a check, which returns at the first fence. Tests wait for them.
var deviceChecks sync.WaitGroup

// check returns errOff if this host has to reset. A cluster that does not answer is another error,
// because its outage must not reset all hosts. The records are checked concurrently, so that one
// silent volume hides no fence.
func (dir records) check(ctx context.Context, out io.Writer) error {
	all, err := dir.all()
	type result struct {
		reset *loss
		err   error
	}
	results := make(chan result, len(all))
	for _, r := range all {
		deviceChecks.Go(func() {
			losses, err := r.losses(ctx)
			results <- result{find(losses, loss.needsReset), err}
		})
	}
	for range all {
		r := <-results
		if l := r.reset; l != nil {
			fmt.Fprintf(out, "host %s was fenced from %s, and has to restart\n", l.host, l.volume)
			return errOff
		}
		err = errors.Join(err, r.err)
	}
	return err
}

func (dir records) all() (all []watched, _ error) {
	attachments, err := readRecords[record](dir, recordSuffix)
	registrations, unreadable := readRecords[registration](dir, registrationSuffix)
	for i := range attachments {
		all = append(all, &attachments[i])
	}
	for i := range registrations {
		all = append(all, &registrations[i])
	}
	return all, errors.Join(err, unreadable)
}

// checkScript is the packaged test for the watchdog daemon.
const checkScript = "fence_clade_check"

// systemRoot is a variable for tests.
var systemRoot = "/"

// watchdogFault says why nothing would run the check on this host, or returns "".
func watchdogFault() string {
	names, _ := filepath.Glob(filepath.Join(systemRoot, "proc/[0-9]*/comm")) // the pattern is valid
	if !slices.ContainsFunc(names, func(path string) bool { return machine.Text(path) == "watchdog" }) {
		return "the watchdog daemon is not running; run: systemctl start watchdog"
	}
	_, err := os.Stat(filepath.Join(systemRoot, "etc/watchdog.d", checkScript))
	if err != nil && !strings.Contains(machine.Text(filepath.Join(systemRoot, "etc/watchdog.conf")), checkScript) {
		return "the watchdog daemon lacks the check; link /usr/share/clade/" + checkScript +
			" into /etc/watchdog.d, and restart the daemon"
	}
	return ""
}
