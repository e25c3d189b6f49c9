package main

import (
	"fmt"
	"slices"
	"time"
)

const (
	mib = 1 << 20
	gib = 1 << 30
	tib = 1 << 40
)

const (
	scaleDepth  = 16        // operations in flight of all initiators on all volumes
	scaleSpan   = 128 * mib // that is used of all volumes together
	scalePlaces = 4096      // of a volume that is used all over
	fillTime    = 100 * time.Millisecond
	caseBase    = "base case"
)

// scaleCase is a cluster that differs from the base case in one thing.
type scaleCase struct {
	name       string
	nodes      int
	volumes    int
	sizeBytes  uint64 // of each
	macs       int
	spread     bool   // scalePlaces, spread over all of the volume
	own        bool   // a cluster of its own: not the base case's
	with       string // the case after which it is measured, on the same cluster; "": none
	each       bool   // scaleDepth operations in flight on each volume, not in all
	take       string
	perMachine int // nodes; the first machine's serve a volume each. 0: one
}

// scaleCases begins with the base case: three nodes, one volume of 1 GiB, and one initiator.
var scaleCases = []scaleCase{
	{name: caseBase, nodes: 3, volumes: 1, sizeBytes: gib, macs: 1, own: true},
	{name: "8 MACs", nodes: 3, volumes: 1, sizeBytes: gib, macs: 8},
	{name: "32 MACs", nodes: 3, volumes: 1, sizeBytes: gib, macs: 32},
	{name: "4 volumes", nodes: 3, volumes: 4, sizeBytes: gib, macs: 1, own: true},
	{name: "4 volumes, each as busy", nodes: 3, volumes: 4, sizeBytes: gib, macs: 1, with: "4 volumes", each: true},
	{name: "16 volumes", nodes: 3, volumes: 16, sizeBytes: gib, macs: 1, own: true, take: takeMany},
	{name: "16 volumes, each as busy", nodes: 3, volumes: 16, sizeBytes: gib, macs: 1, with: "16 volumes", each: true},
	{name: "5 nodes", nodes: 5, volumes: 1, sizeBytes: gib, macs: 1, own: true},
	{name: "9 nodes", nodes: 9, volumes: 1, sizeBytes: gib, macs: 1, own: true},
	{name: "2 nodes on a machine, each as busy", nodes: 6, perMachine: 2, volumes: 2, sizeBytes: gib, macs: 1,
		own: true, each: true},
	{name: "2 nodes on a machine, both busy against one", nodes: 6, perMachine: 2, volumes: 2, sizeBytes: gib, macs: 1,
		with: "2 nodes on a machine, each as busy", each: true},
	{name: "64 MiB", nodes: 3, volumes: 1, sizeBytes: 64 * mib, macs: 1, own: true, take: takeSmall},
	{name: "1 TiB", nodes: 3, volumes: 1, sizeBytes: tib, macs: 1, spread: true, own: true, take: takeLarge},
}

// caseNames returns the cases that can be chosen. Those that follow another come with it.
func caseNames() []string {
	var out []string
	for i := range scaleCases {
		if scaleCases[i].with == "" {
			out = append(out, scaleCases[i].name)
		}
	}
	return out
}

// shardMiB returns how many MiB of shards a node has, on average, of a 2+1 layout in extents of 1 GiB.
func (c *scaleCase) shardMiB() float64 {
	const k, width = 2, 3
	extents := (c.sizeBytes + gib - 1) / gib
	return float64(c.volumes) * float64(extents*gib/k*width/mib) / float64(c.nodes)
}

// usedBytes returns how much of all volumes together is used. The base case uses as much when it is measured by turns with this one.
func (c *scaleCase) usedBytes() uint64 {
	if c.spread {
		return scalePlaces * 4096
	}
	return min(scaleSpan, c.sizeBytes*uint64(c.volumes))
}

// depth returns how many operations are in flight on all volumes together.
func (c *scaleCase) depth() int {
	if c.each {
		return scaleDepth * c.volumes
	}
	return scaleDepth
}

// ofOne reports whether a case is compared with a load on its own first volume, not with the base case, whose cluster has fewer idle nodes.
func (c *scaleCase) ofOne() bool { return c.perMachine > 1 && !c.own }

// firstAlone returns the same cluster with a load on its first volume only.
func (at *scaleLab) firstAlone() *scaleLab {
	one, c := *at, *at.scaleCase
	c.name, c.volumes = "2 nodes on a machine, one volume busy", 1
	one.scaleCase, one.addresses = &c, at.addresses[:1]
	return &one
}

// args are those of clade bench for 4 KiB operations as the case wants them, over so much in all.
func (at *scaleLab) args(op string, fill bool, usedBytes uint64) []string {
	c := at.scaleCase
	span := usedBytes / uint64(c.volumes)
	out := slices.Clone(at.addresses)
	if c.spread {
		span = c.sizeBytes
		out = append(out, "--places", fmt.Sprint(scalePlaces))
	}
	out = append(out, "--op", op, "--span", fmt.Sprintf("%dB", span), "--total-depth", fmt.Sprint(c.depth()), "--macs", fmt.Sprint(c.macs))
	if fill {
		out = append(out, "--fill")
	}
	return out
}
