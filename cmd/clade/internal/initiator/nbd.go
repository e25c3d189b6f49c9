package initiator

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"clade/aoe/initiator"
	"clade/aoe/initiator/nbd"
	"clade/cluster/core/volref"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

// nbdPort is the port that is registered for NBD.
const nbdPort = "10809"

// nbdOptions are the flags of initiator nbd.
type nbdOptions struct {
	socket, group, listen string
	readOnly, scratch     bool
	timeout               time.Duration
}

func (o *Options) nbdCommand() *cobra.Command {
	n := &nbdOptions{}
	cmd := &cobra.Command{
		Use:   "nbd e<shelf>.<slot>...",
		Short: "Serve volumes over NBD, to hypervisors, backup tools and hosts without an AoE driver",
		Long: `Serve volumes over NBD, to hypervisors, backup tools and hosts without an AoE
driver. It prints the address for clients, and runs until interrupted.

If a volume does not answer, requests and new connections wait for it. An answered
write is durable. Clients may use several connections. When a volume has grown, new
connections see its new size: connect again.

Thin volumes support TRIM and block status (nbdinfo --map). An exported snapshot is
read-only. To mount one, its file system has to replay its journal: --scratch keeps
all writes in a temporary file (in TMPDIR), which is gone when the server ends.

NBD has no password: every user who can open the socket or reach the port can read
and write the volume. By default, the command listens on a Unix socket that is
open only to its own user.`,
		Example: `  clade initiator nbd -i eth1 e7.1 --socket /run/clade/e7.1.sock
  qemu-system-x86_64 -drive file=nbd+unix:///e7.1?socket=/run/clade/e7.1.sock,format=raw
  clade initiator nbd -i eth1 e7.8 --scratch --socket /run/e7.8.sock`,
		Args: oneOf(cli.Args(cobra.ArbitraryArgs), "socket", "listen"),
		RunE: func(cmd *cobra.Command, args []string) error { return o.serveNBD(cmd, n, args) },
	}
	f := cmd.Flags()
	f.StringVar(&n.socket, "socket", "", "listen on this Unix socket (default: one in a temporary directory)")
	f.StringVar(&n.group, "group", "", "with --socket: members of this group may use it, too (libvirt's QEMU: kvm or libvirt-qemu)")
	f.StringVar(&n.listen, "listen", "", "listen on HOST:PORT instead, open to every user who can reach it")
	f.BoolVar(&n.readOnly, "read-only", false, "refuse writes")
	f.BoolVar(&n.scratch, "scratch", false, "keep writes in a temporary file, and leave the volume as it is")
	f.DurationVar(&n.timeout, "timeout", 0, "fail a request that has no answer for this long (default: wait until the volume is back)")
	return cmd
}

func (o *Options) serveNBD(cmd *cobra.Command, n *nbdOptions, args []string) error {
	if n.timeout < 0 {
		return refusal.UsageError("--timeout %s: choose 0 or more", n.timeout)
	}
	if n.group != "" && n.socket == "" {
		return refusal.UsageError("--group is for --socket")
	}
	if n.readOnly && n.scratch {
		return refusal.UsageError("--read-only refuses writes, and --scratch takes them: choose one")
	}
	var volumes []volref.Address
	for _, arg := range args {
		at, err := o.volumeArg([]string{arg})
		if err != nil {
			return err
		}
		volumes = append(volumes, at)
	}
	if len(args) == 0 {
		at, err := o.volumeArg(nil)
		if err != nil {
			return err
		}
		volumes = append(volumes, at)
	}
	s, err := o.open()
	if err != nil {
		return err
	}
	defer s.close()
	server := &nbd.Server{Log: func(format string, args ...any) {
		fmt.Fprintln(cmd.ErrOrStderr(), refusal.ForPeople(fmt.Sprintf(format, args...)))
	}}
	for _, at := range volumes {
		cfg := initiator.Config{MAC: s.mac, Shelf: at.Shelf, Slot: at.Slot}
		c, err := s.host.NewClient(cfg)
		if err != nil {
			return explain(err)
		}
		aside, err := s.host.NewClient(cfg)
		if err != nil {
			return explain(err)
		}
		e := &nbd.Export{Name: at.String(), Client: c, Aside: aside, ReadOnly: n.readOnly, Timeout: n.timeout}
		if n.scratch {
			if e.Scratch, err = nbd.NewScratch(""); err != nil {
				return refusal.Fail(refusal.Failed, "Name another directory in TMPDIR.", "%w", err)
			}
			defer e.Scratch.Close() //nolint:errcheck // what it has is given up
		}
		if n.socket != "" {
			e.Memory = n.socket + "." + e.Name
		}
		server.Exports = append(server.Exports, e)
	}
	if n.socket == "" && n.listen == "" {
		dir, err := os.MkdirTemp("", "clade-nbd-")
		if err != nil {
			return refusal.Fail(refusal.Failed, "Name a socket with --socket.", "%w", err)
		}
		defer os.RemoveAll(dir) //nolint:errcheck // it is temporary
		n.socket = filepath.Join(dir, "socket")
	}
	l, uri, err := n.open()
	if err != nil {
		return err
	}
	defer untilSignal(cmd)()
	ctx := cmd.Context()
	for _, e := range server.Exports {
		fmt.Fprintln(cmd.OutOrStdout(), uri(e.Name))
	}
	return server.Serve(ctx, l)
}

