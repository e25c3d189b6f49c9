package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"clade/integration/story"
)

const (
	demoBytes = 128 << 20
	demoMax   = 20 * time.Minute // a demo that takes longer hangs
	demoPause = 3 * time.Second  // how long a node stands still
	// A prober that waited for less than this in an interval goes on well.
	standsStillMs = 500
	settledLines  = 4 // a second
	feedPiece     = 1 << 20
	feedPause     = 40 * time.Millisecond // between pieces while a node is being killed, so that it dies while data is written
	limitDeath    = 1500 * time.Millisecond
	limitDrain    = 150 * time.Millisecond
)

// demo is one run.
type demo struct {
	*lab
	story.Story
	ctx   context.Context
	probe *probeLog
	san   string // subnet
	sum   [sha256.Size]byte
	dead  string // the node that is left dead
}

// runDemo tells the story on a lab; one that was not up is taken down afterwards.
func runDemo(ctx context.Context, w io.Writer, l *lab) (err error) {
	began := time.Now()
	whole, cancel := context.WithTimeout(ctx, demoMax)
	defer cancel()
	was, err := l.find(whole)
	if err != nil {
		return err
	}
	if !was {
		defer func() { err = errors.Join(err, l.down(context.WithoutCancel(ctx))) }()
	}
	if err := l.up(whole); err != nil {
		return err
	}
	d := &demo{lab: l, Story: story.Story{W: w, Began: began}, ctx: whole}
	if d.san, err = l.sanSubnet(whole); err != nil {
		return err
	}
	d.Say("three nodes and an initiator in containers, on two networks; layout 2+1, so any one node may be lost")
	return d.run()
}

func (d *demo) run() (err error) {
	following, stop := context.WithCancel(d.ctx)
	d.probe = d.follow(following)
	defer func() { stop(); <-d.probe.done }()
	defer func() { // a lab that stays up stays whole
		for _, node := range nodeNames {
			_, serr := d.docker(context.WithoutCancel(d.ctx), "start", d.ids[node])
			err = errors.Join(err, serr)
		}
	}()
	for _, step := range []func() error{d.discover, d.warmUp, d.writeWithDeath, d.comeBack, d.measureKill, d.measurePause, d.measureDisconnect,
		d.measureDrain, d.readBack, d.race} {
		if err := step(); err != nil {
			return err
		}
	}
	return d.SumUp()
}

// sanSubnet returns the subnet by which the SAN's interface is found in every container.
func (l *lab) sanSubnet(ctx context.Context) (string, error) {
	out, err := l.docker(ctx, "network", "inspect", "--format", "{{(index .IPAM.Config 0).Subnet}}", l.network)
	return strings.TrimSpace(out), err
}

// initiator are the arguments of an initiator command in the client's container.
func (d *demo) initiator(args ...string) []string {
	return append([]string{"initiator", args[0], "-i", d.san, "--json"}, args[1:]...)
}

func (d *demo) discover() error {
	out, err := d.patiently(d.ctx, clientName, d.initiator("discover", "--shelf", "7")...) // it waits for a second
	if err != nil {
		return err
	}
	var found []struct {
		Volume      string `json:"volume"`
		MAC         string `json:"mac"`
		SectorCount int    `json:"sector_count"`
	}
	if err := json.Unmarshal([]byte(out), &found); err != nil {
		return err
	}
	sectors := 0
	for _, f := range found {
		d.Say("the initiator discovers %s, served from %s, %d sectors a frame", f.Volume, f.MAC, f.SectorCount)
		if f.Volume == volumeName {
			sectors = f.SectorCount
		}
	}
	d.Check(volumeName+" discovered, sectors a frame", fmt.Sprint(sectors), "16", sectors == 16)
	return nil
}

func (d *demo) warmUp() error {
	if _, err := d.probe.await(d.ctx, 0, func(l probeLine) bool { return l.Warm }); err != nil {
		return err
	}
	d.Say("the client's two probers are warm: one with this library's timing, one with that of the Linux driver")
	return nil
}

