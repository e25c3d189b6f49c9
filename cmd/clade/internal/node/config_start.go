package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/prometheus/procfs"

	"clade/aoe/link"
	"clade/cluster/admin"
	"clade/cluster/local/config"
	"clade/cluster/local/datadir"
	"clade/cluster/local/keyring"
	"clade/cluster/resolve"
	"clade/cmd/clade/internal/ctl"
	"clade/store/raftlog"
)

// checkStart looks for what a node would find if it started now from dir. Mistakes in the
// configuration are an error. What this machine lacks is a warning, because that can change.
func checkStart(ctx context.Context, c *config.Config, dir string) (warnings []string, _ error) {
	warnings = append([]string{}, c.Notes...)
	warn := func(errs ...error) {
		for _, err := range errs {
			if err != nil {
				warnings = append(warnings, err.Error())
			}
		}
	}
	var invalid error
	asOwnerOf(dir, func() {
		var found []error
		found, invalid = admin.Check(dir, c)
		warn(found...)
	})
	if invalid != nil {
		return nil, invalid
	}
	for _, spec := range c.SAN {
		if _, err := link.Resolve(spec); errors.Is(err, link.ErrGone) {
			warn(fmt.Errorf("san: this machine has no interface %q; see: ip link", spec))
		} else if err != nil {
			warn(fmt.Errorf("san: %w", err))
		}
	}
	for _, path := range c.Disks {
		if !filepath.IsAbs(path) {
			path = filepath.Join(dir, path)
		}
		if _, err := os.Stat(path); err != nil {
			warn(fmt.Errorf("disks: %w", err))
		}
	}
	if _, err := os.Stat(filepath.Join(dir, datadir.IdentityFile)); errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Stat(filepath.Join(dir, datadir.RaftFile)); err != nil {
			return warnings, nil //nolint:nilerr // the file may be meant for another machine
		}
	}
	id, err := datadir.LoadIdentity(dir)
	if err == nil && c.Node != id.Name {
		return nil, errors.New(config.RenamedText(c.Node, id.Name))
	}
	warn(err)
	if keys, err := keyring.Open(dir); err == nil {
		warn(keys.Damage)
		if _, err := os.Stat(filepath.Join(dir, datadir.OwnKeyFile)); keys.Trusts() {
			warn(err)
		}
	} else {
		warn(err)
	}
	_, _, err = datadir.Disks(dir)
	warn(err, standsAlone(dir))
	asOwnerOf(dir, func() {
		if err := raftlog.Verify(filepath.Join(dir, datadir.RaftFile)); errors.Is(err, raftlog.ErrCorrupt) {
			warn(errors.New("the Raft log is damaged, so the node would not start; 'clade serve' says what to do"))
		} else if errors.Is(err, fs.ErrPermission) {
			warn(err)
		}
	})
	warn(checkListeners(ctx, c, dir)...)
	return warnings, nil
}

// checkListeners opens each configured address for a moment.
func checkListeners(ctx context.Context, c *config.Config, dir string) (faults []error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	t := ctl.Target{Dir: dir}
	s, silent := t.Status(ctx)
	try := func(key, address string, use resolve.Use) {
		l, err := resolve.Listen(address, use)
		if err == nil {
			defer l.Close() //nolint:errcheck // it has accepted nothing
		} else if !errors.Is(err, syscall.EADDRINUSE) || silent != nil || !mayListenAt(s.Pid, address) {
			faults = append(faults, config.ListenError(key, address, err))
		}
	}
	try("listen", c.Listen, resolve.ForNodes)
	for _, address := range c.NVMe.Listen {
		try("nvme.listen", address, resolve.ForHosts)
	}
	c.Admin.EachAddress(func(key, address, _ string) { try(key, address, resolve.ForAdmin) })
	if _, err := c.NVMe.Resolved(ctx); err != nil && len(faults) == 0 {
		faults = append(faults, err)
	}
	return faults
}

// mayListenAt is false if a process is known to have no socket at the port of an address.
func mayListenAt(pid int, address string) bool {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return true
	}
	process, err := proc.Proc(pid)
	if err != nil {
		return true
	}
	open, err := process.FileDescriptorTargets()
	if err != nil || slices.Contains(open, "") { // it belongs to another user
		return true
	}
	// A machine may lack either protocol. The suggested replacement needs a kernel module.
	v4, _ := proc.NetTCP()                   //nolint:staticcheck // see above
	v6, _ := proc.NetTCP6()                  //nolint:staticcheck // see above
	_, port, _ := net.SplitHostPort(address) // it is valid
	for _, socket := range append(v4, v6...) {
		isOwn := slices.Contains(open, fmt.Sprintf("socket:[%d]", socket.Inode))
		if isOwn && strconv.FormatUint(socket.LocalPort, 10) == port {
			return true
		}
	}
	return false
}
