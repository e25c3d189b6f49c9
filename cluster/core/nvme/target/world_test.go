package target_test

import (
	"bytes"
	"errors"
	"net/netip"
	"slices"
	"testing"

	"clade/cluster/core/hostio"
	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
	"clade/cluster/core/nvme/targettest"
)

const (
	ms          = int64(1e6)
	second      = 1000 * ms
	tickNs      = 10 * ms
	volumeBytes = 1 << 20
)

var (
	hostAddress = netip.MustParseAddr("192.0.2.1")
	secondPort  = netip.MustParseAddr("192.0.2.2")
	elsewhere   = netip.MustParseAddr("198.51.100.1")

	// One command has attached both hosts. The first has a key, and the second a prefix.
	web1 = target.Attachment{Index: 5, Host: 1, HostNQN: "nqn.web1", Key: nvme.NewKey([32]byte{1})}
	web2 = target.Attachment{Index: 5, Host: 2, HostNQN: "nqn.web2", From: netip.PrefixFrom(hostAddress, 24)}

	errClosed = errors.New("the target has closed the connection")
)

func same[T comparable](t testing.TB, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got %v, want %v", got, want)
	}
}

// world is three targets and their connections, in virtual time.
type world struct {
	*targettest.Cluster

	t           testing.TB
	links       []*link // by id
	paused      [3]bool
	keepAliveMs uint32
	hostID      byte // of the next login
}

func newWorld(t testing.TB) *world {
	return &world{Cluster: targettest.New(3, volumeBytes, web1, web2), t: t, keepAliveMs: 60_000}
}

func (w *world) tick() {
	w.NowNs += tickNs
	for i, n := range w.Nodes {
		if w.paused[i] {
			continue
		}
		for _, out := range n.Step() {
			w.links[out.Conn].take(out)
		}
	}
}

func (w *world) run(ns int64) {
	for range ns / tickNs {
		w.tick()
	}
}

type answer struct {
	nvme.Completion

	data []byte
}

// link is the host's end of a connection.
type link struct {
	w       *world
	node    int
	id      target.ConnID
	lastID  uint16
	delayed bool     // what the host sends stays in the network
	network [][]byte // until deliver
	partial []byte
	data    []byte
	answers []answer
	fault   nvme.Fault
	trusted bool
	closed  bool
}

func (w *world) open(node, listener int, from netip.Addr) *link {
	l := &link{w: w, node: node, id: target.ConnID(len(w.links))}
	w.links = append(w.links, l)
	w.Nodes[node].Open(w.NowNs, l.id, listener, from)
	l.transmit(nvme.InitRequest())
	return l
}

func (w *world) dial(node int) *link { return w.open(node, 0, hostAddress) }

func (l *link) close() { l.w.Nodes[l.node].Closed(l.w.NowNs, l.id) }

func (l *link) transmit(pdu []byte) {
	l.network = append(l.network, pdu)
	if !l.delayed {
		l.deliver(len(l.network))
	}
}

func (l *link) deliver(pdus int) {
	for _, pdu := range l.network[:pdus] {
		l.w.Nodes[l.node].Receive(l.w.NowNs, l.id, l.w.NowNs, pdu)
	}
	l.network = l.network[pdus:]
}

func (l *link) take(out target.Output) {
	if l.closed {
		l.w.t.Fatal("output for a closed connection")
	}
	l.closed = out.Action == target.Close
	l.trusted = l.trusted || out.Action == target.Trust
	l.partial = append(l.partial, out.Bytes...)
	if len(l.partial) == 0 {
		return
	}
	if length, _ := nvme.Length([nvme.HeaderBytes]byte(l.partial)); length > len(l.partial) {
		return
	}
	p, fault := nvme.ParsePDU(l.partial)
	l.partial = nil
	switch {
	case fault != nil:
		l.w.t.Fatal(fault)
	case p.Type == nvme.PDUData:
		l.data = p.Data
	case p.Type == nvme.PDUResponse:
		l.answers = append(l.answers, answer{p.Completion, l.data})
		l.data = nil
	case p.Type == nvme.PDUTargetTerminate:
		l.fault = p.Fault
	}
}

func (l *link) send(c nvme.Command, data []byte) (id uint16) {
	l.lastID++
	l.transmit(c.PDU(l.lastID, data))
	return l.lastID
}

// poll consumes a command's answer, if that has arrived.
func (l *link) poll(id uint16) (a answer, arrived bool) {
	i := slices.IndexFunc(l.answers, func(a answer) bool { return a.ID == id })
	if i < 0 {
		return a, false
	}
	a = l.answers[i]
	l.answers = slices.Delete(l.answers, i, i+1)
	return a, true
}

