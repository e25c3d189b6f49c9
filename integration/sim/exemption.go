package sim

import (
	"fmt"
	"strings"
)

// An exemption is a situation in which the checker accepts what it otherwise reports. Every use is
// counted and printed with the run, so that an exemption cannot disable a check unnoticed.
// TestExemptions demands for each one a violation that is still caught.
type exemption int

const (
	repeatedAnswer exemption = iota
	lateRefusal
	formerCopy
	stoppedClock
	settingWithoutBackup
	lostData
	oldData
	unansweredRollback
	remadeVolume
	leftVolume
	deletedVolume
	rottenJournal
	abandonedDisk
	voidEpoch
	laterMember
	untrustedDisk
	supersededDisk
	leakedBlock
	orphanedRegions
	overtakenRelease
	twoMachines
	notADrill
	unavoidableLoss
	forgottenDisk
	damagedBeforeActive
	unusedClone
	rottenDisk
	lateRollback
	fullRack
	unreadOrigin
	noWorkspace
	waitsForSpace
	stuckRollback
	liarHasLeft
	dueToGrow
	lateZeros
	thawedAnswer
	twoHistories
	replacedEvidence
	remadeImage
	supersededEvidence
	staleImage
	needsBackup
	damagedImage
	rewoundClone
	rewoundListing
	forgottenTakeover
	splitOriginal
	unjournaledBlock
	exemptionKinds
)

var exemptionNames = [exemptionKinds]string{
	repeatedAnswer:       "new owner repeats an answer",
	lateRefusal:          "strict volume refuses an older copy",
	formerCopy:           "refused request has won before",
	stoppedClock:         "stale metadata from a stopped clock",
	settingWithoutBackup: "setting answered without a metadata backup",
	lostData:             "read error in a forced volume",
	oldData:              "old data after an accepted loss",
	unansweredRollback:   "unanswered rollback of a deleted volume",
	remadeVolume:         "disk creates a volume again",
	leftVolume:           "disk has left a volume",
	deletedVolume:        "disk forgets a deleted volume",
	rottenJournal:        "disk loses a volume with its journal",
	abandonedDisk:        "abandoned disk applies old records",
	voidEpoch:            "disk applies a void epoch",
	laterMember:          "disk joined after the batch",
	untrustedDisk:        "disk is damaged or replaced",
	supersededDisk:       "node still has a superseded disk open",
	leakedBlock:          "block leaked below an unreadable map block",
	orphanedRegions:      "disk holds orphaned data",
	overtakenRelease:     "overtaken release of a reservation",
	twoMachines:          "only two machines are left",
	notADrill:            "operator says that a recovery was no drill",
	unavoidableLoss:      "operator must accept a loss with all machines present",
	forgottenDisk:        "operator replaces a disk that recovery has not found",
	damagedBeforeActive:  "operator abandons a disk that was damaged after recovery",
	unusedClone:          "recovery loses a clone that has answered no host",
	rottenDisk:           "status advises against a stop after rot",
	lateRollback:         "group rollback fences a predicted write",
	fullRack:             "shards share a rack because no other disk can take one",
	unreadOrigin:         "a salvage costs a clone's origin before it is read",
	noWorkspace:          "disks are too full for defragmenting",
	waitsForSpace:        "write waits for space after a salvage",
	stuckRollback:        "group rollback waits for a salvaged member",
	liarHasLeft:          "disk leaves a volume before its lost writes are noticed",
	dueToGrow:            "pool was due to grow before it was defragmented",
	lateZeros:            "write of zeros is answered after a reservation's fence",
	thawedAnswer:         "thawed owner answers a write after its successor's fence",
	twoHistories:         "only ledgers judge a restore that may fork the cluster",
	replacedEvidence:     "a spare has replaced a disk with newer writes",
	remadeImage:          "restored disk repeats a migration that has ended",
	supersededEvidence:   "newer writes are on a node that refuses to start",
	staleImage:           "image of a stale disk lacks earlier writes",
	needsBackup:          "restore leaves no complete copy of a volume",
	damagedImage:         "volume is given up because its images report damage",
	rewoundClone:         "clone is rewound to an origin that may be deleted",
	rewoundListing:       "rewind may restore a snapshot that was never listed",
	forgottenTakeover:    "system disks lose a takeover before its activation",
	splitOriginal:        "late disks with newer writes are too few to serve",
	unjournaledBlock:     "a scrub repairs blocks of a batch that all disks have lost",
}

// exemptions counts how often each exemption has applied.
type exemptions [exemptionKinds]int

// when returns applies, and counts e if it is true.
func (c *exemptions) when(e exemption, applies bool) bool {
	if applies {
		c[e]++
	}
	return applies
}

func (c *exemptions) String() string {
	var used []string
	for e, n := range c {
		if n > 0 {
			used = append(used, fmt.Sprintf("%s %d", exemptionNames[e], n))
		}
	}
	if used == nil {
		return "none"
	}
	return strings.Join(used, ", ")
}
