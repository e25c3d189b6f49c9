package target_test

import (
	"testing"

	"clade/cluster/core/nvme"
)

var newKey = nvme.NewKey([32]byte{2})

func (w *world) replaceKey() {
	a := &w.Volume.Attachments[0]
	a.Key, a.OldKeys = newKey, []nvme.Key{web1.Key}
	w.Publish()
}

func (w *world) revokeKey() {
	a := &w.Volume.Attachments[0]
	a.OldKeys = nil
	a.RevokeIndex++
	w.Publish()
}

func TestARevocationEndsOnlyTheConnectionsWithOldKeys(t *testing.T) {
	w, p := granted(t)
	w.replaceKey()
	outdated := w.connect(web1, 1, 0)
	for _, l := range []*link{p.admin, p.io} {
		same(t, nvme.Authenticate(l.exchange, p.ioConnect, nvme.NewKey([32]byte{3})), nvme.ErrAuthentication)
		same(t, w.Nodes[0].Sessions[0].OldKey, true)
		same(t, nvme.Authenticate(l.exchange, p.ioConnect, newKey), nil)
	}
	same(t, w.Nodes[0].Sessions[0].OldKey, false)
	w.revokeKey()
	p.io.expect(p.sendWrite(2), nil)
	same(t, outdated.io.closed, true)
	w.dial(0).login(w.adminConnect(web1), web1.Key, nvme.ErrAuthentication)
}

func TestARevocationEndsALogin(t *testing.T) {
	w := newWorld(t)
	w.replaceKey()
	l := w.dial(0)
	commands := 0
	_, err := nvme.Login(func(c nvme.Command, data []byte) (uint64, []byte, error) {
		if commands++; commands == 5 { // the request for the verdict
			w.revokeKey()
		}
		return l.exchange(c, data)
	}, w.adminConnect(web1), web1.Key)
	same(t, err, errClosed)
}
