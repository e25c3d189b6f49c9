//go:build mutation

package owner

import (
	"slices"
	"strings"

	"clade/raid"
)

var mutation []string

// MutateAll switches rules of the protocol off, here and in package raid. names are those in
// docs/dev/protocol.md, joined by +.
func MutateAll(names string) {
	raid.Mutate(names)
	mutation, late = strings.Split(names, "+"), nil
}

func mutated(name string) bool { return slices.Contains(mutation, name) }

type lateFill struct {
	r  raid.DiskRequest
	ns int64
}

var late []lateFill

// disorder lets a Fill leave a moment after what followed it (FILL_UNORDERED).
func disorder(o *Owner) {
	if !mutated("FILL_UNORDERED") {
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
