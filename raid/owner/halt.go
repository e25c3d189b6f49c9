package owner

import (
	"clade/raid"
	"clade/raid/rule"
)

// Guard returns the guard of the volume's invariants. After a violation, Turn returns no effects.
func (o *Owner) Guard() *rule.Guard { return &o.guard }

// Halt makes a new owner the placeholder for one that has violated an invariant in the same epoch.
// The placeholder uses no disk. It reports the volume as suspended, and keeps it until Release.
func (o *Owner) Halt(why string) {
	o.state = raid.OwnerDead
	o.suspendedFor = why
	o.release.withheld = true
	o.event(raid.OwnerEvent{Kind: raid.EventSuspended, Text: "stopped after an internal error"})
}

// Halted reports whether the owner is such a placeholder, and still keeps the volume.
func (o *Owner) Halted() bool { return o.release.withheld }

// mayCopy reports whether the owner resyncs, migrates and scrubs. These protect the data, so they
// continue in a read-only volume, unless that has stopped a second time.
func (o *Owner) mayCopy() bool { return len(o.guard.Earlier) < 2 }
