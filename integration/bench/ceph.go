package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/google/uuid"

	"clade/aoe/initiator/bench"
)

const (
	cephOSDs    = 3
	cephStart   = 2 * time.Minute
	cephPool    = "images" // replicated; an erasure-coded image keeps only its metadata here
	cephBlocks  = "blocks"
	cephProfile = "clade21"
)

// cephImages names the RBD image of each row. The image "replicated" is stored in cephPool, which
// has Ceph's default of three copies.
var cephImages = map[string]string{rowCeph: "coded", rowCeph3x: "replicated"}

// ceph is a monitor and three OSDs on files of the same disk, which use the loopback interface of a
// namespace. Its client has no cache, so an acknowledged write is durable, as with Clade.
type ceph struct {
	netns, dir string
	image      string // the one that is measured
	daemons    []*exec.Cmd
}

// cephConfig has no passwords, as nobody else is in the namespace. All else that is not about places is Ceph's default.
func cephConfig(dir, id string) string {
	return fmt.Sprintf(`[global]
fsid = %s
mon_host = [v2:127.0.0.1:3300,v1:127.0.0.1:6789]
public_addr = 127.0.0.1
cluster_addr = 127.0.0.1
auth_cluster_required = none
auth_service_required = none
auth_client_required = none
osd_crush_chooseleaf_type = 0
run_dir = %[2]s
admin_socket = %[2]s/$name.asok
log_file = %[2]s/$name.log
mon_data = %[2]s/$name
osd_data = %[2]s/$name
bluestore_block_size = %[3]d
rbd_cache = false
`, id, dir, int64(diskBytes))
}

// startCeph brings Ceph up. When it returns an error, nothing is left running.
func (b *bencher) startCeph(ctx context.Context) (*ceph, error) {
	if err := install(ctx, b.tell, "ceph-mon", "ceph-osd", "fio"); err != nil {
		return nil, err
	}
	c := &ceph{netns: fmt.Sprintf("%s%d-ceph", namePrefix, os.Getpid()), dir: filepath.Join(b.dir, "ceph")}
	ctx, cancel := context.WithTimeout(ctx, cephStart)
	defer cancel()
	if err := c.up(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", rowCeph, err), c.down())
	}
	return c, nil
}

func (c *ceph) up(ctx context.Context) error {
	id := uuid.NewString()
	if err := os.MkdirAll(filepath.Join(c.dir, "mon.a"), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(c.dir, "ceph.conf"), []byte(cephConfig(c.dir, id)), 0o644); err != nil { //nolint:gosec // nothing secret
		return err
	}
	for _, s := range [][]string{{"netns", "add", c.netns}, {"-n", c.netns, "link", "set", "lo", "up"}} {
		if _, err := command(ctx, "ip", s...); err != nil {
			return err
		}
	}
	monmap := filepath.Join(c.dir, "monmap")
	if err := c.all(ctx, [][]string{
		{"monmaptool", "--create", "--addv", "a", "[v2:127.0.0.1:3300,v1:127.0.0.1:6789]", "--fsid", id, monmap},
		{"ceph-mon", "--mkfs", "-i", "a", "--monmap", monmap},
	}); err != nil {
		return err
	}
	if err := c.start("ceph-mon", "-f", "-i", "a"); err != nil {
		return err
	}
	for i := range cephOSDs {
		n, id := strconv.Itoa(i), uuid.NewString()
		if err := os.MkdirAll(filepath.Join(c.dir, "osd."+n), 0o755); err != nil {
			return err
		}
		if err := c.all(ctx, [][]string{
			{"ceph", "osd", "new", id},
			{"ceph-osd", "-i", n, "--mkfs", "--osd-uuid", id},
			{"ceph", "osd", "crush", "add", "osd." + n, "1.0", "host=h" + n, "root=default"},
		}); err != nil {
			return err
		}
		if err := c.start("ceph-osd", "-f", "-i", n); err != nil {
			return err
		}
	}
	size := fmt.Sprintf("%dB", volumeBytes)
	return c.all(ctx, [][]string{
		{"ceph", "osd", "erasure-code-profile", "set", cephProfile, "k=2", "m=1", "crush-failure-domain=osd"},
		{"ceph", "osd", "pool", "create", cephBlocks, "32", "32", "erasure", cephProfile},
		{"ceph", "osd", "pool", "set", cephBlocks, "allow_ec_overwrites", "true"},
		{"ceph", "osd", "pool", "create", cephPool, "32", "32"},
		{"rbd", "pool", "init", cephPool},
		{"rbd", "create", "--size", size, "--data-pool", cephBlocks, cephPool + "/" + cephImages[rowCeph]},
		{"rbd", "create", "--size", size, cephPool + "/" + cephImages[rowCeph3x]},
	})
}

// inside is a command line in Ceph's namespace, with its configuration.
func (c *ceph) inside(line ...string) []string {
	return append([]string{"netns", "exec", c.netns, "env", "CEPH_CONF=" + filepath.Join(c.dir, "ceph.conf")}, line...)
}

