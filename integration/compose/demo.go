package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"clade/integration/lab"
	"clade/integration/story"
)

const (
	demoBytes = 128 << 20
	demoMax   = 20 * time.Minute // a demo that takes longer hangs
	feedPiece = 1 << 20
	feedPause = 40 * time.Millisecond // between pieces during the kill, so that the node dies in mid-write
)

// demo is one run.
type demo struct {
	*containers
	story.Failover
	probe *probeLog
	san   string // subnet
	sum   [sha256.Size]byte
}

// runDemo tells the story on a lab; one that was not up is taken down afterwards, unless
// KEEP is set.
func runDemo(ctx context.Context, w io.Writer, l *containers) (err error) {
	began := time.Now()
	whole, cancel := context.WithTimeout(ctx, demoMax)
	defer cancel()
	was, err := l.find(whole)
	if err != nil {
		return err
	}
	keep := os.Getenv("KEEP") != "" && os.Getenv("KEEP") != "0"
	if !was && !keep {
		defer func() { err = errors.Join(err, l.Down()) }()
	}
	if err := l.up(whole); err != nil {
		return err
	}
	d := &demo{containers: l, Failover: story.Failover{Story: story.Story{W: w, Began: began}, Ctx: whole, Site: l,
		Slot: volumeSlot, Kill: "docker kill", KillLimit: story.LeaseLimit}}
	if d.san, err = l.sanSubnet(whole); err != nil {
		return err
	}
	d.Say("three nodes and an initiator in containers, on two networks; layout 2+1, so any one node may be lost")
	if keep {
		defer l.howToUse(w)
	}
	d.NoteLoad()
	return d.run()
}

func (d *demo) run() (err error) {
	following, stop := context.WithCancel(d.Ctx)
	d.probe = d.follow(following)
	d.Probes = d.probe
	defer func() { stop(); <-d.probe.done }()
	defer func() { // a lab that stays up stays whole
		for _, node := range nodeNames {
			err = errors.Join(err, d.Restart(node))
		}
	}()
	for _, step := range []func() error{d.discover, d.warmUp, d.writeWithDeath, d.MeasureKill, d.MeasurePause,
		d.measureDisconnect, d.MeasureDrain, d.readBack, d.race} {
		if err := step(); err != nil {
			return err
		}
	}
	return d.SumUp()
}

// sanSubnet returns the subnet by which the SAN's interface is found in every container.
func (l *containers) sanSubnet(ctx context.Context) (string, error) {
	out, err := l.docker(ctx, "network", "inspect", "--format", "{{(index .IPAM.Config 0).Subnet}}", l.network)
	return strings.TrimSpace(out), err
}

// initiator are the arguments of an initiator command in the client's container.
func (d *demo) initiator(args ...string) []string {
	return append([]string{"initiator", args[0], "-i", d.san, "--json"}, args[1:]...)
}

func (d *demo) discover() error {
	out, err := d.patiently(d.Ctx, clientName, d.initiator("discover", "--shelf", "7")...)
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
	if _, err := d.probe.await(d.Ctx, 0, func(l probeLine) bool { return l.Warm }); err != nil {
		return err
	}
	d.Say(story.ProbesText)
	return nil
}

// measureDisconnect takes the owner off the SAN and reconnects it. Its interface then has another
// name, and must serve the volume all the same.
func (d *demo) measureDisconnect() error {
	var before string
	o, err := d.Disturb(func(node string) (err error) {
		if before, err = d.sanInterface(node); err != nil {
			return err
		}
		return d.Do(lab.FaultCutSAN, node)
	}, d.Inject(lab.FaultHeal))
	if err != nil {
		return err
	}
	after, err := d.sanInterface(o.Node)
	if err != nil {
		return err
	}
	d.Say("docker network disconnect of %s from the SAN: %s; %s came back as %s", o.Node, o, before, after)
	d.Judge("owner taken off the SAN", o, story.LeaseLimit)
	// The handoff is refused until the leader has heard of the interface.
	if _, err := d.patiently(d.Ctx, o.Node, "handoff", volumeName, o.Node); err != nil {
		return err
	}
	d.probe.Reset()
	library, linux, err := d.probe.Longest(d.Ctx)
	if err != nil {
		return err
	}
	owner, err := d.Owner()
	measured := fmt.Sprintf("%s, longest wait %s", owner, story.InMs(max(library, linux)))
	d.Check("it serves again over "+after, measured, o.Node, owner == o.Node)
	return err
}

func (d *demo) sanInterface(node string) (string, error) {
	var s struct {
		SAN []struct{ Device, Err string }
	}
	if err := d.status(d.Ctx, node, &s); err != nil {
		return "", err
	}
	if len(s.SAN) != 1 || s.SAN[0].Device == "" {
		return "", fmt.Errorf("%s says of its SAN interfaces: %+v", node, s.SAN)
	}
	return s.SAN[0].Device, nil
}

func (d *demo) race() error {
	out, err := d.clade(d.Ctx, clientName, d.initiator("config", volumeName, "--race", "8", "--reset")...)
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
	d.Say("8 hosts try to lock the volume simultaneously, and only one may win; winners: %d", r.Winners)
	d.Check("8 hosts race for one lock", fmt.Sprintf("%d winner: %s", r.Winners, r.Winner), "1", r.Winners == 1)
	return nil
}
