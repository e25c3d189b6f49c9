package lab

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"clade/integration/need"
	"clade/integration/wait"
)

// writeOldTable makes sgdisk restore a saved partition table, which overwrites both ends of a disk.
func writeOldTable(t *testing.T, disk string) {
	t.Helper()
	need.Program(t, "sgdisk", "gdisk")
	old, backup := filepath.Join(t.TempDir(), "old"), filepath.Join(t.TempDir(), "table")
	f, err := os.Open(disk)
	must(t, err)
	size, err := f.Seek(0, 2)
	must(t, err)
	must(t, f.Close())
	must(t, os.WriteFile(old, nil, 0o600))
	must(t, os.Truncate(old, size))
	for _, args := range [][]string{{"--new=1:0:0", "--backup=" + backup, old}, {"--load-backup=" + backup, disk}} {
		if out, err := exec.Command("sgdisk", args...).CombinedOutput(); err != nil {
			t.Fatalf("sgdisk %v: %v\n%s", args, err, out)
		}
	}
}

// A partitioning tool has written to the disks of all nodes. In one case, all data directories are
// lost too. After the operator has run the recommended commands, the load resumes.
func TestAllDiskHeadersAreRepaired(t *testing.T) {
	t.Parallel()
	for _, look := range []string{"status", "recover --disk /dev/sdb"}[:rounds(1, 2)] {
		t.Run(look, func(t *testing.T) {
			t.Parallel()
			d := &dialogue{t: t, l: newLab(t, Spec{Nodes: 3, BlockDevices: true})}
			h := openHost(t, d.l)
			same := writeData(t, clientOf(t, h, d.l, 1))
			v := startLoad(t, h, d.l, 1, nil)
			v.progress(500)
			must(t, d.l.AwaitCopies(within(t, ample)))
			lost := time.Now()
			must(t, d.l.Do(FaultPowerLoss, AllNodes))
			for i := range d.l.Nodes {
				writeOldTable(t, d.l.diskPath(d.l.Nodes[i].Name, 0))
				if look != "status" {
					must(t, d.l.loseDirectory(d.l.Nodes[i].Name))
				}
			}
			if look == "status" {
				must(t, d.l.Do(FaultRestart, AllNodes))
			}
			for i := range d.l.Nodes {
				d.repairs(d.l.Nodes[i].Name, look)
			}
			if look != "status" {
				_, err := d.l.Recover(within(t, ample), "n1")
				must(t, err)
			}
			v.progress(300)
			t.Logf("300 operations were answered %s after the loss", time.Since(lost).Round(time.Millisecond))
			healthyAgain(t, d.l)
			same()
			v.stop()
		})
	}
}

var repairAdvice = regexp.MustCompile(`: clade (disk repair \S+[^.\s])`)

// repairs runs the command look on a node, and then the repair command that it recommends.
func (d *dialogue) repairs(node, look string) {
	d.t.Helper()
	text := wait.For(d.t, node+"# clade "+look+" says how to repair the disk", func() string {
		text, _ := d.try(node, look)
		return strings.Join(strings.Fields(text), " ") // undo the line wrapping
	}, repairAdvice.MatchString)
	repair := repairAdvice.FindStringSubmatch(text)[1]
	d.t.Logf("%s# clade %s\n%s", node, repair, d.run(node, repair))
}