// owner returns the node that serves the volume.
func (d *demo) owner() (string, error) {
	s, err := d.await(d.ctx, "a node that serves "+volumeName, func(s *status) bool { return s.owner() != "" }, d.dead)
	if err != nil {
		return "", err
	}
	return s.owner(), nil
}

func (d *demo) healthy() error {
	_, err := d.await(d.ctx, "health", (*status).healthy)
	return err
}

// movedFrom waits until another node serves the volume. The node itself is not asked: it may stand still.
func (d *demo) movedFrom(node string) error {
	_, err := d.await(d.ctx, "another owner than "+node, func(s *status) bool { return s.owner() != "" && s.owner() != node }, node)
	return err
}

// stall does something to a node and returns the longest wait of each prober from then until writes go on elsewhere.
func (d *demo) stall(node string, args ...string) (library, linux time.Duration, err error) {
	from := d.probe.len()
	if _, err := d.docker(d.ctx, args...); err != nil {
		return 0, 0, err
	}
	if err := d.movedFrom(node); err != nil {
		return 0, 0, err
	}
	return d.stallSince(from)
}

// stallSince lets a second of intervals pass in which both probers write without standing still, and returns the longest waits since
// line from.
func (d *demo) stallSince(from int) (library, linux time.Duration, err error) {
	next := d.probe.len() + 1 // not the interval under way
	for range settledLines {
		at, err := d.probe.await(d.ctx, next, func(l probeLine) bool { return max(l.LongestMs, l.LinuxMs) < standsStillMs })
		if err != nil {
			return 0, 0, err
		}
		next = at + 1
	}
	library, linux = d.probe.longest(from)
	return library, linux, nil
}

func (d *demo) measureKill() error {
	node, err := d.owner()
	if err != nil {
		return err
	}
	lib, linux, err := d.stall(node, "kill", d.ids[node])
	if err != nil {
		return err
	}
	d.Say("docker kill of %s, which served: the volume stood still for %s (Linux timing: %s)", node, story.InMs(lib), story.InMs(linux))
	d.Stall("stall: docker kill of the owner", lib, linux, limitDeath)
	return d.restart(node)
}

// restart starts a node that was killed.
func (d *demo) restart(node string) error {
	if _, err := d.docker(d.ctx, "start", d.ids[node]); err != nil {
		return err
	}
	return d.healthy()
}

func (d *demo) measurePause() error {
	node, err := d.owner()
	if err != nil {
		return err
	}
	from := d.probe.len()
	if _, _, err := d.stall(node, "pause", d.ids[node]); err != nil {
		_, uerr := d.docker(context.WithoutCancel(d.ctx), "unpause", d.ids[node])
		return errors.Join(err, uerr)
	}
	select {
	case <-time.After(demoPause):
	case <-d.ctx.Done():
	}
	if _, err := d.docker(context.WithoutCancel(d.ctx), "unpause", d.ids[node]); err != nil {
		return err
	}
	if err := d.healthy(); err != nil {
		return err
	}
	lib, linux, err := d.stallSince(from) // its return must not disturb either
	if err != nil {
		return err
	}
	d.Say("docker pause of %s for more than %s, then unpause: %s (Linux timing: %s)", node, demoPause, story.InMs(lib), story.InMs(linux))
	d.Stall("stall: owner paused, and back", lib, linux, limitDeath)
	return nil
}

