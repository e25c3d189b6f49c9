package main

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"clade/cluster/local/datadir"
	"clade/cluster/refusal"
	"clade/integration/need"
)

// The packaged unit runs a node as a dedicated user with two capabilities, on a directory and a
// disk prepared by 'sudo clade init'.
func TestANodeRunsAsAnUnprivilegedUser(t *testing.T) {
	t.Parallel()
	need.Root(t, "to become another user")
	const nobody, diskGroup = 65534, 6
	dir := t.TempDir()
	program, data := filepath.Join(dir, "clade"), filepath.Join(dir, "data")
	if out, err := exec.Command("cp", need.Clade(t), program).CombinedOutput(); err != nil { // the other user may not see this tree
		t.Fatalf("%v\n%s", err, out)
	}
	for _, err := range []error{os.Chmod(filepath.Dir(dir), 0o755), os.Chmod(dir, 0o755), os.Mkdir(data, 0o750), os.Chown(data, nobody, nobody)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	clade := func(args ...string) (string, error) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		cmd := exec.CommandContext(ctx, program, args...)
		cmd.Env = append(os.Environ(), "CLADE_DIR="+data)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	addr := freeAddress(t)
	if out, err := clade("init", "--cluster", "lab", "--node", "n1", "--advertise", addr, "--san", "lo", "--disk", filepath.Join(dir, "disk"),
		"--disk-size", "1GiB"); err != nil {
		t.Fatalf("init: %v\n%s", err, out)
	}

	var log bytes.Buffer
	command := func() *exec.Cmd {
		cmd := exec.Command(program, "serve", "--dir", data)
		cmd.Stdout, cmd.Stderr = &log, &log
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody, Groups: []uint32{diskGroup}},
			AmbientCaps: []uintptr{unix.CAP_NET_RAW, unix.CAP_SYS_NICE}}
		return cmd
	}
	serve := command()
	if err := serve.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- serve.Wait() }()
	stop := func() {
		_ = serve.Process.Signal(syscall.SIGTERM)
		<-ended
	}
	for deadline := time.Now().Add(3 * time.Minute); ; time.Sleep(200 * time.Millisecond) {
		out, err := clade("status")
		if err == nil {
			break
		}
		select {
		case err := <-ended:
			t.Fatalf("the node ended: %v\n%s", err, log.String())
		default:
		}
		if time.Now().After(deadline) {
			stop()
			t.Fatalf("not healthy: %v\n%s\n%s", err, out, log.String())
		}
	}
	if out, err := clade("volume", "create", "--slot", "1", "--size", "64MiB", "--layout", "1+0"); err != nil {
		t.Errorf("volume create: %v\n%s", err, out)
	}
	stop()
	if text := log.String(); strings.Contains(text, "nice value") || strings.Contains(text, "permission denied") {
		t.Errorf("the node lacks a permission:\n%s", text)
	}

	// Root has run the node, and left its key unreadable.
	if err := os.Chown(filepath.Join(data, datadir.OwnKeyFile), 0, 0); err != nil {
		t.Fatal(err)
	}
	log.Reset()
	again := command()
	late := time.AfterFunc(3*time.Minute, func() { _ = again.Process.Signal(syscall.SIGTERM) })
	_ = again.Run() // the exit code is checked below
	if late.Stop(); again.ProcessState.ExitCode() != refusal.Refused || !strings.Contains(log.String(), "chown -Rh") {
		t.Errorf("without a readable key it ends with %v:\n%s", again.ProcessState, log.String())
	}

	// Root can read that file, but the check must judge as the node's user.
	replaceInFile(t, filepath.Join(data, datadir.ConfigFile), "[admin]", "[admin]\ncert = 'node.key'\nkey = 'node.key'")
	if out, _ := clade("config", "check"); !strings.Contains(out, "permission denied") {
		t.Errorf("config check:\n%s", out)
	}
}
