//go:build linux

package csi

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"clade/aoe"
	"clade/cluster/core/report"
	"clade/cluster/host/machine"
	"clade/membership"
)

var (
	hostName  = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]{0,252}$`)
	notInName = regexp.MustCompile(`[^a-zA-Z0-9._-]`)
)

// cladeName returns the name in the cluster for one that an orchestrator has chosen. The prefix keeps the plugin away from volumes that were made
// by hand. A name that is too long or has other characters gets a hash, and a prefix of its own so that no plain name can equal it.
func cladeName(name string) string {
	if plain := "csi-" + name; len(plain) <= membership.MaxNameBytes && !notInName.MatchString(name) {
		return plain
	}
	readable := notInName.ReplaceAllString(name, "_")
	sum := sha256.Sum256([]byte(name))
	return fmt.Sprintf("csi.%.27s-%x", readable, sum[:16])
}

// madeHere reports whether a name is one of cladeName.
func madeHere(name string) bool {
	return strings.HasPrefix(name, "csi-") || strings.HasPrefix(name, "csi.")
}

// host is a machine that uses volumes: what CSI calls a node.
type host struct {
	name string
	macs []aoe.MAC
	nqn  string // instead of macs, for NVMe/TCP
}

// nodeIDMax is the longest node id that CSI allows.
const nodeIDMax = 256

// id is the node id. It has the MACs or the NQN, so that the controller can add the host to the
// cluster, and hosts need no token.
func (h *host) id() string {
	suffix := "@" + cmp.Or(h.nqn, strings.Join(macTexts(h.macs), ","))
	return h.name[:min(len(h.name), nodeIDMax-len(suffix))] + suffix
}

// parseNodeID is the reverse of id. What has not that form is taken for the name of a host, without MACs.
func parseNodeID(id string) host {
	name, list, _ := strings.Cut(id, "@")
	if hostName.MatchString(name) && pluginNQN.MatchString(list) {
		return host{name: name, nqn: list}
	}
	h := host{name: name}
	for text := range strings.SplitSeq(list, ",") {
		mac, err := machine.ParseMAC(text)
		if err != nil || !hostName.MatchString(name) {
			return host{name: id}
		}
		h.macs = append(h.macs, mac)
	}
	return h
}

// identified reports whether more than the host's name is known.
func (h *host) identified() bool { return len(h.macs) > 0 || h.nqn != "" }

// tag returns 12 hexadecimal digits that distinguish the host from others with the same name.
func (h *host) tag() string {
	if h.nqn != "" {
		return h.nqn[len(h.nqn)-12:]
	}
	return fmt.Sprintf("%x", h.macs[0][:])
}

// is reports whether a registered host has this host's NQN or one of its MACs.
func (h *host) is(known report.HostStatus) bool {
	return (h.nqn != "" && h.nqn == known.NQN) || h.sends(known.MACs...)
}

// sends reports whether one of some MACs is the host's.
func (h *host) sends(macs ...aoe.MAC) bool {
	return slices.ContainsFunc(macs, func(m aoe.MAC) bool { return slices.Contains(h.macs, m) })
}

func macTexts(macs []aoe.MAC) []string {
	texts := make([]string, len(macs))
	for i, mac := range macs {
		texts[i] = mac.String()
	}
	return texts
}
