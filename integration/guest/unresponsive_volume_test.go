package guest

import (
	"encoding/json"
	"os/exec"
	"strings"
	"testing"
	"time"

	"clade/integration/lab"
)

// A host still has the device of a deleted volume. The command that clade host check advises
// removes the device, but spares a mounted volume. The check also names a process that is blocked
// on an unresponsive volume.
func TestSilentVolume(t *testing.T) {
	needLong(t)
	s := newSite(t, lab.Spec{Nodes: 3, SizeBytes: 64 << 20, Slots: 3})
	img := imageWith(t, Features{})
	m, err := Boot(within(t, 10*time.Minute), Spec{Image: img, Drive: built(t), Dir: s.dir, Name: "silent", Space: s.lab.SANNamespace(), Nics: []Nic{{s.lab.SANBridge(0), 9000}}})
	must(t, err)
	t.Cleanup(func() { must(t, m.Close()) })
	s.run(m, `cat /dev/vda > /bin/clade; chmod +x /bin/clade; ip link set eth0 up mtu 9000
echo 86400 > /sys/module/aoe/parameters/aoe_deadsecs; echo eth0 > /sys/module/aoe/parameters/aoe_iflist; `+found("e7.1")+found("e7.2")+found("e7.3")+`mkfs.ext4 -q /dev/etherd/e7.1; mount /dev/etherd/e7.1 /mnt`)
	check := func() []struct{ What, Do string } {
		t.Helper()
		out, err := m.Run(within(t, 10*time.Minute), "clade host check --json")
		var r struct{ Problems []struct{ What, Do string } }
		if jerr := json.NewDecoder(strings.NewReader(out)).Decode(&r); jerr != nil {
			t.Fatalf("%v %v %s", err, jerr, out)
		}
		return r.Problems
	}
	if p := check(); len(p) > 0 {
		t.Errorf("before: %v", p)
	}
	if out, err := exec.Command(built(t), "volume", "delete", "e7.3", "--yes", "--dir", s.lab.DataDir("n1")).CombinedOutput(); err != nil {
		t.Fatalf("%v %s", err, out)
	}
	p := check()
	t.Log(p)
	if len(p) != 1 || !strings.Contains(p[0].What, "e7.3 does not answer, and nothing uses it") {
		t.Fatal("not the one problem that there is")
	}
	s.run(m, p[0].Do+`; for i in $(seq 600); do [ -e /dev/etherd/e7.3 ] || break; sleep 0.3; done; [ ! -e /dev/etherd/e7.3 ] && [ -b /dev/etherd/e7.2 ] && echo lives > /mnt/file && sync && grep lives /mnt/file`)
	if p := check(); len(p) > 0 {
		t.Errorf("after what was advised: %v", p)
	}

	must(t, s.lab.Do(lab.FaultKillAll, lab.AllNodes))
	s.run(m, "dd if=/dev/etherd/e7.2 of=/dev/null bs=4k count=1 iflag=direct > /tmp/dd 2>&1 &")
	for limit := time.Now().Add(progressMax); len(p) != 2 || !strings.Contains(p[1].What, "dd (process "); p = check() { // dd may not wait yet
		if time.Now().After(limit) {
			t.Fatalf("the program that waits is not named: %v", p)
		}
	}
	t.Log(p)
	must(t, s.lab.Do(lab.FaultRestart, lab.AllNodes))
	s.run(m, "for i in $(seq 100); do grep records /tmp/dd && exit; sleep 1; done; cat /tmp/dd; exit 1")
	if p := check(); len(p) > 0 {
		t.Errorf("in the end: %v", p)
	}
}
