package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"clade/cluster/api"
	"clade/cluster/local/config"
	"clade/cluster/poll"
	"clade/integration/lab/outside"
)

// Bounds of what Up waits for, on a machine that does much else.
const (
	commandMax = 2 * time.Minute
	bootMax    = 2 * time.Minute
	healthyMax = 4 * time.Minute
)

// ErrNeedsRoot says that namespaces cannot be made.
var ErrNeedsRoot = errors.New("this lab needs root: run the command with sudo")

// CheckPrivileges returns an error that wraps ErrNeedsRoot unless this process can build a lab.
func CheckPrivileges() error {
	if os.Geteuid() != 0 {
		return ErrNeedsRoot
	}
	const needed = 1<<unix.CAP_SYS_ADMIN | 1<<unix.CAP_NET_ADMIN | 1<<unix.CAP_NET_RAW
	var sets [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
	if err == nil && sets[0].Effective&needed != needed {
		return fmt.Errorf("%w; a container also needs CAP_SYS_ADMIN, CAP_NET_ADMIN and CAP_NET_RAW", ErrNeedsRoot)
	}
	return nil
}

// Up builds a lab and returns it when all its volumes are healthy. It removes everything again when it fails or when ctx ends. tell, if not nil, is
// called with each step.
func Up(ctx context.Context, spec Spec, tell func(string)) (*Lab, error) {
	if tell == nil {
		tell = func(string) {}
	}
	if err := CheckPrivileges(); err != nil {
		return nil, err
	}
	spec = spec.WithDefaults()
	if err := spec.Validate(); err != nil {
		return nil, err
	}
	dir, err := filepath.Abs(spec.Dir)
	if err != nil {
		return nil, fmt.Errorf("lab: %w", err)
	}
	spec.Dir = dir
	if spec.Binary == "" {
		self, err := os.Executable()
		if err != nil {
			return nil, fmt.Errorf("lab: this program's path: %w", err)
		}
		spec.Binary = self
	}
	if _, err := Sweep(); err != nil {
		tell("what a killed lab has left cannot be removed: " + err.Error()) // another lab's trouble, not this one's
	}
	uplink, err := planUplink(spec)
	if err != nil {
		return nil, err
	}
	l, err := claim(spec, uplink, tell)
	if err != nil {
		return nil, err
	}
	if err = l.make(ctx, tell); err == nil {
		return l, nil
	}
	if ctx.Err() != nil {
		err = fmt.Errorf("lab %s: interrupted: %w", spec.Name, ctx.Err())
	}
	return nil, errors.Join(err, l.Down())
}

// make does what Up promises, after the lab is claimed.
func (l *Lab) make(ctx context.Context, tell func(string)) error {
	tell("network")
	if err := l.buildNetwork(); err != nil {
		return err
	}
	for i := range l.Nodes {
		if err := l.makeFiles(i); err != nil {
			return err
		}
	}
	tell("cluster")
	for i := range l.Nodes {
		args := l.initArgs()
		if i > 0 {
			token, err := l.invite(ctx, 0)
			if err != nil {
				return err
			}
			args = l.joinArgs(i, token)
		}
		if _, err := l.Run(ctx, i, args); err != nil {
			return err
		}
		if err := l.limitCache(i); err != nil {
			return err
		}
		if err := l.Serve(i); err != nil {
			return err
		}
		if err := l.awaitUp(ctx, i); err != nil {
			return err
		}
	}
	if err := l.openVolumes(ctx); err != nil {
		return err
	}
	for _, args := range l.classArgs(l.Nodes[0].Name) {
		if _, err := l.Run(ctx, 0, args); err != nil {
			return err
		}
	}
	for slot := 1; slot <= l.Spec.Slots; slot++ {
		if _, err := l.Run(ctx, 0, l.volumeArgs(l.Nodes[0].Name, slot)); err != nil {
			return err
		}
	}
	tell("health")
	healthy, cancel := context.WithTimeout(ctx, healthyMax+l.Spec.blankMax())
	defer cancel()
	if err := AwaitHealthy(healthy, l); err != nil {
		return l.withLogs(err)
	}
	l.Phase = phaseUp
	if err := l.save(); err != nil {
		return err
	}
	if !l.Spec.Held {
		l.release()
	}
	return nil
}

// openVolumes lets every host use new volumes: a lab's SAN is private, and its data is disposable.
func (l *Lab) openVolumes(ctx context.Context) error {
	first := l.Nodes[0].Name
	s, err := l.AskNode(ctx, first)
	if err == nil && s.DefaultAccess == api.AccessNobody {
		_, err = l.Run(ctx, 0, append([]string{"volume", "default-access", api.AccessOpen}, l.via(first)...))
	}
	return err
}

// limitCache writes Spec.CacheBytes to a node's configuration.
func (l *Lab) limitCache(i int) error {
	if l.Spec.CacheBytes == 0 {
		return nil
	}
	dir := l.DataDir(l.Nodes[i].Name)
	c, err := config.Load(dir)
	if err != nil {
		return err
	}
	c.Cache = config.Cache{Total: config.ByteSize(l.Spec.CacheBytes)}
	return config.Save(dir, c)
}

// makeFiles makes a node's directory and its disks: sparse files, or block devices over those.
func (l *Lab) makeFiles(i int) error {
	n := &l.Nodes[i]
	if err := os.MkdirAll(l.path(n.Name), 0o755); err != nil {
		return fmt.Errorf("lab: %w", err)
	}
	if err := l.mountSmall(i); err != nil {
		return err
	}
	for d := range l.Spec.Disks {
		if n.Witness {
			break
		}
		f, err := os.OpenFile(l.diskPath(n.Name, d), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
		if err == nil {
			err = f.Truncate(int64(l.Spec.diskBytes()))
			if cerr := f.Close(); err == nil {
				err = cerr
			}
		}
		if err != nil {
			return fmt.Errorf("lab: disk %d of %s: %w", d+1, n.Name, err)
		}
		if l.Spec.BlockDevices {
			if err := makeBlockDevice(l.diskPath(n.Name, d), l.Spec.diskBytes()); err != nil {
				return err
			}
		}
	}
	return nil
}

// Run runs a command of the program in the i-th node's namespace until it ends, and returns what it printed.
func (l *Lab) Run(ctx context.Context, i int, args []string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, commandMax)
	defer cancel()
	var out, errText strings.Builder
	cmd := l.command(l.Nodes[i].Name, args)
	cmd.Stdout, cmd.Stderr = &out, &errText
	if err := inside(l.nodeNamespace(i), cmd.Start); err != nil {
		return "", fmt.Errorf("lab: start clade %s: %w", strings.Join(args, " "), err)
	}
	stop := context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() }) // it may have ended
	err := cmd.Wait()
	stop()
	if err != nil {
		return out.String(), fmt.Errorf("lab: clade %s: %w\n%s", strings.Join(args, " "), err, strings.TrimSpace(errText.String()))
	}
	return out.String(), nil
}

