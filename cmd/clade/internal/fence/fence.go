// Package fence is fence_clade, a fence agent for Pacemaker and dlm. It revokes and restores a
// host's access to volumes, through the admin API or through their NVMe reservations.
//
// options.go parses the request, and metadata.go describes the options to Pacemaker. agent.go has
// the rules of the actions, above the back ends in api.go and reservation.go. watchdog.go decides
// whether this host has to reset, from the records that 'on' has left (records.go).
package fence

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/poll"
	"clade/cluster/refusal"
)

// Program is the name under which the clade program is the fence agent.
const Program = "fence_clade"

// The exit codes of fence agents. Wrong usage is a failure too, since 2 says that a host is fenced.
const (
	exitFailed = 1
	exitOff    = 2
)

// errOff is the result of a question about a host that is fenced.
var errOff = errors.New("the host is fenced")

// Arguments returns the arguments of the clade program, given its whole command line. Under the agent's name they begin with the agent's command.
func Arguments(line []string) []string {
	if filepath.Base(line[0]) == Program {
		return append([]string{"fence"}, line[1:]...)
	}
	return line[1:]
}

// NewCommand returns 'clade fence'.
func NewCommand() *cobra.Command {
	o := &options{}
	cmd := &cobra.Command{
		Use: "fence", Short: "The fence agent for Pacemaker and dlm, also called " + Program,
		Long: `The fence agent for Pacemaker and dlm. The program is this command when it is called
` + Program + `.

'off' detaches a host from the volumes, and succeeds only when none of its writes can
take effect any more. 'on' attaches it. The hosts must be known: 'clade host add'.
On an NVMe/TCP host, 'on' also runs 'clade host connect' for each volume.
Without flags, options are read from standard input, as lines such as action=off.

With --via reservation, NVMe/TCP hosts need neither the admin API nor a token. The volumes
must be attached and connected. 'on' registers this machine with their reservations, and
'off' removes another host's registration, so that it can only read.

A host that was fenced cannot unfence itself until it has restarted. Until then, a name
in --volumes also stands for the volume that had the name at this host's 'on'.

Actions: on, off, status, monitor, list, validate-all, metadata, and check. check is
for the watchdog: has this host been fenced since its last 'on'?

Exit codes:
  0  done; status, check: the host is not fenced
  1  failed, or wrong usage
  2  status, check: the host is fenced`,
		Example: `  ` + Program + ` --action status --plug db1 --volumes e7.1,e7.2 \
    --api https://10.0.0.1:7772,https://10.0.0.2:7772 --token-file /etc/clade.token`,
		DisableFlagParsing: true, // cobra's errors would end with exit code 2
		RunE: func(cmd *cobra.Command, args []string) error {
			err := o.read(cmd.Flags(), args, cmd.InOrStdin())
			if help, _ := cmd.Flags().GetBool("help"); help && err == nil {
				return cmd.Help()
			}
			if err == nil {
				err = o.run(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr())
			}
			switch {
			case errors.Is(err, errOff):
				return refusal.Fail(exitOff, "", "")
			case err != nil:
				return refusal.Fail(exitFailed, "", "%s", err)
			}
			return nil
		},
	}
	o.addFlags(cmd.Flags())
	return cmd
}

// run executes the action.
func (o *options) run(ctx context.Context, out, errOut io.Writer) error {
	if o.action == actionMetadata {
		return writeMetadata(out)
	}
	if err := o.valid(); err != nil || o.action == actionValidate {
		return err
	}
	timeout := o.timeout
	if o.action == actionOff {
		poll.Sleep(ctx, time.Duration(o.delay)*time.Second)
		if o.resetVolume != "" {
			timeout += o.resetWait
		}
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(timeout)*time.Second)
	defer cancel()
	switch o.action {
	case actionCheck:
		return records(o.stateDir).check(ctx, out)
	case actionList:
		return o.cluster.list(ctx, o.volumes(), out)
	}
	b, err := o.backend(ctx)
	if err != nil {
		return err
	}
	a := &agent{backend: b, host: o.plug, out: out, errOut: errOut}
	switch o.action {
	case actionOn:
		return a.on(ctx)
	case actionOff:
		return a.off(ctx)
	case actionStatus:
		return a.status(ctx)
	case actionMonitor:
		return a.monitor(ctx)
	}
	return fmt.Errorf("action %q is not implemented", o.action)
}

func (o *options) backend(ctx context.Context) (backend, error) {
	if o.via == viaReservation {
		return newReservationBackend(ctx, o)
	}
	return newAPIBackend(o)
}
