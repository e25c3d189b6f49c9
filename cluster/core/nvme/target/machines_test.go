package target_test

import (
	"testing"

	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
)

// loginClone logs in as web1 with another host ID and address.
func (w *world) loginClone(node int, want error) *path {
	w.t.Helper()
	x := w.adminConnect(web1)
	x.HostID = [16]byte{0xC}
	p := w.enable(w.open(node, 0, elsewhere), x, web1.Key)
	p.io = w.open(node, 0, elsewhere)
	p.io.login(p.ioConnect, web1.Key, want)
	p.requestEvent()
	return p
}

func TestASecondMachineIsRefusedOnEveryNode(t *testing.T) {
	w, p := granted(t)
	for i := range 120 { // more than a node has controllers for
		w.loginClone(i%3, nvme.ConnectInvalidHost)
	}
	same(t, p.complete(p.sendWrite(2)), nvme.Success)
	w.Move(1)
	w.loginClone(1, nvme.ConnectInvalidHost)
	w.run(119 * second) // the first machine is silent, and its controller expires
	same(t, len(w.Nodes[1].Sessions), 1)
	w.run(2 * second)
	same(t, len(w.Nodes[1].Sessions), 0)
	w.loginClone(1, nil).write(3)
}

func TestPortsAndRebootsAreNoSecondMachine(t *testing.T) {
	w, _ := granted(t)
	w.connectFrom(secondPort, web1, 0, 0).write(2)
	w.hostID++
	w.connectFrom(secondPort, web1, 1, 0)
	w.connect(web1, 0, 0).write(3)
	same(t, w.Nodes[0].TakeRefusals().Count, 0)
}

func TestTheOwnerDecidesBetweenSimultaneousLogins(t *testing.T) {
	for _, reportIsLate := range []bool{false, true} {
		w, p := granted(t)
		w.Nodes[0].Silent = true
		clone := w.loginClone(1, nil)
		w.Nodes[0].Silent = reportIsLate
		w.run(300 * ms)
		same(t, clone.io.closed, !reportIsLate)
		p.admin.must(nvme.NewCommand(nvme.OpKeepAlive))
		w.Nodes[0].Silent = false
		clone.admin.must(nvme.NewCommand(nvme.OpKeepAlive))
		same(t, clone.io.closed, true)
		p.io.expect(p.sendWrite(2), nil)
	}
}

func TestOfTwoLoginsInProgressOnlyOneSucceeds(t *testing.T) {
	w := newWorld(t)
	p := w.enable(w.dial(0), w.adminConnect(web1), web1.Key)
	p.io = w.dial(0)
	p.io.expect(p.io.send(p.ioConnect.Command()), nil)
	w.loginClone(0, nil)
	same(t, nvme.Authenticate(p.io.exchange, p.ioConnect, web1.Key), errClosed)
}

func TestAStalledWinnerKeepsItsPlace(t *testing.T) {
	for _, stalls := range []bool{true, false} {
		w, p := granted(t)
		w.loginClone(0, nvme.ConnectInvalidHost)
		p.admin.must(nvme.NewCommand(nvme.OpKeepAlive))
		if stalls {
			w.run((60 + 14) * second)
			w.loginClone(0, nvme.ConnectInvalidHost)
			w.run(second)
		} else {
			p.admin.close()
		}
		w.loginClone(0, nil)
	}
}

func TestTwoAddressesOnOneListenerAreReported(t *testing.T) {
	for name, c := range map[string]struct {
		listener         int
		firstLives, want bool
	}{
		"a clone with the same host ID": {0, true, true},
		"a new address":                 {0, false, false},
		"a port for each listener":      {1, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			w, first := granted(t)
			other := w.connectFrom(secondPort, web1, 0, c.listener)
			other.write(2)
			if c.firstLives {
				first.admin.must(nvme.NewCommand(nvme.OpKeepAlive))
			}
			w.tick()
			same(t, w.Nodes[0].Sessions[0].Ambiguous, c.want)
			same(t, w.Nodes[0].Sessions[1].Ambiguous, c.want)
			other.admin.close()
			w.tick()
			same(t, w.Nodes[0].Sessions[0].Ambiguous, false)
		})
	}
}

func TestDiscoveryTellsASecondMachineOfTheFirst(t *testing.T) {
	for node := range 2 { // the node that answers, and a peer
		w := newWorld(t)
		inUse := func(l *link) bool {
			entry, _ := nvme.ParseVolumeEntry(l.must(nvme.NewGetLog(nvme.LogVolumes, 1024, 1024)))
			return entry.InUse
		}
		p := w.connect(web1, node, 0)
		same(t, inUse(w.discover(web1, hostAddress)), false)
		same(t, inUse(w.discover(web1, elsewhere)), true)
		p.admin.close()
		same(t, inUse(w.discover(web1, elsewhere)), false)
	}
}

func TestASessionOfAnotherAttachmentIsNoRival(t *testing.T) {
	for name, change := range map[string]func(*target.Attachment){
		"attached again": func(a *target.Attachment) { a.Index++ },
		"another host":   func(a *target.Attachment) { a.Host, a.HostNQN, a.HostName = 3, "nqn.web3", "web3" },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.connect(web1, 1, 0)
			w.Nodes[1].Lagging = true
			change(&w.Volume.Attachments[0])
			w.Publish()
			w.hostID++
			w.connectFrom(elsewhere, w.Volume.Attachments[0], 0, 0).write(1)
		})
	}
}

func TestAStalledWinnerIsRefusedOnceAPeerHasAdmittedItsRival(t *testing.T) {
	w, p := granted(t)
	w.loginClone(0, nvme.ConnectInvalidHost)
	p.admin.must(nvme.NewCommand(nvme.OpKeepAlive))
	w.run(61 * second)
	w.loginClone(1, nil)
	again := w.enable(w.dial(0), w.adminConnect(web1), web1.Key)
	w.dial(0).login(again.ioConnect, web1.Key, nvme.ConnectInvalidHost)
}

// A closed connection would make the host retry, instead of failing its I/O.
func TestADetachedMachineGetsErrorsAlthoughAPeerReportsARival(t *testing.T) {
	w, _ := granted(t)
	w.Nodes[0].Silent = true
	clone := w.loginClone(1, nil)
	w.Nodes[0].Lagging = true
	w.Volume.Attachments = nil
	w.Publish()
	w.Nodes[0].Silent = false
	w.run(300 * ms)
	clone.io.expect(clone.sendRead(), nvme.AccessDenied)
}

func TestAMachineKeepsItsPathsToSeveralNodes(t *testing.T) {
	w, _ := granted(t)
	standby := w.connect(web1, 1, 0)
	w.run(300 * ms)
	same(t, standby.io.closed, false)
}