// measureDisconnect takes the owner off the SAN and puts it back, where its interface has another name, and lets it serve there.
func (d *demo) measureDisconnect() error {
	node, err := d.owner()
	if err != nil {
		return err
	}
	before, err := d.sanInterface(node)
	if err != nil {
		return err
	}
	lib, linux, err := d.stall(node, "network", "disconnect", d.network, d.ids[node])
	if err != nil {
		return errors.Join(err, d.connect(node))
	}
	if err := d.connect(node); err != nil {
		return err
	}
	if err := d.healthy(); err != nil {
		return err
	}
	after, err := d.sanInterface(node)
	if err != nil {
		return err
	}
	d.Say("docker network disconnect of %s from the SAN: %s (Linux timing: %s); its interface was %s and came back as %s", node, story.InMs(lib), story.InMs(linux), before, after)
	d.Stall("stall: owner taken off the SAN", lib, linux, limitDeath)
	if _, err := d.patiently(d.ctx, node, "handoff", volumeName, node); err != nil { // it is refused until the leader has heard of the interface
		return err
	}
	from := d.probe.len()
	lib, linux, err = d.stallSince(from)
	if err != nil {
		return err
	}
	s, err := d.status(d.ctx, node)
	if err != nil {
		return err
	}
	d.Check("it serves again over "+after, fmt.Sprintf("%s, longest wait %s", s.owner(), story.InMs(max(lib, linux))), node, s.owner() == node)
	return nil
}

func (d *demo) connect(node string) error {
	_, err := d.docker(context.WithoutCancel(d.ctx), "network", "connect", d.network, d.ids[node])
	return err
}

func (d *demo) sanInterface(node string) (string, error) {
	s, err := d.status(d.ctx, node)
	if err != nil {
		return "", err
	}
	if len(s.SAN) != 1 || s.SAN[0].Device == "" {
		return "", fmt.Errorf("%s says of its SAN interfaces: %+v", node, s.SAN)
	}
	return s.SAN[0].Device, nil
}

// measureDrain drains three times and judges the median: what else runs on the machine easily costs more than a handoff. How
// much that is shows in as many windows in which nothing happens but a docker exec, each beside a drain.
func (d *demo) measureDrain() error {
	var lib, linux, quiet, quietLinux []time.Duration
	for range 3 {
		node, err := d.owner()
		if err != nil {
			return err
		}
		from := d.probe.len()
		if _, err := d.clade(d.ctx, node, "node", "list"); err != nil {
			return err
		}
		if _, err := d.owner(); err != nil { // a drain's window has this look at the status, too
			return err
		}
		a, b, err := d.stallSince(from)
		if err != nil {
			return err
		}
		quiet, quietLinux = append(quiet, a), append(quietLinux, b)
		if a, b, err = d.stall(node, "exec", d.ids[node], "/clade", "drain", node, "--wait"); err != nil {
			return err
		}
		lib, linux = append(lib, a), append(linux, b)
		if _, err := d.clade(d.ctx, node, "drain", node, "--undo"); err != nil {
			return err
		}
		if err := d.healthy(); err != nil {
			return err
		}
	}
	d.Say("clade drain of the node that served, three times: %s (Linux timing: %s)", story.AllInMs(lib), story.AllInMs(linux))
	d.Say("as long without a drain: %s (Linux timing: %s)", story.AllInMs(quiet), story.AllInMs(quietLinux))
	against := func(drained, without []time.Duration) string {
		return fmt.Sprintf("%s (without a drain: %s)", story.InMs(median(drained)), story.InMs(median(without)))
	}
	d.Time("stall: drained, median of 3", against(lib, quiet), limitDrain, median(lib) < limitDrain)
	// Shown and not judged, as in `make demo`: it is often beyond the limit, and not for noise alone.
	d.Rows = append(d.Rows, story.Row{What: "the same, Linux timing", Measured: against(linux, quietLinux), Limit: "not judged", Verdict: "-"})
	return nil
}

func median(list []time.Duration) time.Duration {
	sorted := slices.Sorted(slices.Values(list))
	return sorted[len(sorted)/2]
}

func (d *demo) race() error {
	out, err := d.clade(d.ctx, clientName, d.initiator("config", volumeName, "--race", "8", "--reset")...)
	if err != nil {
		return err
	}
	var r struct {
		Winner  string `json:"winner"`
		Winners int    `json:"winners"`
	}
	if err := json.Unmarshal([]byte(out), &r); err != nil {
		return err
	}
	d.Say("8 initiators set their config strings simultaneously; winners: %d", r.Winners)
	d.Check("config string race of 8", fmt.Sprintf("%d winner: %s", r.Winners, r.Winner), "1", r.Winners == 1)
	return nil
}
