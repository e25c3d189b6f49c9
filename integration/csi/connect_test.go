package csi

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"clade/integration/lab"
	"clade/integration/wait"
)

var hostProgram = flag.String("csi.host-program", "", "run 'clade host' with this program, such as a race build")

// connector runs 'clade host' in a lab's host namespace. It shares its code with the plugin.
type connector struct{ *site }

func (c connector) try(args string) (string, error) {
	program := cmp.Or(*hostProgram, c.binary)
	return shell(c.t, fmt.Sprintf("nsenter --net=/run/netns/%s %s host %s", c.lab.InitiatorNamespace(), program, args))
}

func (c connector) run(code int, args string) string {
	c.t.Helper()
	out, err := c.try(args)
	got := 0
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		got = exit.ExitCode()
	}
	if got != code {
		c.t.Fatalf("clade host %s: exit code %d, want %d\n%s", args, got, code, out)
	}
	return strings.Join(strings.Fields(out), " ")
}

func (c connector) sh(script string) string {
	c.t.Helper()
	out, err := shell(c.t, script)
	if err != nil {
		c.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return out
}

func (c connector) state() string {
	c.t.Helper()
	var rows []struct{ State, Transport string }
	must(c.t, json.Unmarshal([]byte(c.run(0, "devices --json")), &rows))
	if len(rows) == 0 {
		return "none"
	}
	return rows[0].Transport + " " + rows[0].State
}

// copyMounts starts a process in a mount namespace of its own, as a service or another test might.
func (c connector) copyMounts() {
	c.t.Helper()
	cmd := exec.CommandContext(c.t.Context(), "ip", "netns", "exec", c.lab.InitiatorNamespace(), "sleep", "infinity")
	must(c.t, cmd.Start())
	c.t.Cleanup(func() { cmd.Wait() })
}

// removeStaleDevices removes what an interrupted run has left. Devices are recorded under the inode
// number of their network namespace, which the kernel reuses.
func (c connector) removeStaleDevices() {
	c.t.Helper()
	var rows []struct{ Volume string }
	must(c.t, json.Unmarshal([]byte(c.run(0, "devices --json")), &rows))
	for _, row := range rows {
		c.t.Log("left by an earlier run:", c.run(0, "disconnect --force "+row.Volume))
	}
}

// killServers kills the servers of the volume with a serial number, and returns their number.
func killServers(serial string) (n int) {
	lines, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, path := range lines {
		line, _ := os.ReadFile(path)
		if strings.HasPrefix(string(line), "clade\x00host\x00server\x00e7.1\x00--serial="+serial+"\x00") {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(path)))
			syscall.Kill(pid, syscall.SIGKILL)
			n++
		}
	}
	return n
}

