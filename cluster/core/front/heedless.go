package front

import (
	"encoding/binary"
	"slices"

	"clade/aoe"
)

// errorBlindHosts recognises hosts that take every answer to a read or write for success: those
// with WinAoE or WinVBlock. They would report a write as done that a reservation forbids. So they
// get no answer instead of a refusal, and repeat the request until it is allowed.
//
// They are recognised by their discovery: an IDENTIFY to all targets every ten seconds, with tags
// that count up, low byte first. All nodes hear it, so the next owner of a volume recognises them
// too. Tools may send one such IDENTIFY, but not two in this way.
type errorBlindHosts struct{ hosts []seeker }

type seeker struct {
	mac  aoe.MAC
	tag  uint32
	atNs int64
	sure bool
}

const (
	heedlessMax      = 64
	discoveryEveryNs = 8 * second // they ask every ten seconds
	heedlessGoneNs   = 35 * second
	// Requests between two discoveries; a tag that counts up with the high byte first changes by
	// more.
	tagsBetweenMax = 1<<24 - 1
)

// asked notes a request to all targets.
func (h *errorBlindHosts) asked(r *aoe.Request, nowNs int64) {
	a, ok := aoe.ParseATA(r.Frame)
	if !ok || r.Command != aoe.CommandATA || a.Command != aoe.ATAIdentify || r.Shelf != aoe.ShelfWildcard {
		return
	}
	now := seeker{mac: r.Src, tag: binary.LittleEndian.Uint32(r.Tag[:]), atNs: nowNs}
	i := slices.IndexFunc(h.hosts, func(s seeker) bool { return s.mac == r.Src })
	switch {
	case i >= 0:
		was := h.hosts[i]
		if nowNs-was.atNs < discoveryEveryNs { // the same discovery on another path
			return
		}
		now.sure = nowNs-was.atNs < heedlessGoneNs && now.tag-was.tag-1 < tagsBetweenMax
	case len(h.hosts) < heedlessMax:
		i = len(h.hosts)
		h.hosts = append(h.hosts, now)
	default:
		i = 0
		for k := range h.hosts {
			if h.hosts[k].atNs < h.hosts[i].atNs {
				i = k
			}
		}
	}
	h.hosts[i] = now
}

// has reports whether a host is such a one.
func (h *errorBlindHosts) has(mac aoe.MAC, nowNs int64) bool {
	return slices.ContainsFunc(h.hosts,
		func(s seeker) bool { return s.mac == mac && s.sure && nowNs-s.atNs < heedlessGoneNs })
}

// misread reports whether an answer to an ATA command is a refusal that its host would take for
// success.
func (h *errorBlindHosts) misread(r *aoe.Request, reply []byte, nowNs int64) bool {
	const failed, status = 4, 27
	return r.Command == aoe.CommandATA && (reply[14]&failed != 0 || reply[status]&1 != 0) && h.has(r.Src, nowNs)
}