// Serve starts the i-th node. Its output goes to the node's log.
func (l *Lab) Serve(i int) error {
	n := &l.Nodes[i]
	log, err := os.OpenFile(l.LogPath(n.Name), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return fmt.Errorf("lab: log of %s: %w", n.Name, err)
	}
	defer log.Close() //nolint:errcheck // the node has it
	if err := l.initSpeed(n.Name); err != nil {
		return err
	}
	cmd := l.command(n.Name, l.serveArgs(i))
	cmd.Env = append(cmd.Env, outside.SpeedVariable+"="+l.speedPath(n.Name))
	cmd.Env = append(cmd.Env, outside.ClockVariable+"="+l.clockPath(n.Name))
	cmd.Env = append(cmd.Env, l.Spec.Loop.Environment()...)
	cmd.Stdout, cmd.Stderr = log, log
	release := outside.PassPageListener(cmd)
	defer release()
	if err := l.startNode(i, cmd); err != nil {
		return fmt.Errorf("lab: start %s: %w", n.Name, err)
	}
	go reap(cmd)
	p, err := readProcess(cmd.Process.Pid)
	if err != nil {
		return fmt.Errorf("lab: %s exited immediately; see %s: %w", n.Name, log.Name(), err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	n.Process = p
	return l.saveNode(i)
}

// reap waits for a child; how it ended is in its log and in the next status.
func reap(cmd *exec.Cmd) { _ = cmd.Wait() }

// LogPath returns where a node's output is.
func (l *Lab) LogPath(node string) string { return l.path(node, "log") }

// awaitUp waits until the i-th node takes part in the cluster.
func (l *Lab) awaitUp(ctx context.Context, i int) error {
	ctx, cancel := context.WithTimeout(ctx, bootMax)
	defer cancel()
	name := l.Nodes[i].Name
	last := "it does not answer"
	for {
		s, err := l.AskNode(ctx, name)
		if err == nil {
			last = Summary(s)
			for _, n := range s.Nodes {
				if n.Name == name && n.State == "up" {
					return nil
				}
			}
		}
		if !l.Nodes[i].Process.runs() {
			return l.withLogs(fmt.Errorf("lab: node %s ended", name))
		}
		if !poll.Sleep(ctx, statusRetryMs*time.Millisecond) {
			return l.withLogs(fmt.Errorf("lab: node %s is not up: %s", name, last))
		}
	}
}

const logTailBytes = 2000

// withLogs adds the end of every node's log to an error: the files are about to go.
func (l *Lab) withLogs(err error) error {
	text := ""
	for i := range l.Nodes {
		f, ferr := os.Open(l.LogPath(l.Nodes[i].Name))
		if ferr != nil {
			continue // never started
		}
		if end, serr := f.Seek(0, io.SeekEnd); serr == nil {
			_, _ = f.Seek(max(0, end-logTailBytes), io.SeekStart) // else all of it
		}
		raw, _ := io.ReadAll(io.LimitReader(f, logTailBytes)) // as much as there is
		_ = f.Close()
		text += fmt.Sprintf("\n--- log of %s\n%s", l.Nodes[i].Name, raw)
	}
	return fmt.Errorf("%w%s", err, text)
}
