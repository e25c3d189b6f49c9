package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/local/datadir"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/cluster/setup"
	"clade/cmd/clade/internal/ctl"
)

// A machine that boots without the file system of its data directory looks reinstalled. This file
// lets join wait for the mount if it can tell, and continue whenever the directory returns.

var errStartOver = errors.New("the data directory has changed")

// rejoins reports whether the command may replace its node at any time, without an operator.
func (f *nodeFlags) rejoins() bool { return f.joins.replace && f.script.secretFile != "" && !f.dryRun }

// awaitMount keeps a machine from replacing its node while the data directory is only unmounted.
func (f *nodeFlags) awaitMount(cmd *cobra.Command) error {
	if !f.joins.replace || f.joins.replaceID != 0 {
		return nil
	}
	return ctl.LocalError(f.retry(cmd, func(context.Context) error { return setup.CheckMounted(f.dir) }))
}

// directoryReturned reports whether a join should end because the data directory now holds a node.
func (f *nodeFlags) directoryReturned() bool {
	prepared, _ := setup.IsPrepared(f.dir) // the join reports an unreadable directory
	return prepared && f.rejoins() && (f.serve || f.script.ifNotExists)
}

// unlessMounted returns the error of a join, unless the node's directory has appeared meanwhile.
func (f *nodeFlags) unlessMounted(err error) error {
	if f.directoryReturned() && !f.joins.interrupted {
		return errStartOver
	}
	return err
}

// superviseNode runs the guardian in this process, so that the machine can join again if its data
// directory turns out to be obsolete.
func (f *nodeFlags) superviseNode(cmd *cobra.Command, s *serveFlags) error {
	id, err := datadir.LoadIdentity(f.dir)
	if err != nil {
		return ctl.LocalError(err)
	}
	switch err = s.runGuardian(cmd); {
	case err == nil:
		return nil
	case holdsOtherNode(f.dir, id):
		return errStartOver
	}
	if failure, ok := errors.AsType[*refusal.Failure](err); !ok || failure.Code != refusal.Refused {
		return err
	}
	return cmp.Or(f.leaveIfReplaced(cmd), err)
}

// leaveIfReplaced archives the data directory of a node that was replaced, and then returns
// errStartOver. It waits until the cluster would let this machine replace the successor.
func (f *nodeFlags) leaveIfReplaced(cmd *cobra.Command) error {
	node, err := setup.Inspect(f.dir)
	if err != nil {
		return nil //nolint:nilerr // the caller has reported it
	}
	members := f.joins.peers
	if len(members) == 0 {
		members = []string{f.joins.addr}
	}
	opt := f.joinOptions(cmd, node.Config)
	opt.Config.MoveTo(cmp.Or(f.advertise, node.Config.Advertise))
	var archive string
	err = f.retry(cmd, func(ctx context.Context) (err error) {
		archive, err = node.ArchiveIfReplaced(ctx, members, opt)
		return err
	})
	if err != nil || archive == "" {
		return ctl.LocalError(err)
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "node %s was replaced while this data directory was away, and joins again; "+
		"its previous files are now in %s\n", node.Identity.Name, archive)
	f.joins.noCreate = true
	return errStartOver
}

func holdsOtherNode(dir string, id datadir.Identity) bool {
	now, err := datadir.LoadIdentity(dir)
	return err == nil && now.Key != id.Key
}

// hidden is closed when another node's directory is mounted over that of a running node, which
// would otherwise write its files there.
func hidden(ctx context.Context, dir string, id datadir.Identity) <-chan struct{} {
	changed := make(chan struct{})
	go func() {
		for poll.Sleep(ctx, time.Second) {
			if holdsOtherNode(dir, id) {
				close(changed)
				return
			}
		}
	}()
	return changed
}
