package lab

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Without root, all labs of a user share a user namespace and a mount namespace, which a holder
// process keeps alive (holder.go). Each lab command executes itself again inside them. It stays in
// the machine's network namespace, so the web UI listens where the user's browser is.

// homeVariable is set inside those namespaces. It names the directory of the user's labs.
const homeVariable = "CLADE_LAB_HOME"

// holderSocket is the holder's socket in that directory. No lab can have this name.
const holderSocket = "holder.sock"

// Rootless reports whether this process is root only in the user namespace of its labs.
func Rootless() bool { return os.Getenv(homeVariable) != "" }

// ExecRootless replaces this process with the same command inside the user's namespaces. If there
// are none, create decides whether they are created. It returns only with an error.
func ExecRootless(create bool) error {
	nsenter, err := exec.LookPath("nsenter") // a process with several threads cannot enter a user namespace
	if err != nil {
		return errors.New("nsenter, of the package util-linux, is not installed")
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	home, err := userHome()
	if err != nil {
		return err
	}
	unlock, err := lockDir(home) // until the exec, so that only one command starts a holder
	if err != nil {
		return err
	}
	defer unlock()
	env := append(os.Environ(), homeVariable+"="+home)
	pid, err := joinHolder(home)
	if err != nil && create {
		if err = startHolder(self, env); err == nil {
			pid, err = joinHolder(home)
		}
	}
	if err != nil {
		return err
	}
	cwd, _ := os.Getwd() // without one, the command runs in /
	args := []string{nsenter, "--target", strconv.Itoa(pid), "--user", "--mount", "--preserve-credentials",
		"/bin/sh", "-c", `cd "$0" 2>/dev/null; exec "$@"`, cwd, self}
	return syscall.Exec(nsenter, append(args, os.Args[1:]...), env)
}

// userHome returns the directory for this user's labs. Its path must be short, for the sockets.
func userHome() (string, error) {
	parent := "/var/tmp" // /tmp is often in memory
	if unix.Access(parent, unix.W_OK) != nil {
		parent = os.TempDir()
	}
	home := filepath.Join(parent, fmt.Sprintf("clade-lab-%d", os.Geteuid()))
	if err := os.Mkdir(home, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return "", err
	}
	var st unix.Stat_t
	if unix.Lstat(home, &st) != nil || int(st.Uid) != os.Geteuid() || st.Mode&(unix.S_IFMT|0o077) != unix.S_IFDIR {
		return "", fmt.Errorf("%s is not a private directory of this user: remove it", home)
	}
	return home, nil
}

// joinHolder returns the holder's pid. The holder then lives at least as long as this process.
func joinHolder(home string) (pid int, err error) {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: filepath.Join(home, holderSocket)})
	if err != nil {
		return 0, err
	}
	defer conn.Close()                               //nolint:errcheck // only read
	_ = conn.SetDeadline(time.Now().Add(commandMax)) // fails only on a closed connection
	if _, err := fmt.Fscanln(conn, &pid); err != nil {
		return 0, err // it is just exiting
	}
	file, err := conn.File()
	if err != nil {
		return 0, err
	}
	defer file.Close()                //nolint:errcheck // only read
	_, err = unix.Dup(int(file.Fd())) // unlike Go's descriptors, this one survives the exec
	return pid, err
}

// startHolder starts 'clade lab hold', and waits until it listens.
func startHolder(self string, env []string) error {
	cmd := exec.Command(self, "lab", "hold")
	cmd.Env, cmd.Dir = env, "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Setsid: true, Cloneflags: unix.CLONE_NEWUSER | unix.CLONE_NEWNS,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}},
	}
	report, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return errors.New("this system does not let you create a user namespace")
	}
	failure, err := io.ReadAll(report)
	if len(failure) > 0 {
		reap(cmd)
		return fmt.Errorf("this system restricts user namespaces (%s)", failure)
	}
	return err
}

// Exec replaces this process with a program in one of the lab's network namespaces. place is a
// node, "host" for the initiators' machine, or "san" for the SAN's switches.
func (l *Lab) Exec(place string, args []string) error {
	namespace := map[string]string{"host": l.InitiatorNamespace(), "san": l.SANNamespace()}[place]
	if namespace == "" {
		i, err := l.index(place)
		if err != nil {
			return err
		}
		namespace = l.nodeNamespace(i)
	}
	program, err := exec.LookPath(args[0])
	if err != nil && args[0] == "clade" {
		program, err = os.Executable()
	}
	if err != nil {
		return err
	}
	return inside(namespace, func() error { return syscall.Exec(program, args, os.Environ()) })
}
