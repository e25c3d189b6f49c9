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
	// The disk has a volume's block sizes.
	addRAMDisk = `modprobe sd_mod; modprobe scsi_debug dev_size_mb=128 physblk_exp=3 lbpu=1
		until [ -b /dev/sda ]; do sleep 1; done
		`
)

// partialReads ask for 200 bytes of a block, which LIO passes on to a block device. That fails on
// a volume, and hangs on the local disk.
var partialReads = []string{"iSCSIResiduals.Read10Invalid", "iSCSIResiduals.Read10Residuals",
	"iSCSIResiduals.Read12Residuals", "iSCSIResiduals.Read16Residuals"}

// TestSCSIThroughGateways compares a LUN on Clade with one on a local file. LIO fails some tests
// on any storage, and iscsi-test-cu counts a skipped test as passed.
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
	addLUN := setTPG + g.step("iscsi", "block create")
	g.each(strings.NewReplacer("/dev/clade/lun0", "/root/lun1 128M write_back=false", "block", "fileio",
		"lun0", "lun1", "=65535", "=4096").Replace(addLUN), gw1) // the most that a file allows
	g.each(addRAMDisk+strings.NewReplacer("/dev/clade/lun0", "/dev/sda", "lun0", "lun2").Replace(addLUN), gw1)

	onClade, onFile := g.runSCSITests(0, allSuites), g.runSCSITests(1, allSuites)
	counts := map[string]int{}
	for _, name := range slices.Sorted(maps.Keys(onFile)) {
		counts[fmt.Sprintf("%v on the file, %v on Clade", onFile[name], onClade[name])]++
		if onClade[name] >= onFile[name] || slices.Contains(partialReads, name) {
			continue
		}
		// LIO has other code for block devices than for files.
		onDisk, ran := g.runSCSITests(2, "ALL."+name)[name]
		t.Logf("%s: %v on the file, %v on a local disk, %v on Clade", name, onFile[name], onDisk, onClade[name])
		if !ran || onClade[name] < onDisk {
			t.Errorf("%s is worse only on Clade", name)
		}
	}
	t.Log(counts)
	for _, name := range []string{"Write16.Simple", "Unmap.Simple", "WriteSame16.Simple", "ProutReserve.Simple"} {
		if onClade[name] != scsiPassed {
			t.Errorf("%s: %v on Clade", name, onClade[name])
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
