package target_test

import (
	"bytes"
	"testing"

	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
)

func TestWhichPDUsEndAConnection(t *testing.T) {
	keepAlive := nvme.NewCommand(nvme.OpKeepAlive).PDU(1, nil)
	terminate := new(nvme.Fault).PDU(nil)
	terminate[0] = byte(nvme.PDUHostTerminate)
	for name, c := range map[string]struct {
		pdus  [][]byte
		fault uint16
	}{
		"a command before the greeting": {[][]byte{keepAlive}, nvme.FaultSequence},
		"a second greeting":             {[][]byte{nvme.InitRequest(), nvme.InitRequest()}, nvme.FaultSequence},
		"a target's PDU":                {[][]byte{nvme.InitRequest(), nvme.Completion{}.PDU()}, nvme.FaultSequence},
		"a truncated command":           {[][]byte{nvme.InitRequest(), keepAlive[:20]}, nvme.FaultTooLong},
		"the host terminates":           {[][]byte{nvme.InitRequest(), terminate}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			l := &link{w: w, network: c.pdus}
			w.links = append(w.links, l)
			w.Nodes[0].Open(w.NowNs, l.id, 0, hostAddress)
			l.deliver(len(c.pdus))
			w.tick()
			same(t, l.closed, true)
			same(t, l.fault.Code, c.fault)
		})
	}
}

func TestAWriteWithDamagedDataFailsAlone(t *testing.T) {
	w, p := granted(t)
	p.io.delayed = true
	id := p.sendWrite(2)
	w.Nodes[0].Reject(w.NowNs, p.io.id, p.io.network[0], nil)
	p.io.network, p.io.delayed = nil, false
	p.io.expect(id, nvme.DamagedInTransit)
	w.expectVersion(1)
	p.io.expect(p.sendWrite(3), nil)
}

func TestWhichRejectedPDUsEndAConnection(t *testing.T) {
	write := nvme.NewIO(nvme.OpWrite, firstSector).PDU(999, bytes.Repeat([]byte{2}, nvme.BlockBytes))
	for name, c := range map[string]struct {
		openReads int
		pdu       []byte
		fault     *nvme.Fault
		want      uint16
	}{
		"a damaged header":         {0, write[:72], &nvme.Fault{Code: nvme.FaultHeaderDigest}, nvme.FaultHeaderDigest},
		"damaged data of a target": {0, append(nvme.DataHeader(1, 1), 5), nil, nvme.FaultSequence},
		"a write in a full queue":  {nvme.QueueDepth, write, nil, nvme.FaultSequence},
	} {
		t.Run(name, func(t *testing.T) {
			w, p := granted(t)
			for range c.openReads {
				p.sendRead()
			}
			for range 2 { // the transport has not seen the close yet
				w.Nodes[0].Reject(w.NowNs, p.io.id, c.pdu, c.fault)
			}
			w.expectVersion(1)
			same(t, p.io.closed, true)
			same(t, p.io.fault.Code, c.want)
		})
	}
}

func TestAHostWithManyConnectionsKeepsItsEarliestLogins(t *testing.T) {
	w := newWorld(t)
	first := w.dial(0)
	for range target.UntrustedMax {
		w.dial(0)
	}
	first.login(w.adminConnect(web1), web1.Key, nil)
}
