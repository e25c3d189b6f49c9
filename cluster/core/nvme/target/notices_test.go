package target_test

import (
	"testing"

	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
)

func TestVendorNoticesWaitForAnEventRequest(t *testing.T) {
	w := newWorld(t)
	paths := []*path{w.connect(web1, 1, 0), w.connect(web2, 1, 0)}
	for _, node := range []uint16{0, 1, 1000, 1000} { // a node never names itself
		w.Nodes[1].NodeDied(w.NowNs, node*target.ControllerIDs)
	}
	w.Nodes[1].SetPorts([]nvme.Port{{ID: 4}})
	for _, want := range []uint32{nvme.NoticeDead(0), nvme.NoticeDead(1000), nvme.NoticePorts, 0} {
		w.tick()
		for _, p := range paths {
			same(t, p.renew(), uint64(want))
		}
	}
	node, ok := nvme.ParseNoticeDead(nvme.NoticeDead(1000))
	same(t, node, 1000)
	same(t, ok, true)
	_, ok = nvme.ParseNoticeDead(nvme.NoticePorts)
	same(t, ok, false)
}

func TestAVendorNoticeGoesThroughAVolumeThatIsInUse(t *testing.T) {
	w, disconnected := granted(t)
	disconnected.io.close()
	w.enable(w.dial(0), w.adminConnect(web1), web1.Key)
	w.Volume.ID++
	w.Publish()
	p := w.connect(web1, 0, 0)
	p.admin.must(nvme.NewSetFeatures(nvme.FeatureEvents, nvme.EventDiscovery)) // a volume sends no such notice
	w.Nodes[0].SetPorts(ports)
	w.tick()
	same(t, p.renew(), nvme.NoticePorts)
}
