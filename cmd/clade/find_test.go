package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"clade/cluster/local/config"
	"clade/cluster/local/drives"
	"clade/cluster/refusal"
	"clade/cluster/setup"
	"clade/cmd/clade/internal/cli"
	"clade/integration/need"
)

// loopDevice creates a 96 MiB disk that is blank except for data at the given offset.
func loopDevice(t *testing.T, at int64, data string) string {
	t.Helper()
	need.Root(t, "for loop devices")
	file := filepath.Join(t.TempDir(), "disk")
	f, err := os.Create(file)
	if err == nil {
		err = errors.Join(f.Truncate(96<<20), func() error { _, err := f.WriteAt([]byte(data), at); return err }(), f.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	return need.LoopDevice(t, file)
}

func TestOnlyBlankUnusedDisksAreProposed(t *testing.T) {
	end := int64(96 << 20)
	blank := loopDevice(t, 0, "\x00")
	taken := map[string]string{
		"MBR": loopDevice(t, 510, "\x55\xaa"), "GPT": loopDevice(t, 512, "EFI PART"), "backup GPT": loopDevice(t, end-512, "EFI PART"),
		"ext4": loopDevice(t, 1080, "\x53\xef"),
		"LVM":  loopDevice(t, 536, "LVM2 001"), "swap": loopDevice(t, 4086, "SWAPSPACE2"), "RAID": loopDevice(t, end-64<<10, "\xfc\x4e\x2b\xa9"),
		"data without a mark": loopDevice(t, end/2, strings.Repeat("data", 1<<20)),
	}
	member, dir := loopDevice(t, 0, "\x00"), t.TempDir()
	if _, err := setup.Init(setup.InitOptions{Dir: dir, Cluster: "c", Shelf: 7, Config: config.Config{Node: "n1", Listen: "127.0.0.1:7770"},
		Disks: []string{member}}); err != nil {
		t.Fatal(err)
	}
	taken["Clade member"] = member
	for how, flags := range map[string]int{"open": os.O_RDONLY, "open exclusively": os.O_RDONLY | unix.O_EXCL} {
		taken[how] = loopDevice(t, 0, "\x00")
		f, err := os.OpenFile(taken[how], flags, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
	}
	found, err := drives.List()
	if err != nil {
		t.Fatal(err)
	}
	why := func(path string) string {
		i := slices.IndexFunc(found, func(d drives.Disk) bool { return "/dev/"+d.Name == path })
		if i < 0 {
			return "not seen"
		}
		return found[i].Why
	}
	if w := why(blank); w != "" {
		t.Errorf("a blank disk is not proposed: %s", w)
	}
	for what, path := range taken {
		if w := why(path); w == "" || w == "not seen" {
			t.Errorf("a disk with %s is proposed, or not seen: %q", what, w)
		}
	}
	if _, err := setup.Undo(dir, func(*setup.Undone) error { return nil }); err != nil {
		t.Fatal(err)
	}
	if found, err = drives.List(); err != nil || why(member) != "" {
		t.Errorf("after a wrong init was undone, its disk is not proposed: %v, %s", err, why(member))
	}
}

// newTerminal returns the two ends of a terminal.
func newTerminal(t *testing.T) (master, slave *os.File) {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { master.Close() })
	if err := unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	n, err := unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	slave, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	return master, slave
}

// atTerminal runs a command on its own terminal in a network namespace, answers its prompt, and
// returns the output.
func atTerminal(t *testing.T, netns, answer string, args ...string) (string, int) {
	t.Helper()
	master, slave := newTerminal(t)
	cmd := exec.CommandContext(t.Context(), "ip", append([]string{"netns", "exec", netns}, args...)...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = slave, slave, slave
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := errors.Join(cmd.Start(), slave.Close()); err != nil {
		t.Fatal(err)
	}
	var screen bytes.Buffer
	for b := make([]byte, 4096); ; {
		n, err := master.Read(b)
		asked := bytes.Contains(screen.Bytes(), []byte("[y/N]"))
		screen.Write(b[:n])
		if !asked && bytes.Contains(screen.Bytes(), []byte("[y/N]")) {
			if _, err := master.WriteString(answer + "\n"); err != nil {
				t.Fatal(err)
			}
		}
		if err != nil { // the last process has closed the terminal
			break
		}
	}
	var exit *exec.ExitError
	if err := cmd.Wait(); err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	return screen.String(), cmd.ProcessState.ExitCode()
}

// twoMachines makes two network namespaces with a cluster network and a SAN between them.
func twoMachines(t *testing.T) (a, b string) {
	t.Helper()
	need.Namespaces(t)
	ip := func(args ...string) {
		t.Helper()
		if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
			t.Fatalf("ip %v: %v: %s", args, err, out)
		}
	}
	a, b = fmt.Sprintf("clade-find-a%d", os.Getpid()), fmt.Sprintf("clade-find-b%d", os.Getpid())
	for _, ns := range []string{a, b} {
		ip("netns", "add", ns)
		t.Cleanup(func() { ip("netns", "del", ns) })
	}
	for _, net := range []struct{ name, mtu string }{{"net0", "1500"}, {"san0", "9000"}} {
		ip("-n", a, "link", "add", net.name, "mtu", net.mtu, "type", "veth", "peer", "name", net.name, "mtu", net.mtu, "netns", b)
		ip("-n", a, "link", "set", net.name, "up")
		ip("-n", b, "link", "set", net.name, "up")
	}
	ip("-n", a, "addr", "add", "10.9.0.1/24", "dev", "net0")
	ip("-n", b, "addr", "add", "10.9.0.2/24", "dev", "net0")
	return a, b
}

// TestInteractiveSetupNeedsNoFlags creates and joins a cluster interactively. The disks are named
// explicitly, because confirming would otherwise format every blank disk of the machine.
func TestInteractiveSetupNeedsNoFlags(t *testing.T) {
	t.Parallel()
	a, b := twoMachines(t)
	bin, d1, d2 := need.Clade(t), filepath.Join(t.TempDir(), "n1"), filepath.Join(t.TempDir(), "n2")
	disk := loopDevice(t, 0, "\x00")
	screen, code := atTerminal(t, a, "n", bin, "init", "--dir", d1)
	for _, want := range []string{"10.9.0.1:7770", "san0, MTU 9000", disk + " ", "nothing was done"} {
		if !strings.Contains(screen, want) {
			t.Errorf("no %q on the screen:\n%s", want, screen)
		}
	}
	if _, err := os.Stat(d1); code != refusal.Refused || !errors.Is(err, os.ErrNotExist) {
		t.Errorf("after a no: code %d, %v", code, err)
	}
	if screen, code = atTerminal(t, a, "y", bin, "init", "--dir", d1, "--node", "n1", "--disk", disk); code != cli.OK {
		t.Fatalf("code %d:\n%s", code, screen)
	}
	token := printedToken.FindStringSubmatch(screen)[1]
	shelf := regexp.MustCompile(`will be e\d+\.1`).FindString(screen)
	n1 := startServing(t, "ip", "netns", "exec", a, bin, "serve", "--dir", d1)
	eventually(t, "node", func() bool { return membersUp(d1) == 1 }, n1)
	screen, _ = atTerminal(t, b, "n", bin, "init", "--dir", d2, "--disk", "/dev/null")
	if !strings.Contains(screen, "There is a Clade cluster on this network already") ||
		strings.Contains(screen, shelf) {
		t.Errorf("a second cluster is created without a warning, or on the same shelf:\n%s", screen)
	}
	screen, code = atTerminal(t, b, "y", bin, "join", token, "--dir", d2, "--node", "n2",
		"--disk", loopDevice(t, 0, "\x00"))
	if code != cli.OK ||
		!strings.Contains(screen, "san0, MTU 9000 (has Clade nodes)") || !strings.Contains(screen, "10.9.0.2:7770") {
		t.Errorf("code %d:\n%s", code, screen)
	}
}
