package report

import (
	"fmt"
	"slices"
	"strings"

	"clade/raid"
)

const (
	storiesMax = 256   // that Past keeps
	togetherMs = 60000 // what happens again within this time is the same story
	briefMs    = 10000 // a node that is back this soon has one story, not two
	momentMs   = 2000  // shorter gaps are a part of what caused them, such as the election after a node went down
	unseenMs   = 50    // a node that seems to be back this soon went down at an unknown time
)

type storyKind uint8

const (
	storySaid     storyKind = iota // text
	storyDid                       // an operator did it: text
	storyCreated                   // volumes were created
	storyDeleted                   // and deleted
	storyMoved                     // volumes moved to the node name
	storyDown                      // the node name went down
	storyWithout                   // volumes continued without disks of the node name, which was up
	storyNoLeader                  // the node name had no leader
)

// story is a Story that may still be in progress.
type story struct {
	kind   storyKind
	atMs   int64
	lastMs int64 // when it was last extended; 0: never
	text   string
	name   string
	of     []string // addresses of volumes
	by     []string // who did it: operators, or the nodes that took volumes over
	disks  raid.DiskSet
	times  int // how often the same was said

	warning bool // its event was a warning or an error

	waiting  int   // volumes that no node has taken over yet
	servedMs int64 // when the last of them was served again
	backMs   int64 // when the node, or a leader, was there again; 0: not yet
}

func (p *Past) add(t *story) {
	if len(p.stories) == storiesMax {
		p.stories = slices.Delete(p.stories, 0, 1)
	}
	p.stories = append(p.stories, t)
}

func (p *Past) forget(t *story) {
	p.stories = slices.DeleteFunc(p.stories, func(x *story) bool { return x == t })
}

// last returns the newest story that matches, -1 if there is none.
func (p *Past) last(is func(*story) bool) int {
	for i := len(p.stories) - 1; i >= 0; i-- {
		if is(p.stories[i]) {
			return i
		}
	}
	return -1
}

// join returns the story of a kind that is in progress, or begins it.
func (p *Past) join(kind storyKind, name string, nowMs int64) *story {
	i := p.last(func(t *story) bool {
		return t.kind == kind && t.name == name && nowMs-max(t.atMs, t.lastMs) < togetherMs
	})
	if i < 0 {
		p.add(&story{kind: kind, name: name, atMs: nowMs})
		i = len(p.stories) - 1
	}
	t := p.stories[i]
	t.lastMs = max(t.lastMs, nowMs)
	t.times++
	return t
}

func (t *story) about(volume string) {
	if i, there := slices.BinarySearchFunc(t.of, volume, bySlot); !there {
		t.of = slices.Insert(t.of, i, volume)
	}
}

// drop forgets a volume of a node that went down: it was deleted before another node served it.
func (t *story) drop(volume string) {
	t.waiting--
	t.of = slices.DeleteFunc(t.of, func(v string) bool { return v == volume })
}

// served notes that a node serves a volume of one that went down.
func (t *story) served(nowMs int64, node string) {
	t.waiting--
	t.servedMs = nowMs
	if !slices.Contains(t.by, node) {
		t.by = append(t.by, node)
		slices.Sort(t.by)
	}
}

// brief reports whether a node that went down was back so soon that this is one story.
func (t *story) brief() bool { return t.backMs != 0 && t.backMs-t.atMs < briefMs }

// tell returns the story as far as it has come, or nothing if it is not worth telling.
func (t *story) tell(nowMs int64) string {
	switch t.kind {
	case storyCreated, storyDeleted:
		return t.tellVolumes(map[storyKind]string{storyCreated: "created", storyDeleted: "deleted"}[t.kind])
	case storyMoved:
		return fmt.Sprintf("%s moved to %s", t.volumes(), t.name)
	case storyDown:
		return t.tellDown()
	case storyWithout:
		if nowMs-t.atMs < momentMs {
			return ""
		}
		return fmt.Sprintf("%s continued without %s of %s", t.volumes(), t.disks.Text(), t.name)
	case storyNoLeader:
		switch {
		case t.backMs == 0 && nowMs-t.atMs >= momentMs:
			return t.name + " has no leader"
		case t.backMs-t.atMs >= momentMs:
			return t.name + " had no leader for " + tookText(t.backMs-t.atMs)
		}
		return ""
	}
	text := t.text
	if len(t.of) > 0 {
		text = ranges(t.of) + ": " + text
	}
	if t.times > max(1, len(t.of)) {
		text += fmt.Sprintf(" (%d times)", t.times)
	}
	return text
}

func (t *story) tellVolumes(what string) string {
	if len(t.of) == 0 {
		return t.text // the operator's command is known, and its result not yet
	}
	text := t.volumes() + " " + what
	if len(t.by) > 0 {
		text += " by " + names(t.by)
	}
	if len(t.of) > 1 {
		text += ": " + ranges(t.of)
	}
	return text
}

func (t *story) tellDown() string {
	text, took := t.name+" went down", tookText(t.servedMs-t.atMs)
	after, within := ", after "+took, ", "+took
	if t.backMs != 0 && t.backMs-t.atMs < unseenMs {
		text, after, within = t.name+" restarted", "", ""
	} else if t.brief() {
		text = fmt.Sprintf("%s was down for %s", t.name, tookText(t.backMs-t.atMs))
	}
	its := t.volumes()
	if len(t.of) > 1 {
		its = "its " + its
	}
	switch {
	case len(t.of) == 0:
		return text
	case t.waiting == len(t.of):
		return text + "; no node has taken over " + its + " yet"
	case t.waiting > 0:
		return fmt.Sprintf("%s; %s took over %d of its %d volumes so far", text, names(t.by), len(t.of)-t.waiting,
			len(t.of))
	case len(t.by) == 1 && t.by[0] == t.name:
		return fmt.Sprintf("%s, and serves %s again%s", text, its, after)
	}
	return fmt.Sprintf("%s; %s took over %s%s", text, names(t.by), its, within)
}

// volumes names one volume, and counts several.
func (t *story) volumes() string {
	if len(t.of) == 1 {
		return t.of[0]
	}
	return fmt.Sprintf("%d volumes", len(t.of))
}

// namesMax is how many names a sentence has.
const namesMax = 4

// names lists names as a sentence does: n1, n2 and n3.
func names(all []string) string {
	switch n := len(all); {
	case n == 0:
		return "no node"
	case n == 1:
		return all[0]
	case n > namesMax:
		return fmt.Sprintf("%s and %d more", strings.Join(all[:namesMax-1], ", "), n-namesMax+1)
	default:
		return strings.Join(all[:n-1], ", ") + " and " + all[n-1]
	}
}

// tookText writes how long something took: 0.6 s, 23 s, 3m12s.
func tookText(ms int64) string {
	switch {
	case ms < 9950:
		return fmt.Sprintf("%.1f s", float64(max(ms, 0))/1000)
	case ms < 119500:
		return fmt.Sprintf("%d s", (ms+500)/1000)
	}
	s := (ms + 500) / 1000
	if s >= 3600 {
		return fmt.Sprintf("%dh%dm", s/3600, s/60%60)
	}
	return fmt.Sprintf("%dm%ds", s/60, s%60)
}