func (l *link) await(id uint16) (result uint64, data []byte, err error) {
	l.w.t.Helper()
	for limit := l.w.NowNs + 10*second; l.w.NowNs <= limit; l.w.tick() {
		switch a, arrived := l.poll(id); {
		case arrived && a.Status != nvme.Success:
			return 0, nil, a.Status
		case arrived:
			return a.Result, a.data, nil
		case l.closed:
			return 0, nil, errClosed
		}
	}
	l.w.t.Fatal("no answer within 10 s")
	return 0, nil, nil
}

func (l *link) exchange(c nvme.Command, data []byte) (uint64, []byte, error) {
	return l.await(l.send(c, data))
}

// expect waits for a command's outcome, and returns its data.
func (l *link) expect(id uint16, want error) []byte {
	l.w.t.Helper()
	_, data, err := l.await(id)
	same(l.w.t, err, want)
	return data
}

func (l *link) must(c nvme.Command) []byte {
	l.w.t.Helper()
	return l.expect(l.send(c, nil), nil)
}

func (l *link) login(x nvme.Connect, key nvme.Key, want error) uint16 {
	l.w.t.Helper()
	id, err := nvme.Login(l.exchange, x, key)
	same(l.w.t, err, want)
	return id
}

// path is the host's end of a controller.
type path struct {
	admin, io *link
	ioConnect nvme.Connect
	eventID   uint16
}

func (w *world) adminConnect(a target.Attachment) nvme.Connect {
	return nvme.Connect{Depth: nvme.AdminQueueDepth, KeepAliveMs: w.keepAliveMs, Controller: nvme.AnyController,
		Subsystem: w.NQN(a), Host: a.HostNQN, HostID: [16]byte{w.hostID}}
}

// enable creates a controller without an I/O queue.
func (w *world) enable(admin *link, x nvme.Connect, key nvme.Key) *path {
	x.Controller = admin.login(x, key, nil)
	x.Queue = 1
	x.Depth = nvme.QueueDepth
	admin.must(nvme.NewSetProperty(nvme.PropertyConfig, nvme.ConfigEnable))
	admin.must(nvme.NewSetFeatures(nvme.FeatureEvents, nvme.EventANA|nvme.EventNamespace))
	return &path{admin: admin, ioConnect: x}
}

func (w *world) connect(a target.Attachment, node, listener int) *path {
	return w.connectFrom(hostAddress, a, node, listener)
}

func (w *world) connectFrom(from netip.Addr, a target.Attachment, node, listener int) *path {
	p := w.enable(w.open(node, listener, from), w.adminConnect(a), a.Key)
	p.io = w.open(node, listener, from)
	p.io.login(p.ioConnect, a.Key, nil)
	p.requestEvent()
	return p
}

// granted returns a path to the owner that holds the grant. The first sector has version 1.
func granted(t testing.TB) (*world, *path) {
	w := newWorld(t)
	p := w.connect(web1, 0, 0)
	p.write(1)
	return w, p
}

func (p *path) requestEvent() { p.eventID = p.admin.send(nvme.NewCommand(nvme.OpAsyncEvent), nil) }

// renew answers a notice and returns it, or 0 if there is none.
func (p *path) renew() uint64 {
	a, arrived := p.admin.poll(p.eventID)
	if arrived {
		p.requestEvent()
	}
	return a.Result
}

func anaCommand() nvme.Command { return nvme.NewGetLog(nvme.LogANA, 0, nvme.ANALogBytes) }

func (p *path) ana() nvme.ANAState {
	state, _ := nvme.ParseANALog(p.admin.must(anaCommand()))
	return state
}

var firstSector = nvme.Range{Count: 1}

func (p *path) sendRead() uint16 { return p.io.send(nvme.NewIO(nvme.OpRead, firstSector), nil) }

func (p *path) sendWrite(version byte) uint16 {
	return p.io.send(nvme.NewIO(nvme.OpWrite, firstSector), bytes.Repeat([]byte{version}, nvme.BlockBytes))
}

// complete answers notices until a command has ended.
func (p *path) complete(id uint16) nvme.Status {
	w := p.io.w
	for limitNs := w.NowNs + 10*second; w.NowNs <= limitNs; w.tick() {
		if a, arrived := p.io.poll(id); arrived {
			return a.Status
		}
		p.renew()
	}
	w.t.Fatal("no answer within 10 s")
	return 0
}

// write retries until the first sector has the version.
func (p *path) write(version byte) {
	for range 10 {
		if p.complete(p.sendWrite(version)) == nvme.Success {
			return
		}
	}
	p.io.w.t.Fatal("a write keeps failing")
}

func (w *world) expectVersion(version byte) {
	w.t.Helper()
	w.run(200 * ms)
	same(w.t, w.Data[0], version)
}

// answerLast completes the newest request of the first node, without executing it.
func (w *world) answerLast(r hostio.Result) {
	n := w.Nodes[0]
	last := len(n.Waiting) - 1
	r.Handle = n.Waiting[last].Handle
	n.Waiting = n.Waiting[:last]
	n.Complete(w.NowNs, r)
}
