//go:build linux

package host

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"clade/aoe"
	"clade/aoe/initiator/initiatortest"
	"clade/aoe/link"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/initiator"
	"clade/integration/need"
)

// runHost runs a host command on the system below root; its interfaces are ports of a switch.
func runHost(t *testing.T, root string, sw *link.Switch, args ...string) (string, int) {
	t.Helper()
	o := &initiator.Options{IsTerminal: func(any) bool { return false }}
	o.OpenPort = func(cfg link.Config) (link.Port, error) {
		return sw.NewPort(link.SwitchPortConfig{Name: cfg.Interface, MAC: aoe.MAC{2, 1, 0, 0, 0, 9}})
	}
	cmd := newCommand(&hostOptions{Options: o, answering: func() ([]string, error) { return []string{"san", "san2"}, nil }})
	var out bytes.Buffer
	cmd.SetOut(&out)
	cmd.SetErr(io.Discard)
	cmd.SetArgs(append(args, "--root", root))
	err := cmd.Execute()
	code := 0
	if err != nil {
		code = refusal.Failed
		if e := (*refusal.Failure)(nil); errors.As(err, &e) {
			code = e.Code
		}
		fmt.Fprintln(&out, err)
	}
	return out.String(), code
}

// files lists what is below a directory, with its contents.
func files(t *testing.T, root string) map[string]string {
	t.Helper()
	out := map[string]string{}
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		if d.Type()&fs.ModeSymlink != 0 {
			to, err := os.Readlink(path)
			out[strings.TrimPrefix(path, root)] = "-> " + to
			return err
		}
		text, err := os.ReadFile(path)
		out[strings.TrimPrefix(path, root)] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func TestHostSetup(t *testing.T) {
	root := t.TempDir()
	want := func(code int, says string, args ...string) {
		t.Helper()
		if out, got := runHost(t, root, nil, append([]string{"setup"}, args...)...); got != code || !strings.Contains(out, says) {
			t.Errorf("setup %v: exit code %d, want %d and %q:\n%s", args, got, code, says, out)
		}
	}
	conf := filepath.Join(root, "/etc/modprobe.d/aoe.conf")
	want(0, "would write", "--dry-run", "-i", "eth1")
	if got := files(t, root); len(got) != 0 {
		t.Errorf("--dry-run left %v", got)
	}
	want(0, "wrote", "-i", "eth1", "-i", "eth2")
	first := files(t, root)
	if !strings.Contains(first["/etc/udev/rules.d/61-clade-aoe.rules"], `OPTIONS+="link_priority=-100"`) {
		t.Error("volumes can take over the udev links of local disks")
	}
	if len(first) != 4 || !strings.Contains(first["/etc/modprobe.d/aoe.conf"], `options aoe aoe_deadsecs=86400 aoe_iflist="eth1 eth2"`) {
		t.Errorf("setup made %v", first)
	}
	want(0, "kept", "-i", "eth1", "-i", "eth2")
	if got := files(t, root); fmt.Sprint(got) != fmt.Sprint(first) {
		t.Errorf("a second setup made %v of %v", got, first)
	}
	want(0, "changed", "-i", "eth3", "--dead-after", "1h")
	if got := files(t, root)["/etc/modprobe.d/aoe.conf"]; !strings.Contains(got, `aoe_deadsecs=3600 aoe_iflist="eth3"`) {
		t.Errorf("other options: %s", got)
	}
	want(refusal.Usage, "--dead-after", "--dead-after", "0s")

	// A file that the user has edited is kept, and setup changes nothing else.
	edited := files(t, root)["/etc/modprobe.d/aoe.conf"] + "options aoe aoe_maxout=16\n"
	if err := os.WriteFile(conf, []byte(edited), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(root, "/etc/systemd/system/aoe.service")); err != nil {
		t.Fatal(err)
	}
	want(refusal.Refused, "aoe.conf", "-i", "eth1")
	want(refusal.Refused, "left alone", "--undo")
	if got := files(t, root); (len(got) != 1 && len(got) != 2) || got["/etc/modprobe.d/aoe.conf"] != edited {
		t.Errorf("after refusals: %v", got)
	}
	if err := os.Remove(conf); err != nil {
		t.Fatal(err)
	}
	// A hand-written file with the same options is accepted.
	if err := os.WriteFile(conf, []byte("# mine\noptions aoe  aoe_deadsecs=86400 aoe_iflist=\"eth1\"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	want(0, "kept", "-i", "eth1")
	if err := os.Remove(conf); err != nil {
		t.Fatal(err)
	}
	want(0, "removed", "--undo")
	want(0, "Nothing to undo", "--undo")
	if got := files(t, root); len(got) != 0 {
		t.Errorf("--undo left %v", got)
	}
}

// Setup does not touch a file that another tool manages through a symlink. Any symlink with a
// service's name counts as enabling the service.
func TestHostSetupWithLinks(t *testing.T) {
	const conf, wants = "/etc/modprobe.d/aoe.conf", "/etc/systemd/system/remote-fs.target.wants/aoe.service"
	root := t.TempDir()
	put(t, root, map[string]string{conf: "-> ../../srv/aoe.conf"})
	if out, code := runHost(t, root, nil, "setup", "-i", "eth1"); code != refusal.Refused || len(files(t, root)) != 1 {
		t.Errorf("with a dangling symlink: exit code %d, left %v\n%s", code, files(t, root), out)
	}
	put(t, root, map[string]string{"/srv/aoe.conf": strings.TrimSuffix(sealed(hostFiles([]string{"eth1"}, 86400)[0].text), "\n"),
		wants: "-> ../aoe.service"})
	before := files(t, root)
	for _, args := range [][]string{{"setup", "-i", "eth2"}, {"setup", "--undo"}} {
		if out, code := runHost(t, root, nil, args...); code != refusal.Refused || fmt.Sprint(files(t, root)) != fmt.Sprint(before) {
			t.Errorf("%v: exit code %d, left %v\n%s", args, code, files(t, root), out)
		}
	}
	if out, code := runHost(t, root, nil, "setup", "-i", "eth1"); code != 0 || files(t, root)[conf] != "-> ../../srv/aoe.conf" ||
		files(t, root)[wants] != "-> ../aoe.service" {
		t.Errorf("with the wanted text behind the link: exit code %d, left %v\n%s", code, files(t, root), out)
	}
	if out, code := runHost(t, filepath.Join(root, "mistyped"), nil, "setup", "-i", "eth1"); code != refusal.Usage ||
		!strings.Contains(out, "no such directory") {
		t.Errorf("a nonexistent --root: exit code %d\n%s", code, out)
	}
}

// put writes files below a root directory; "-> x" is a link to x.
func put(t *testing.T, root string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(root, name)
		err := os.MkdirAll(filepath.Dir(path), 0o755)
		if to, link := strings.CutPrefix(text, "-> "); link {
			err = errors.Join(err, os.Symlink(to, path))
		} else {
			err = errors.Join(err, os.WriteFile(path, []byte(text+"\n"), 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// Interfaces are selected by name only, because the image will run on a host with other addresses.
func TestHostSetupForAnImage(t *testing.T) {
	for _, spec := range []string{"10.1.0.0/24", "10.1.0.1", "02:00:00:00:00:01", "eth1 eth2", "$(reboot)"} {
		root := t.TempDir()
		if out, code := runHost(t, root, nil, "setup", "-i", spec); code != refusal.Usage || len(files(t, root)) != 0 {
			t.Errorf("-i %q: exit code %d, left %v\n%s", spec, code, files(t, root), out)
		}
	}
}

// Paths that are temporarily unresponsive stay configured.
func TestHostSetupKeepsPaths(t *testing.T) {
	root := t.TempDir()
	runHost(t, root, nil, "setup", "-i", "eth1")
	put(t, root, map[string]string{"/sys/block/etherd!e7.1/netif": "eth1,eth2", "/sys/block/etherd!e7.2/netif": "none",
		aoeParameters + "/aoe_iflist": "eth2,eth3"})
	h := &hostOptions{root: root}
	if got := strings.Join(h.usedInterfaces(readHost(root)), " "); got != "eth1 eth2 eth3" {
		t.Errorf("in use: %s", got)
	}
	out, code := runHost(t, root, link.NewSwitch(link.SwitchConfig{}), "check")
	if flat := strings.Join(strings.Fields(out), " "); code != refusal.Refused || !strings.Contains(flat, "also answer on san, san2,") {
		t.Errorf("check, exit code %d:\n%s", code, out)
	}
}

// --undo removes nothing while a volume is in use or listed in fstab.
func TestHostUndoWithVolumesInUse(t *testing.T) {
	const lv = "/dev/mapper/vg-lv /data ext4 rw 0 0"
	for name, tc := range map[string]struct {
		files map[string]string
		says  string
	}{
		"mounted":             {map[string]string{"/proc/mounts": "/dev/etherd/e7.1 /srv ext4 rw 0 0"}, "umount /srv"},
		"a blank in its name": {map[string]string{"/proc/mounts": `/dev/etherd/e7.1 /srv/my\040files ext4 rw 0 0`}, "umount '/srv/my files'"},
		"on LVM":              {map[string]string{"/proc/mounts": lv}, "umount /data"},
		"open":                {map[string]string{"/proc/411/comm": "qemu", "/proc/411/fd/5": "-> /dev/etherd/e7.1"}, "in use: e7.1"},
		"at boot":             {map[string]string{"/etc/fstab": "# volumes\nUUID=0815 /srv ext4 _netdev 0 0"}, "mounts volumes on /srv"},
		"LVM at boot":         {map[string]string{"/etc/fstab": lv}, "mounts volumes on /data"},
		"other devices": {map[string]string{"/etc/fstab": "UUID=4711 / ext4 rw 0 0\nproc /proc proc rw 0 0",
			"/proc/mounts": "/dev/sda1 / ext4 rw 0 0"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			put(t, root, map[string]string{
				"/sys/block/etherd!e7.1/state": "up", "/sys/class/block/etherd!e7.1/holders/dm-0": "", "/dev/etherd/e7.1": "", "/dev/dm-0": "", "/dev/sda1": "",
				"/dev/mapper/vg-lv": "-> ../dm-0", "/dev/disk/by-uuid/0815": "-> ../../etherd/e7.1", "/dev/disk/by-uuid/4711": "-> ../../sda1",
			})
			put(t, root, tc.files)
			runHost(t, root, nil, "setup", "-i", "eth1")
			before := len(files(t, root))
			out, code := runHost(t, root, nil, "setup", "--undo")
			if refused := tc.says != ""; refused != (code == refusal.Refused) || refused != (len(files(t, root)) == before) || !strings.Contains(out, tc.says) {
				t.Errorf("exit code %d, want to read %q:\n%s", code, tc.says, out)
			}
			if _, code := runHost(t, root, nil, "setup", "--undo", "--force"); code != 0 || len(files(t, root)) != before-4 {
				t.Errorf("--force: exit code %d", code)
			}
		})
	}
}

// Without a system ID, LVM would activate the volume groups of other hosts.
func TestHostSetupWarnsOfLVM(t *testing.T) {
	for conf, warned := range map[string]bool{"# system_id_source = \"uname\"": true, "global { system_id_source = \"uname\" }": false,
		"\tsystem_id_source = \"none\"": true} {
		root := t.TempDir()
		put(t, root, map[string]string{"/usr/sbin/lvm": "", "/etc/lvm/lvm.conf": conf})
		if out, _ := runHost(t, root, nil, "setup", "--dry-run"); strings.Contains(out, "LVM activates") != warned {
			t.Errorf("with %s:\n%s", conf, out)
		}
	}
}

// TestHostFilesAreValid: systemd reads the unit without complaint.
func TestHostFilesAreValid(t *testing.T) {
	need.Program(t, "systemd-analyze", "systemd")
	need.Program(t, "/sbin/modprobe", "kmod") // it looks for the unit's commands
	root := t.TempDir()
	runHost(t, root, nil, "setup")
	out, err := exec.Command("systemd-analyze", "verify", "--man=no", filepath.Join(root, "/etc/systemd/system/aoe.service")).CombinedOutput()
	if err != nil || strings.Contains(string(out), "aoe.service") {
		t.Errorf("systemd-analyze: %v\n%s", err, out)
	}
}

// Each misconfiguration is reported with the command that fixes it. A healthy host gets no
// findings.
func TestHostCheck(t *testing.T) {
	const well = "No problems found."
	good := map[string]string{
		aoeParameters + "/aoe_deadsecs": "86400", aoeParameters + "/aoe_iflist": "san",
		"/etc/modprobe.d/aoe.conf": `options aoe aoe_deadsecs=86400 aoe_iflist="san"`,
		"/sys/class/net/san/mtu":   "9000", "/sys/class/net/san/operstate": "up",
		"/sys/block/etherd!e7.1/state": "up", "/proc/mounts": "/dev/etherd/e7.1 /srv ext4 rw 0 0",
		"/dev/disk/by-id/aoe-Clade_a": "-> ../../etherd/e7.1",
	}
	large := func(frame []byte, answer bool) int {
		if answer && len(frame) > 1600 {
			return 0
		}
		return 1
	}
	for _, tc := range []struct {
		name    string
		change  map[string]string // file contents; "-" deletes the file
		targets []string          // serial numbers of the targets that are e7.1
		fault   func([]byte, bool) int
		want    []string
	}{
		{"nothing", nil, []string{"a"}, nil, []string{well}},
		{"two targets", nil, []string{"a", "b"}, nil, []string{"Two targets answer as e7.1", "clade initiator discover -i san"}},
		{"large frames are lost", nil, []string{"a"}, large, []string{"frames of 8228 bytes are lost", "ip link set san mtu 1500"}},
		{"options written later", map[string]string{aoeParameters + "/aoe_deadsecs": "180"}, []string{"a"}, nil,
			[]string{`has aoe_deadsecs="180"`, "clade host setup"}},
		{"options after a tab", map[string]string{"/etc/modprobe.d/aoe.conf": "options\taoe\taoe_deadsecs=3600"}, []string{"a"}, nil,
			[]string{`says "3600"`, "clade host setup"}},
		{"default options", map[string]string{aoeParameters + "/aoe_deadsecs": "180", "/etc/modprobe.d/aoe.conf": "-"}, []string{"a"}, nil,
			[]string{"after 3m0s without an answer", "clade host setup"}},
		{"failed device", map[string]string{"/sys/block/etherd!e7.1/state": "down,closewait"}, []string{"a"}, nil,
			[]string{"answers again", "umount /srv; echo > /dev/etherd/discover; sleep 1; mount /dev/etherd/e7.1 /srv"}},
		{"failed and unresponsive", map[string]string{"/sys/block/etherd!e7.1/state": "down"}, nil, nil,
			[]string{"does not answer", "clade status"}},
		{"a silent volume", map[string]string{"/sys/block/etherd!e7.9/state": "up"}, []string{"a"}, nil,
			[]string{"nothing uses it", "pvcreate", "echo all > /dev/etherd/flush; echo > /dev/etherd/discover"}},
		{"a silent volume that a program waits for", map[string]string{"/sys/block/etherd!e7.9/state": "up", "/proc/411/comm": "pvcreate",
			"/proc/411/fd/5": "-> /dev/etherd/e7.9"}, []string{"a"}, nil,
			[]string{"waits for it: pvcreate (process 411)", "clade status"}},
		{"no driver", map[string]string{aoeParameters + "/aoe_deadsecs": "-", aoeParameters + "/aoe_iflist": "-"}, []string{"a"}, nil,
			[]string{"no AoE driver", "clade host connect"}},
		{"another volume in the slot", nil, []string{"new"}, nil,
			[]string{"aoe-Clade_a", "umount /srv; udevadm trigger --action=change --sysname-match='etherd!e7.1*'"}},
		{"no cable", map[string]string{"/sys/class/net/san/operstate": "down"}, []string{"a"}, nil,
			[]string{"interface san is down", "ip link set san up"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			root := t.TempDir()
			put(t, root, good)
			for name, text := range tc.change {
				path := filepath.Join(root, name)
				if text != "-" {
					put(t, root, map[string]string{name: text})
					continue
				}
				if err := os.Remove(path); err != nil {
					t.Fatal(err)
				}
				_ = os.Remove(filepath.Dir(path)) // succeeds only if the directory is empty
				_ = os.Remove(filepath.Dir(filepath.Dir(path)))
			}
			sw := link.NewSwitch(link.SwitchConfig{MTU: 9000})
			for i, serial := range tc.targets {
				port, err := sw.NewPort(link.SwitchPortConfig{MAC: aoe.MAC{2, 2, 0, 0, 0, byte(i)}})
				if err != nil {
					t.Fatal(err)
				}
				target := &initiatortest.Target{Port: port, MAC: aoe.MAC{2, 0xae, 0, 0, 0, byte(i)}, Shelf: 7, Slot: 1, Sectors: 2048, BufferCount: 32,
					SectorCount: 16, Serial: serial, Fault: tc.fault}
				if err := target.Start(); err != nil {
					t.Fatal(err)
				}
				t.Cleanup(target.Stop)
			}
			out, code := runHost(t, root, sw, "check", "-i", "san")
			if want := map[bool]int{true: 0, false: refusal.Refused}[tc.want[0] == well]; code != want {
				t.Errorf("exit code %d, want %d", code, want)
			}
			flat := strings.Join(strings.Fields(out), " ")
			for _, w := range tc.want {
				if !strings.Contains(flat, w) {
					t.Errorf("does not say %q:\n%s", w, out)
				}
			}
			if strings.Count(out, "->") > 1 {
				t.Errorf("more than one problem:\n%s", out)
			}
			var r hostReport
			out, _ = runHost(t, root, sw, "check", "-i", "san", "--json")
			if err := json.NewDecoder(strings.NewReader(out)).Decode(&r); err != nil || len(r.Problems) != strings.Count(flat, "->") {
				t.Errorf("--json: %v: %s", err, out)
			}
		})
	}
}

func TestCheckFindsTheInterfacesWithoutTheDriver(t *testing.T) {
	out, _ := runHost(t, t.TempDir(), link.NewSwitch(link.SwitchConfig{MTU: 9000}), "check", "--json")
	if !strings.Contains(strings.Join(strings.Fields(out), ""), `"interfaces":["san","san2"]`) {
		t.Error(out)
	}
}
