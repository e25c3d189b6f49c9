package guest

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// scsiOutcome is the result of one test of iscsi-test-cu. Higher is better.
type scsiOutcome int

const (
	scsiFailed scsiOutcome = iota
	scsiSkipped
	scsiPassed
)

func (o scsiOutcome) String() string { return [...]string{"failed", "skipped", "passed"}[o] }

const (
	allSuites = `$(iscsi-test-cu --list | grep -x 'ALL\.[^.]*')`
	// Like a volume, the loop device has no cache.
	addLoopDevice = `truncate --size 128M /root/lun1; modprobe loop; losetup --direct-io=on /dev/loop0 /root/lun1
		echo write through > /sys/block/loop0/queue/write_cache`
)

// racyTests have random outcomes on any storage: LIO confirms a logout before it has released the
// session's SCSI-2 reservation, which the next test may then find.
var racyTests = []string{"Reserve6.Logout", "Reserve6.ITNexusLoss"}

// TestSCSIThroughGateways compares a LUN on Clade with one on a local file. LIO fails some tests
// on any storage, and iscsi-test-cu counts a skipped test as passed. LIO's two backstores have
// different outcomes too, so each is compared with itself.
func TestSCSIThroughGateways(t *testing.T) {
	shared := newSharedSite(t, "")
	needPrograms(t, map[string]string{"iscsi-test-cu": "libiscsi-bin"})
	g := newGatewaySite(shared, "gw1")
	gw1 := g.gateways[0]
	g.onController(g.step("gateways", "host add"))
	g.onController(strings.Replace(g.step("gateways", "volume create data"), "data", "lun0", 1))
	g.each("mkdir -p /etc/nvme /etc/rtslib-fb-target; echo nqn.2026-01.com.example:gw1 > /etc/nvme/hostnqn\n"+
		"systemctl start dbus sys-kernel-config.mount\n"+
		strings.Replace(g.step("gateways", "host connect data"), "data", "lun0", 1), gw1)
	g.createTarget(gw1)
	g.onController(strings.Replace(g.step("gateways", "volume create data"), "data", "lun2", 1))
	g.each(strings.Replace(g.step("gateways", "host connect data"), "data", "lun2", 1)+"\n"+addLoopDevice, gw1)
	for _, changes := range [][]string{
		{"/dev/clade/lun0", "/dev/loop0", "lun0", "lun1"},
		{"/dev/clade/lun0", "/dev/clade/lun2 write_back=false", "lun0", "lun2", "block", "fileio", "=65535", "=4096"},
		{"/dev/clade/lun0", "/root/lun3 128M write_back=false", "lun0", "lun3", "block", "fileio", "=65535", "=4096"},
	} {
		g.each(setTPG+strings.NewReplacer(changes...).Replace(g.step("iscsi", "block create")), gw1)
	}
	g.compareLUNs("block", 0, 1)
	g.compareLUNs("fileio", 2, 3)
}

func (g *gatewaySite) compareLUNs(backstore string, cladeLUN, fileLUN int) {
	t := g.t
	onClade, onFile := g.runSCSITests(cladeLUN, allSuites), g.runSCSITests(fileLUN, allSuites)
	for _, name := range racyTests {
		for try := 0; try < 30 && onClade[name] < onFile[name]; try++ {
			maps.Copy(onClade, g.runSCSITests(cladeLUN, "ALL."+name))
			maps.Copy(onFile, g.runSCSITests(fileLUN, "ALL."+name))
		}
	}
	counts := map[string]int{}
	for _, name := range slices.Sorted(maps.Keys(onFile)) {
		outcomes := fmt.Sprintf("%v on the file, %v on Clade", onFile[name], onClade[name])
		counts[outcomes]++
		if onClade[name] < onFile[name] {
			t.Errorf("%s, %s: %s", backstore, name, outcomes)
		}
	}
	t.Log(backstore, counts)
	for _, name := range []string{"Write16.Simple", "Unmap.Simple", "WriteSame16.Simple", "ProutReserve.Simple"} {
		if onClade[name] != scsiPassed || onFile[name] != scsiPassed {
			t.Errorf("%s, %s: %v on the file, %v on Clade", backstore, name, onFile[name], onClade[name])
		}
	}
}

var scsiVerdict = regexp.MustCompile(`(?m)(\.\.\.|^)passed`)

// runSCSITests runs each suite in its own process, so that a crash hides no other suite.
func (g *gatewaySite) runSCSITests(lun int, suites string) map[string]scsiOutcome {
	out := g.onController(fmt.Sprintf(`for suite in %s; do
			timeout 600 iscsi-test-cu --dataloss --test $suite \
				-i iqn.2026-01.com.example:client1 -I iqn.2026-01.com.example:client2 \
				iscsi://clade%%ChangeThisSecret@10.79.0.11/%s/%d 2>&1 || :
		done`, suites, iscsiTarget, lun))
	outcomes := map[string]scsiOutcome{}
	for _, suite := range strings.Split(out, "\nSuite: ")[1:] {
		suite, _, _ = strings.Cut(suite, "Run Summary")
		tests := strings.Split(suite, "  Test: ")
		for _, test := range tests[1:] {
			name := strings.Fields(tests[0])[0] + "." + strings.Fields(test)[0]
			switch verdict := scsiVerdict.FindStringIndex(test); {
			case verdict == nil:
				outcomes[name] = scsiFailed
			case strings.Contains(test[:verdict[0]], "[SKIPPED]"):
				outcomes[name] = scsiSkipped
			default:
				outcomes[name] = scsiPassed
			}
		}
	}
	return outcomes
}
