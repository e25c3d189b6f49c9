package lab

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/host/nvmehost"
	"clade/integration/need"
	"clade/integration/wait"
)

var yearFor = flag.Duration("lab.year", 0, "TestAYearInAnHour ages its volumes for this long; 0: the short form")

// yearScale is the size of a run. An hour is the load between two snapshots, and not a duration.
type yearScale struct {
	volumeBytes, diskBytes uint64
	dayHours               int // also the number of hourly snapshots that are retained
	days                   int // daily snapshots that are retained
	backups                int // that are retained of each volume
	roundHours             int // each round has at least this many hours, a backup and a fault
	settledHours           int // until then, the retained copies still grow; 0: growth is not judged
}

// year is a cluster that ages, and the cluster that has its replicas.
type year struct {
	yearScale
	t        *testing.T
	prod, dr *site
	api      *client.Client
	random   *rand.Rand
	checker  aoe.MAC // may read exported snapshots
	dir      string
	volumes  []*yearVolume

	readsMax       float64 // per MiB, including checksums and the block map
	rounds         int
	ballastBytes   uint64
	emptyHeapBytes float64 // of n1; most of it is never touched
	movedBlocks    float64 // by the processes that have ended
}

// yearVolume is a volume under load, with the expected contents of all copies that are retained.
type yearVolume struct {
	database
	name      string
	hours     atomic.Int64
	snapshots map[int]pages    // by hour
	backups   map[string]pages // by time
	points    map[string]pages // of its replica, by name
}

// TestAYearInAnHour ages a thick volume, a thin one and a clone in a cluster that is 80% full. They
// take hourly snapshots as fast as they can, and are replicated and backed up, while nodes fail.
func TestAYearInAnHour(t *testing.T) {
	t.Parallel()
	for _, class := range []string{"ssd", "hdd"} {
		t.Run(class, func(t *testing.T) {
			t.Parallel()
			y := newYear(t, class)
			y.createVolumes()
			start := y.measure("start")
			y.age(*yearFor/4, y.settledHours/2, AllNodes, "n1", "n2", "n3")
			// A restart would hide a memory leak, so n1 stays up from now on.
			if *yearFor > 0 {
				y.age(*yearFor/4, y.settledHours, "n2", "n3")
			}
			middle := y.measure("middle")
			y.age(*yearFor/2, 2*y.settledHours, "n2", "n3")
			y.compare(start, middle, y.measure("end"))
			y.verifyCopies()
			y.accountForSpace()
		})
	}
}

func newYear(t *testing.T, class string) *year {
	y := &year{t: t, random: rand.New(rand.NewPCG(need.Seed(t), 0)), checker: initiator.NewMAC(), dir: t.TempDir()}
	y.yearScale = yearScale{volumeBytes: 4 * mib, diskBytes: SmallDiskBytes, dayHours: 2, days: 2, backups: 2,
		roundHours: 6}
	if *yearFor > 0 {
		y.yearScale = yearScale{volumeBytes: 32 * mib, diskBytes: gib, dayHours: 24, days: 7, backups: 3,
			roundHours: 84, settledHours: 2 * 7 * 24}
	}
	y.readsMax = map[string]float64{"ssd": 96, "hdd": 16}[class]
	// The class makes the nodes treat their disks as hard disks. Modelled seek times would only
	// lower the number of snapshots.
	prod := newLab(t, Spec{Slots: -1, DiskBytes: y.diskBytes, Classes: class, NVMe: true, VolatileCache: true,
		BlockDevices: true})
	dr := newLab(t, Spec{Slots: -1, DiskBytes: 2 * y.diskBytes, Classes: class, Nodes: 1, Layout: "1+0", Shelf: 9,
		Connect: prod.Spec.Name})
	y.prod = newSite(t, prod, 0)
	y.dr = newSite(t, dr, 0)
	y.dr.run("%s --name prod", strings.TrimPrefix(y.prod.run("peer invite --name dr"), "clade "))
	must(t, prod.StartBackupAgents())
	y.prod.run("backup repository add nas %s --key-file %s", filepath.Join(y.dir, "nas"), filepath.Join(y.dir, "key"))
	y.api = y.clientAt(y.prod, prod.NodeNames()...)
	y.emptyHeapBytes = y.heapBytes("n1")
	return y
}

func (y *year) clientAt(s *site, nodes ...string) *client.Client {
	var config client.Config
	for _, node := range nodes {
		config.Addresses = append(config.Addresses, "unix:"+s.l.adminSocket(node))
	}
	c, err := client.New(config)
	must(y.t, err)
	return c
}

