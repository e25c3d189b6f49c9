package lab

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"clade/store/device"
)

// benchResult is a part of what 'clade bench' prints.
type benchResult struct {
	IOPS    float64 `json:"iops"`
	Latency struct {
		MaxUs float64 `json:"max"`
	} `json:"latency_us"`
}

// runBench runs 'clade bench' on the initiator's host.
func runBench(t *testing.T, l *Lab, args string) (result benchResult) {
	t.Helper()
	var out, said bytes.Buffer
	cmd := l.command("bench", strings.Fields("bench --json --destroy --timeout 120s "+args))
	cmd.Stdout, cmd.Stderr = &out, &said
	must(t, inside(l.InitiatorNamespace(), cmd.Start))
	if err := cmd.Wait(); err != nil {
		t.Fatalf("%s: %v: %s", args, err, &said)
	}
	must(t, json.Unmarshal(out.Bytes(), &result))
	return result
}

func benchIOPS(t *testing.T, l *Lab, args string) float64 { return runBench(t, l, args).IOPS }

// disruptions returns the log lines about dropped disks, suspended volumes and lost leases.
func disruptions(t *testing.T, l *Lab) (lines []string) {
	pattern := regexp.MustCompile(`msg="(volume degraded|volume suspended|lease term revoked).*`)
	for _, name := range l.NodeNames() {
		log, err := os.ReadFile(l.LogPath(name))
		must(t, err)
		lines = append(lines, pattern.FindAllString(string(log), -1)...)
	}
	return lines
}

// cloudLab starts a lab whose disks take caps, and fills two volumes. It returns the flags with
// which 'clade bench' uses NVMe/TCP.
func cloudLab(t *testing.T, spec Spec) (l *Lab, nvme string) {
	spec.SizeBytes, spec.NVMe = 48*mib, true
	spec.Hardware = Hardware{CloudDisks: true, CacheBytes: 16 * mib}
	l = newLab(t, spec)
	must(t, l.AttachInitiators(within(t, ample)))
	host := l.nvmeReport()
	nvme = fmt.Sprintf("--nvme %s --nqn %s --key-file %s", l.nvmeAddr(0), host.NQN, host.KeyFile)
	benchIOPS(t, l, nvme+" e7.1 e7.2 --fill --seconds 0.1")
	healthyAgain(t, l)
	return l, nvme
}

// The caps are so low that they decide the rates, not the machine.
func TestOverloadOnlySlowsHostsDown(t *testing.T) {
	t.Parallel()
	const iops = 100
	shapes := []Spec{{Nodes: 3, Layout: "2+1"}, {Nodes: 6, Layout: "4+2"}}
	for _, spec := range shapes[:rounds(1, 2)] {
		t.Run(spec.Layout, func(t *testing.T) {
			spec.Slots = 2
			l, nvme := cloudLab(t, spec)
			before := disruptions(t, l)
			must(t, l.CapDisks(AllNodes, device.Caps{IOPS: iops}))
			for _, volumes := range []string{nvme + " e7.1 e7.2", "-i " + sanNIC(0) + " e7.1 e7.2"} {
				load := fmt.Sprintf("%s --op mixed --read-percent 70 --warm-up 2 --seconds %d", volumes, rounds(5, 30))
				shallow, deep := benchIOPS(t, l, load+" --depth 4"), benchIOPS(t, l, load+" --depth 127")
				t.Logf("%s: %.0f IOPS at depth 4, %.0f at depth 127", volumes, shallow, deep)
				if deep < 0.8*shallow || deep > float64(4*iops*spec.Nodes) {
					t.Error("more load completes less, or the caps have no effect")
				}
			}
			if after := disruptions(t, l); len(after) > len(before) {
				t.Errorf("before the load: %q\nafterwards: %q", before, after)
			}
		})
	}
}

// On five nodes, two greedy volumes share one disk. The quiet volumes also use faster ones.
func TestUnevenOverloadDropsNoDisk(t *testing.T) {
	if !*long {
		t.Skip("takes two minutes: -lab.long")
	}
	l, nvme := cloudLab(t, Spec{Nodes: 5, Layout: "2+1", Slots: 5})
	before := disruptions(t, l)
	must(t, l.CapDisks(AllNodes, device.Caps{IOPS: 100, BytesPerSecond: 2e6}))
	var loads sync.WaitGroup
	for _, load := range []string{"e7.1 e7.2 --depth 127 --size 128KiB", "e7.3 e7.4 e7.5 --depth 1"} {
		loads.Go(func() {
			t.Run(load, func(t *testing.T) { benchIOPS(t, l, nvme+" --op write --seconds 40 "+load) })
		})
	}
	loads.Wait()
	if after := disruptions(t, l); len(after) > len(before) {
		t.Errorf("before the load: %q\nafterwards: %q", before, after)
	}
}

// The healthy disks are saturated, and n3's disk loses half of its speed every four seconds. The
// simulator bounds the delays, as they depend on this machine's load here.
func TestADyingDiskIsDroppedUnderOverload(t *testing.T) {
	if !*long {
		t.Skip("takes two minutes: -lab.long")
	}
	for _, size := range []string{"4KiB", "64KiB"} {
		t.Run(size, func(t *testing.T) {
			l, nvme := cloudLab(t, Spec{Nodes: 3, Layout: "2+1", Slots: 2})
			before := disruptions(t, l)
			capsOf := func(iops int64) device.Caps { return device.Caps{IOPS: iops, BytesPerSecond: iops * 64e3} }
			must(t, l.CapDisks(AllNodes, capsOf(300)))
			load := nvme + " e7.1 --op write --depth 127 --warm-up 0 --size " + size
			healthy := runBench(t, l, load+" --seconds 8")
			var dying sync.WaitGroup
			defer dying.Wait()
			dying.Go(func() {
				for iops := int64(300); iops >= 10; iops = iops * 84 / 100 {
					if err := l.CapDisks("n3", capsOf(iops)); err != nil {
						t.Error(err)
					}
					time.Sleep(time.Second)
				}
			})
			failing := runBench(t, l, load+" --seconds 28")
			earlier := func(line string) bool { return slices.Contains(before, line) }
			lines := slices.DeleteFunc(disruptions(t, l), earlier)
			t.Logf("the longest write took %.1f s with healthy disks, and %.1f s with a dying one: %q",
				healthy.Latency.MaxUs/1e6, failing.Latency.MaxUs/1e6, lines)
			if len(lines) != 1 || !strings.Contains(lines[0], " disk=3 ") {
				t.Error("the volume should have dropped disk 3 once, and no other")
			}
		})
	}
}

func TestASlowLogDelaysCommands(t *testing.T) {
	t.Parallel()
	const delay = 300 * time.Millisecond
	l := newLab(t, Spec{})
	if err := l.CapDisks(AllNodes, device.Caps{IOPS: 100}); err == nil {
		t.Error("disks without a model have accepted caps")
	}
	must(t, l.SlowLog(AllNodes, delay))
	time.Sleep(delay) // until the node has read it
	start := time.Now()
	_, err := l.Run(within(t, ample), 0, l.hostArgs("web", []string{"--mac", "02:00:00:00:77:01"}))
	must(t, err)
	if took := time.Since(start); took < delay {
		t.Errorf("a command took only %v", took)
	}
}
