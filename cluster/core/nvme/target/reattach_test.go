package target_test

import (
	"testing"

	"clade/cluster/core/nvme"
)

func TestANewAttachmentDisplacesTheEndedNamespace(t *testing.T) {
	w, old := granted(t)
	listed := func(p *path) bool {
		list := nvme.NewIdentify(nvme.IdentifyActive)
		clear(list[4:8]) // from the first namespace on
		return p.admin.must(list)[0] == nvme.NamespaceID
	}
	w.Volume.Attachments[0].Index++
	w.Publish()
	other := w.connect(w.Volume.Attachments[0], 1, 0)
	same(t, listed(old), true)
	same(t, w.Nodes[0].Sessions[0].State, nvme.SessionEnded)

	p := w.connect(w.Volume.Attachments[0], 0, 0)
	same(t, old.renew(), nvme.NoticeNamespace)
	same(t, listed(old), false)
	old.io.expect(old.sendWrite(2), nvme.AccessDenied)
	same(t, len(w.Nodes[0].Sessions), 1)
	for range 2 {
		w.run(second)
		same(t, p.renew(), nvme.NoticeNamespace)
		same(t, other.renew(), nvme.NoticeNamespace)
	}
	same(t, listed(p), true)
}

func TestAHostWithoutAnEndedNamespaceIsNotAskedToRescan(t *testing.T) {
	w, disconnected := granted(t)
	w.Volume.Attachments[1].HostName = "web2"
	w.connect(web2, 1, 0)
	w.Volume.Attachments = w.Volume.Attachments[:1]
	w.Volume.Attachments[0].Index++
	w.Publish()
	disconnected.admin.close()
	p := w.connect(w.Volume.Attachments[0], 0, 0)
	w.run(second)
	same(t, p.renew(), 0)
}
