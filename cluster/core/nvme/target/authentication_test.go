package target_test

import (
	"bytes"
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

func TestARevocationEndsAControllerUnlessAllItsQueuesHaveTheNewKey(t *testing.T) {
	for name, c := range map[string]struct{ admin, io, survives bool }{
		"only the admin queue has it": {admin: true},
		"only the I/O queue has it":   {io: true},
		"both have it":                {true, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			w, p := granted(t)
			w.replaceKey()
			if c.admin {
				same(t, nvme.Authenticate(p.admin.exchange, p.ioConnect, newKey), nil)
			}
			if c.io {
				same(t, nvme.Authenticate(p.io.exchange, p.ioConnect, newKey), nil)
			}
			same(t, w.Nodes[0].Sessions[0].OldKey, !c.survives)
			w.revokeKey()
			w.tick()
			same(t, p.io.closed, !c.survives)
		})
	}
}

func TestARevocationSparesAControllerThatIsConnectingWithTheNewKey(t *testing.T) {
	w := newWorld(t)
	w.replaceKey()
	p := w.enable(w.dial(0), w.adminConnect(web1), newKey)
	w.revokeKey()
	w.dial(0).login(p.ioConnect, newKey, nil)
}

func TestOnlyARevocationEndsConnections(t *testing.T) {
	w, p := granted(t)
	a := &w.Volume.Attachments[0]
	a.Key = newKey
	w.Publish()
	p.io.expect(p.sendWrite(2), nil)

	a.Key, a.From = nvme.Key{}, web2.From // the host needs no key any more
	w.revokeKey()
	p.io.expect(p.sendWrite(3), nil)
	same(t, w.Nodes[0].Sessions[0].OldKey, false)
}

func TestOnlyTheUseOfTheCurrentKeyIsReported(t *testing.T) {
	w := newWorld(t)
	w.replaceKey()
	w.dial(0).login(w.adminConnect(web1), web1.Key, nil)
	same(t, len(w.Nodes[0].TakeUsedKeys()), 0)
	w.dial(0).login(w.adminConnect(web1), newKey, nil)
	same(t, w.Nodes[0].TakeUsedKeys()[web1.HostName].Equal(newKey), true)
}

func TestAStepOutOfTurnDoesNotDisturbALogin(t *testing.T) {
	w := newWorld(t)
	l, offer := w.dial(0), nvme.Negotiate(0)
	_, err := nvme.Login(func(c nvme.Command, data []byte) (uint64, []byte, error) {
		if c.IsFabrics(nvme.FabricsAuthSend) {
			l.expect(l.send(nvme.NewAuth(nvme.FabricsAuthReceive, nvme.AuthBytesMax), nil), nvme.SequenceError)
		} else if c.IsFabrics(nvme.FabricsAuthReceive) {
			l.expect(l.send(nvme.NewAuth(nvme.FabricsAuthSend, len(offer)), offer), nvme.SequenceError)
		}
		same(t, l.trusted, false)
		return l.exchange(c, data)
	}, w.adminConnect(web1), web1.Key)
	same(t, err, nil)
}

func TestAMalformedOfferGetsNoChallenge(t *testing.T) {
	w := newWorld(t)
	l, truncated := w.dial(0), nvme.Negotiate(0)[:8]
	receive := nvme.NewAuth(nvme.FabricsAuthReceive, nvme.AuthBytesMax)
	l.expect(l.send(w.adminConnect(web1).Command()), nil)
	l.expect(l.send(nvme.NewAuth(nvme.FabricsAuthSend, len(truncated)), truncated), nil)
	l.expect(l.send(changed(receive, 43, 1), nil), nvme.InvalidField) // another security protocol
	l.expect(l.send(nvme.NewAuth(nvme.FabricsAuthReceive, 8), nil), nvme.InvalidField)
	same(t, bytes.HasPrefix(l.must(receive), nvme.AuthBadPayload.Data(0)), true)
}