func (y *year) createVolumes() {
	ctx := within(y.t, ample)
	y.prod.run("volume create thick --slot 1 --size %dB", y.volumeBytes)
	must(y.t, y.connect("thick", 1).fill(ctx))
	y.prod.run("volume create thin --slot 2 --size %dB --thin", y.volumeBytes)
	thin := y.connect("thin", 2)
	must(y.t, thin.fill(ctx))
	y.prod.run("snapshot create thin origin")
	y.prod.run("volume clone thin@origin clone --slot 3")
	copy(y.connect("clone", 3).pages, thin.pages)
	must(y.t, y.prod.l.AddAoEHost(ctx, "checker", []aoe.MAC{y.checker}, 1, 2, 3))
	for _, v := range y.volumes {
		y.prod.run("replication start %s --to dr --every 10s", v.name)
	}
	for _, v := range y.volumes {
		must(y.t, y.backUp(ctx, v))
	}
	y.adjustBallast()
}

// connect gives a volume its host.
func (y *year) connect(name string, slot uint8) *yearVolume {
	ctx, l := within(y.t, ample), y.prod.l
	options, err := l.AddNVMeHost(ctx, name, slot)
	must(y.t, err)
	options.ReconnectDelay = 100 * time.Millisecond
	attached, err := y.api.Attachments(ctx, name)
	must(y.t, err)
	host, err := nvmehost.Connect(y.t.Context(), options, attached[0].NQN, l.NVMeAddrs())
	must(y.t, err)
	y.t.Cleanup(host.Close)
	v := &yearVolume{name: name, snapshots: map[int]pages{}, backups: map[string]pages{}, points: map[string]pages{}}
	v.database = database{host: host, random: rand.New(rand.NewPCG(y.random.Uint64(), 0)),
		pages: make(pages, y.volumeBytes/pageBytes), trims: name != "thick"}
	y.volumes = append(y.volumes, v)
	return v
}

func (y *year) capacity() *api.Capacity {
	c, err := y.api.Capacity(within(y.t, ample))
	must(y.t, err)
	return c
}

// adjustBallast resizes an idle volume, so that 80% of the capacity stays allocated.
func (y *year) adjustBallast() {
	c := y.capacity()
	goal := c.UsableBytes * 80 / 100
	if max(goal, c.AllocatedBytes)-min(goal, c.AllocatedBytes) < c.UsableBytes/100 {
		return
	}
	others := c.AllocatedBytes - y.ballastBytes
	if others+2*mib > goal {
		y.t.Fatalf("the volumes under load have allocated %d MiB:\n%s", others/mib, y.prod.run("df"))
	}
	if y.ballastBytes > 0 {
		y.prod.run("volume delete ballast --yes")
	}
	y.ballastBytes = (goal - others) / (2 * mib) * (2 * mib)
	wait.NoError(y.t, func() error { // the deleted volume's space returns in the background
		_, err := y.api.CreateVolume(y.t.Context(),
			api.VolumeSpec{Name: "ballast", SizeBytes: y.ballastBytes, Slot: new(4)})
		return err
	})
}

// hours returns the age of the slowest volume.
func (y *year) hours() int {
	hours := y.volumes[0].hours.Load()
	for _, v := range y.volumes {
		hours = min(hours, v.hours.Load())
	}
	return int(hours)
}

// age runs at least one round. On a slow machine it takes longer, until all volumes have reached an
// hour. The victims fail in turn.
func (y *year) age(length time.Duration, hour int, victims ...string) {
	for i, began := 0, time.Now(); i == 0 || time.Since(began) < length || y.hours() < hour; i++ {
		y.round(victims[i%len(victims)])
		y.adjustBallast()
	}
}

// round backs up all volumes, and keeps them under load until the victim has failed and recovered.
func (y *year) round(victim string) {
	y.rounds++
	affected := y.volumes[y.rounds%len(y.volumes)]
	if victim != AllNodes {
		y.handOff(affected, victim)
	}
	ctx, cancel := context.WithTimeout(y.t.Context(), 4*ample)
	defer cancel()
	hosts, ctx := errgroup.WithContext(ctx)
	var recovered atomic.Bool
	for _, v := range y.volumes {
		hosts.Go(func() error {
			err := y.backUp(ctx, v)
			for n := 0; err == nil && (n < y.roundHours || !recovered.Load()); n++ {
				err = y.passHour(ctx, v)
			}
			if err != nil {
				return fmt.Errorf("%s, hour %d: %w", v.name, v.hours.Load(), err)
			}
			return nil
		})
	}
	// The short form has no time to wait until another agent resumes an interrupted backup.
	if *yearFor > 0 && y.random.IntN(3) == 0 {
		time.Sleep(time.Duration(y.random.Int64N(int64(2 * time.Second))))
	} else {
		y.awaitHour(ctx, y.volumes...)
	}
	y.crash(victim)
	if victim != AllNodes {
		y.awaitHour(ctx, affected)
	}
	must(y.t, y.prod.l.Do(FaultRestart, victim))
	must(y.t, AwaitLeases(within(y.t, ample), y.prod.l))
	awaitRedundancy(y.t, y.prod.l)
	recovered.Store(true)
	must(y.t, hosts.Wait())
}