func TestHostConnect(t *testing.T) {
	t.Parallel()
	c := connector{newSiteWith(t, lab.Spec{DiskBytes: lab.SmallDiskBytes})}
	c.removeStaleDevices()
	serial, dir := filepath.Base(c.dir), filepath.Join(c.dir, "mnt")
	c.clade("volume", "create", "--slot", "1", "--size", "32MiB", "--thin", "--serial", serial, "--name", "db")
	const connect = "connect -i san0 --transport NBDfuse "
	says := func(out, want string) {
		t.Helper()
		if !strings.Contains(out, want) {
			t.Fatalf("want %q in: %s", want, out)
		}
	}
	says(c.run(3, connect+"e7.9 --timeout 300ms"), "does not answer")
	says(c.run(2, "connect -i san0 --transport iscsi e7.1"), "choose aoe")
	says(c.run(1, connect+"e7.1 --persistent"), "needs systemd")
	says(c.run(6, "disconnect e7.1"), "not connected")

	device := c.run(0, connect+"e7.1")
	t.Cleanup(func() {
		syscall.Unmount(dir, syscall.MNT_DETACH)
		c.try("disconnect e7.1")
		killServers(serial)
	})
	if again := c.run(0, connect+serial); again != device || c.state() != "nbdfuse connected" {
		t.Fatalf("connected as %s, then as %s: %s", device, again, c.state())
	}

	t.Log("names and slots")
	node := " --dir " + c.lab.DataDir("n1")
	for _, volume := range []string{"1", "1" + node, "db" + node} {
		says(c.run(0, connect+volume), device)
	}
	says(c.run(6, connect+"db"), "add --api")
	says(c.run(6, connect+"dc"+node), `there is no volume "dc"`)
	says(c.run(6, "disconnect db"), "add --api")

	t.Log("discard")
	allocated := func() uint64 { return c.status(serial).Space.UsedBytes }
	c.sh("yes | dd of=" + device + " bs=1M count=8 iflag=fullblock oflag=direct")
	wait.Until(t, "the data is allocated", func() bool { return allocated() >= 8*mib })
	c.sh("blkdiscard " + device)
	wait.Until(t, "the space is free", func() bool { return allocated() < 4*mib })

	t.Log("growth under a mount")
	c.sh(fmt.Sprintf("mkfs.ext4 -q %[1]s; mkdir %[2]s; mount %[1]s %[2]s", device, dir))
	c.sh(fmt.Sprintf("echo kept > %[1]s/file; sync %[1]s/file", dir))
	says(c.run(8, "disconnect e7.1"), "is mounted at "+dir)
	says(c.run(8, "disconnect db"+node), "is mounted at "+dir)
	says(c.run(0, "devices"), dir)
	c.clade("volume", "grow", "e7.1", "--size", "64MiB")
	wait.Until(t, "the device has grown", func() bool {
		return c.sh("blockdev --getsize64 "+device) == fmt.Sprint(64*mib)
	})

	t.Log("a killed server")
	c.copyMounts()
	wait.Until(t, "the server has died", func() bool {
		return killServers(serial) == 0 &&
			c.state() == "nbdfuse failed"
	})
	says(c.run(8, connect+"e7.1"), "Unmount it first")
	c.sh("umount " + dir)
	device = c.run(0, connect+"e7.1")
	says(c.sh(fmt.Sprintf("mount %s %s; cat %[2]s/file; umount %[2]s", device, dir)), "kept")

	t.Log("a fence")
	c.clade("host", "add", "other", "--mac", "02:00:00:00:02:01")
	c.clade("volume", "attach", "e7.1", "other", "--force")
	wait.Until(t, "the device has failed", func() bool { return c.state() == "nbdfuse failed" })
	says(c.run(4, connect+"e7.1"), "refuses this host")
	c.clade("volume", "create", "--slot", "2", "--size", "16MiB")
	c.run(0, "disconnect "+device)

	t.Log("an unexported snapshot")
	c.clade("snapshot", "create", "e7.1", "s")
	c.clade("volume", "attach", "e7.1", "--everybody")
	c.clade("snapshot", "export", "e7.1@s", "--slot", "3")
	device = c.run(0, connect+"e7.3")
	t.Cleanup(func() { c.try("disconnect e7.3 --force") })
	c.clade("snapshot", "unexport", "e7.3")
	says(c.sh("! dd if="+device+" of=/dev/null bs=4k count=1 iflag=direct"), "Input/output error")
	wait.Until(t, "the device has failed", func() bool { return c.state() == "nbdfuse failed" })
	says(c.run(0, "devices"), "unexported")
	c.run(0, "disconnect e7.3")

	t.Log("an outage")
	device = c.run(0, connect+"e7.2")
	t.Cleanup(func() {
		c.try("disconnect e7.2")
	})
	c.clade("volume", "create", "--slot", "4", "--size", "16MiB")
	used, err := os.OpenFile(c.run(0, connect+"e7.4"), os.O_RDONLY, 0)
	must(t, err)
	defer used.Close()
	t.Cleanup(func() { c.try("disconnect e7.4 --force") })
	must(t, c.lab.Do(lab.FaultKillAll, lab.AllNodes))
	says(c.state(), "unreachable")
	read := make(chan error, 1)
	go func() {
		_, err := used.ReadAt(make([]byte, 512), 8*mib)
		read <- err
	}()
	says(c.run(8, "disconnect e7.4"), "disconnect e7.4 --force")
	c.run(0, "disconnect e7.4 --force")
	if err := <-read; !errors.Is(err, syscall.EIO) {
		t.Errorf("a read that waited during a forced disconnect: %v", err)
	}
	c.run(0, "disconnect 2")
	says(c.state(), "none")
}
