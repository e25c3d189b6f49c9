package target_test

import (
	"testing"

	"clade/cluster/core/nvme"
)

func TestOnlyStrangersWaitLongBetweenBarriers(t *testing.T) {
	refused := func(w *world, _ *path) {
		w.open(0, 0, elsewhere).login(w.adminConnect(web2), nvme.Key{}, nvme.ConnectInvalidHost)
	}
	login := func(w *world, _ *path) { w.dial(0).login(w.adminConnect(web2), nvme.Key{}, nil) }
	identify := func(_ *world, p *path) { p.admin.must(nvme.NewIdentify(nvme.IdentifyNamespace)) }
	for name, c := range map[string]struct {
		first, second func(*world, *path)
		slow          bool
	}{
		"a stranger after a stranger": {refused, refused, true},
		"a host after a stranger":     {refused, identify, false},
		"a login after a login":       {login, login, false},
	} {
		t.Run(name, func(t *testing.T) {
			w, p := granted(t)
			c.first(w, p)
			beganNs := w.NowNs
			c.second(w, p)
			same(t, w.NowNs-beganNs > 50*ms, c.slow)
		})
	}
}

func TestASlowBarrierLosesNoCommand(t *testing.T) {
	w, p := granted(t)
	w.Nodes[0].Lagging = true
	var ids []uint16
	for range 2 {
		ids = append(ids, p.admin.send(nvme.NewIdentify(nvme.IdentifyNamespace), nil))
		w.run(200 * ms)
	}
	w.Nodes[0].Lagging = false
	for _, id := range ids {
		p.admin.expect(id, nil)
	}
}

func TestALaggingOwnerDoesNotFailAReadOfGrownSpace(t *testing.T) {
	w, p := granted(t)
	w.Nodes[0].Lagging = true
	w.Grow(volumeBytes)
	w.Nodes[0].Lagging = false
	read := nvme.NewIO(nvme.OpRead, nvme.Range{First: volumeBytes / nvme.BlockBytes, Count: 1})
	p.io.expect(p.io.send(read, nil), nvme.InternalPathError)
	p.io.must(read)
}

func TestALaggingNodeAcceptsANewKeyOnAnOpenController(t *testing.T) {
	w, p := granted(t)
	n := w.Nodes[0]
	n.Lagging = true
	w.replaceKey()
	n.Lagging = false
	same(t, nvme.Authenticate(p.admin.exchange, p.ioConnect, newKey), nil)
	n.Lagging = true // the I/O queue needs no further barrier
	same(t, nvme.Authenticate(p.io.exchange, p.ioConnect, newKey), nil)
}