func (y *year) crash(victim string) {
	for _, i := range Named(y.prod.l.Nodes, victim) {
		y.movedBlocks += y.metric(y.prod.l.Nodes[i].Name, movedBlocksMetric)
	}
	fault := FaultPowerLoss
	if victim != AllNodes && y.random.IntN(2) == 0 {
		fault = FaultKill
	}
	y.t.Logf("hour %d: %s %s", y.volumes[0].hours.Load(), fault, victim)
	must(y.t, y.prod.l.Do(fault, victim))
}

// awaitHour waits until each volume has taken another snapshot, or the load has failed.
func (y *year) awaitHour(ctx context.Context, volumes ...*yearVolume) {
	for _, v := range volumes {
		before := v.hours.Load()
		wait.Until(y.t, "a snapshot of "+v.name, func() bool { return v.hours.Load() > before || ctx.Err() != nil })
	}
}

func (y *year) handOff(v *yearVolume, node string) {
	wait.NoError(y.t, func() error {
		_, err := y.api.UpdateVolume(y.t.Context(), v.name, api.VolumeUpdate{Node: node})
		return err
	})
}

// passHour runs the load, takes a snapshot, and deletes those that have expired.
func (y *year) passHour(ctx context.Context, v *yearVolume) error {
	if err := v.work(ctx); err != nil {
		return err
	}
	now := int(v.hours.Load())
	defer v.hours.Add(1)
	v.snapshots[now] = slices.Clone(v.pages)
	return throughFaults(ctx, func() error {
		if _, err := y.api.CreateSnapshot(ctx, v.name, api.SnapshotSpec{Name: fmt.Sprint("h", now)}); err != nil {
			return err
		}
		for hour := range v.snapshots {
			if now-hour < y.dayHours || (hour%y.dayHours == 0 && now-hour < y.days*y.dayHours) {
				continue
			}
			_, err := y.api.DeleteSnapshot(ctx, v.name, fmt.Sprint("h", hour), api.ActionOptions{})
			if err != nil && !api.HasCode(err, api.CodeNotFound) {
				return err
			}
			delete(v.snapshots, hour)
		}
		return nil
	})
}

var backupTimes = regexp.MustCompile(`"time": ?"([^"]+)"`)

// backUp takes a backup while the volume's load pauses, and deletes the oldest backups. A repeated
// command may take a second backup, so the repository says which ones are new.
func (y *year) backUp(ctx context.Context, v *yearVolume) error {
	return throughFaults(ctx, func() error {
		if _, err := y.try("backup create %s", v.name); err != nil {
			return err
		}
		list, err := y.try("backup list %s --json", v.name)
		if err != nil {
			return err
		}
		var times []string
		for _, match := range backupTimes.FindAllStringSubmatch(list, -1) {
			times = append(times, match[1])
		}
		slices.Sort(times)
		expired := times[:max(len(times)-y.backups, 0)]
		for _, at := range times[len(expired):] {
			if v.backups[at] == nil {
				v.backups[at] = slices.Clone(v.pages)
			}
		}
		maps.DeleteFunc(v.backups, func(at string, _ pages) bool { return slices.Contains(expired, at) })
		for i := 0; i < len(expired) && err == nil; i++ {
			_, err = y.try("backup delete %s@%s --yes", v.name, expired[i])
		}
		return err
	})
}

// try runs a command on the first node on which it succeeds.
func (y *year) try(format string, args ...any) (_ string, failures error) {
	for _, node := range y.prod.l.NodeNames() {
		cmd := operator{y.t, y.prod.l, node}.command(format, args...)
		out, err := cmd.CombinedOutput()
		if err == nil {
			return string(out), nil
		}
		failures = errors.Join(failures, fmt.Errorf("%v: %w: %s", cmd.Args[1:], err, out))
	}
	return "", failures
}

// throughFaults repeats an operator's request until it succeeds. Unlike wait.NoError, any goroutine
// may call it.
func throughFaults(ctx context.Context, try func() error) error {
	for began := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		if err := try(); err == nil || ctx.Err() != nil || time.Since(began) > ample/2 {
			return err
		}
	}
}
