//go:build mutation

package owner

import (
	"clade/raid"
	"clade/raid/rule"
)

// MutateAll is rule.SwitchOff, and also forgets the Fills that disorder holds back.
func MutateAll(names string) {
	rule.SwitchOff(names)
	late = nil
}

type lateFill struct {
	r  raid.DiskRequest
	ns int64
}

var late []lateFill

// disorder lets a Fill leave a moment after what followed it (FILL_UNORDERED).
func disorder(o *Owner) {
	if !rule.Off("FILL_UNORDERED") {
		return
	}
	var now []raid.DiskRequest
	for _, r := range o.fx.Requests {
		if f, ok := r.(*raid.ReqFill); ok && !f.Last {
			late = append(late, lateFill{r, o.now})
			continue
		}
		now = append(now, r)
	}
	for len(late) > 0 && o.now-late[0].ns > 100*ms {
		now = append(now, late[0].r)
		late = late[1:]
	}
	o.fx.Requests = now
}