func (c *ceph) all(ctx context.Context, lines [][]string) error {
	for _, l := range lines {
		if _, err := command(ctx, "ip", c.inside(l...)...); err != nil {
			return err
		}
	}
	return nil
}

// start starts a daemon, which ends with this process, and has its precedence.
func (c *ceph) start(line ...string) error {
	cmd := exec.Command("ip", c.inside(line...)...)                    // ip and env become the program
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // it writes a log
	if err := cmd.Start(); err != nil {
		return err
	}
	c.daemons = append(c.daemons, cmd)
	return nil
}

func (c *ceph) down() error {
	for _, d := range c.daemons {
		_ = d.Process.Kill() // it may have ended
		_ = d.Wait()         // killed
	}
	_, err := command(context.Background(), "ip", "netns", "del", c.netns)
	return errors.Join(err, os.RemoveAll(c.dir))
}

func (b *bencher) measureCeph(ctx context.Context, row string) (err error) {
	b.tell("%s", row)
	c, err := b.startCeph(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.down()) }()
	c.image = cephImages[row]
	if _, err := c.run(ctx, findLoad("sw"), newWarmUps*b.warmUp, 0); err != nil { // fills the span
		return err
	}
	for _, l := range b.loads {
		for round := 0; round < b.rounds && l.appliesTo(row); round++ {
			if r, err := c.run(ctx, l, b.each, b.warmUp); b.ok(err) {
				b.note(l, row, r)
			}
		}
	}
	return nil
}

// fioReport is what is used of fio's.
type fioReport struct {
	Jobs []struct {
		Read, Write fioSide
		User        float64 `json:"usr_cpu"` // percent of a processor
		System      float64 `json:"sys_cpu"`
	}
}

type fioSide struct {
	IOPS    float64
	Bytes   float64 `json:"bw_bytes"` // a second
	Ops     uint64  `json:"total_ios"`
	Latency struct {
		Mean, Max  float64
		Percentile map[string]float64
	} `json:"clat_ns"`
}

// run measures one column with fio, which has the only other client for RBD without a kernel's driver that says as much.
func (c *ceph) run(ctx context.Context, l *load, each, warmUp time.Duration) (*bench.Result, error) {
	kind, size := "rand", pageBytes
	if l.large {
		kind, size = "", 1<<20
	}
	direction := l.op
	ctx, cancel := context.WithTimeout(ctx, each+2*time.Minute)
	defer cancel()
	before := cpuTime(c.pids())
	out, err := command(ctx, "ip", c.inside("fio", "--name=clade", "--ioengine=rbd", "--clientname=admin",
		"--pool="+cephPool, "--rbdname="+c.image,
		"--rw="+kind+direction, fmt.Sprintf("--bs=%d", size), fmt.Sprintf("--iodepth=%d", l.depth), fmt.Sprintf("--size=%d", spanBytes), "--time_based",
		fmt.Sprintf("--runtime=%dms", each.Milliseconds()), fmt.Sprintf("--ramp_time=%dms", warmUp.Milliseconds()), "--output-format=json")...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", l.title, err)
	}
	used := cpuTime(c.pids()) - before
	if math.IsNaN(used) {
		return nil, fmt.Errorf("%s: a daemon has exited", rowCeph)
	}
	r, err := readFio(out, each+warmUp, time.Duration(used*1e9))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", l.title, err)
	}
	r.Op, r.SizeBytes, r.Depth, r.Sequential, r.SpanBytes = direction, size, l.depth, l.large, spanBytes
	return r, nil
}

// readFio makes a result of fio's report, and of what the daemons have used of the processors while it ran.
func readFio(out []byte, ran, used time.Duration) (*bench.Result, error) {
	var report fioReport
	if at := bytes.IndexByte(out, '{'); at > 0 { // it may complain first
		out = out[at:]
	}
	if err := json.Unmarshal(out, &report); err != nil {
		return nil, fmt.Errorf("fio's report: %w", err)
	}
	if len(report.Jobs) != 1 || report.Jobs[0].Read.Ops+report.Jobs[0].Write.Ops == 0 {
		return nil, errors.New("fio has done nothing")
	}
	job := &report.Jobs[0]
	side := &job.Read
	if side.Ops == 0 {
		side = &job.Write
	}
	p := side.Latency.Percentile
	r := &bench.Result{Initiators: 1, Volumes: 1, Ops: side.Ops, Reads: job.Read.Ops, Writes: job.Write.Ops, IOPS: side.IOPS, MBps: side.Bytes / 1e6,
		Latency: bench.Latency{Mean: side.Latency.Mean / 1e3, Max: side.Latency.Max / 1e3, P50: p["50.000000"] / 1e3, P90: p["90.000000"] / 1e3,
			P99: p["99.000000"] / 1e3, P999: p["99.900000"] / 1e3},
		ClientUsPerIO: (job.User + job.System) / 100 * 1e6 / side.IOPS, TargetUsPerIO: float64(used.Microseconds()) / (side.IOPS * ran.Seconds())}
	return r, nil
}

func (c *ceph) pids() (out []int) {
	for _, d := range c.daemons {
		out = append(out, d.Process.Pid)
	}
	return out
}
