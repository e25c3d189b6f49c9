package san

import (
	"slices"
	"testing"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

func TestOnlyFailoverEventsCount(t *testing.T) {
	var datagram []byte
	for event := range uint32(7) {
		info := nl.NewIfInfomsg(unix.AF_UNSPEC)
		info.Index = int32(10 + event)
		m := nl.NewNetlinkRequest(unix.RTM_NEWLINK, 0)
		m.AddData(info)
		m.AddData(nl.NewRtAttr(unix.IFLA_GROUP, nl.Uint32Attr(eventNotifyPeers)))
		m.AddData(nl.NewRtAttr(unix.IFLA_EVENT, nl.Uint32Attr(event)))
		datagram = append(datagram, m.Serialize()...)
	}
	var moved []int
	parseFailovers(datagram, func(ifindex int) { moved = append(moved, ifindex) })
	if want := []int{13, 14, 15}; !slices.Equal(moved, want) {
		t.Errorf("interfaces %v have moved, want %v", moved, want)
	}
}