// open listens, and returns how clients name an export there.
func (n *nbdOptions) open() (net.Listener, func(export string) string, error) {
	if n.socket != "" {
		l, err := listenUnix(n.socket, n.group)
		return l, func(export string) string { return socketURI(export, n.socket) }, err
	}
	host, port, err := net.SplitHostPort(n.listen)
	if err != nil && !strings.Contains(n.listen, ":") {
		host, port, err = n.listen, nbdPort, nil
	}
	if _, bad := strconv.ParseUint(port, 10, 16); err != nil || bad != nil {
		return nil, nil, refusal.UsageError("--listen %s: want HOST:PORT, as in localhost:%s", n.listen, nbdPort)
	}
	if host == "" {
		host = "localhost"
	}
	l, err := net.Listen("tcp", net.JoinHostPort(host, port))
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, nil, refusal.Fail(refusal.Failed, "Choose another port, as in --listen localhost:10810, or use --socket.",
			"--listen %s: another program listens there", n.listen)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("--listen %s: %w", n.listen, err)
	}
	return l, func(export string) string { return "nbd://" + l.Addr().String() + "/" + export }, nil
}

// socketURI returns the NBD URI of an export. Slashes stay readable, and clients do not take '+'
// for a space.
func socketURI(export, socket string) string {
	escaped := strings.NewReplacer("%2F", "/", "+", "%20").Replace(url.QueryEscape(socket))
	return "nbd+unix:///" + export + "?socket=" + escaped
}

// listenUnix makes a socket for its owner, and for a group if one is named. It replaces a socket that is no longer served.
func listenUnix(path, group string) (net.Listener, error) {
	gid := -1
	if group != "" {
		g, err := user.LookupGroup(group)
		if err != nil {
			return nil, refusal.UsageError("--group %s: there is no such group", group)
		}
		if gid, err = strconv.Atoi(g.Gid); err != nil {
			return nil, fmt.Errorf("--group %s: %w", group, err)
		}
	}
	if st, err := os.Lstat(path); err == nil {
		if st.Mode()&fs.ModeSocket == 0 {
			return nil, refusal.Fail(refusal.Failed, "Choose another path.", "%s exists and is not a socket", path)
		}
		if c, err := net.Dial("unix", path); err == nil {
			_ = c.Close()
			return nil, refusal.Fail(refusal.Failed, "Use that one, or choose another path.", "another program serves %s", path)
		}
		if err := os.Remove(path); err != nil {
			return nil, err
		}
	}
	if err := os.Mkdir(filepath.Dir(path), 0o755); err != nil && !errors.Is(err, fs.ErrExist) { // /run is empty after a boot
		return nil, err
	}
	// Set the mode first, then give it its name, so that no other user can connect before.
	fresh := path + ".new"
	_ = os.Remove(fresh)
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: fresh, Net: "unix"})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false)
	mode := fs.FileMode(0o600)
	if gid >= 0 {
		mode = 0o660
		err = os.Chown(fresh, -1, gid)
	}
	if err = errors.Join(err, os.Chmod(fresh, mode), os.Rename(fresh, path)); err != nil {
		return nil, errors.Join(err, l.Close(), os.Remove(fresh))
	}
	return &namedSocket{l, path}, nil
}

// namedSocket takes its name away when it is closed.
type namedSocket struct {
	net.Listener
	path string
}

// Close implements net.Listener.
func (s *namedSocket) Close() error { return errors.Join(os.Remove(s.path), s.Listener.Close()) }
