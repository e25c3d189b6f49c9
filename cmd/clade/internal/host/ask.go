//go:build linux

package host

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/aoe/link"
	"clade/cluster/core/volref"
)

// hostAnswer is a target that answered on one interface of this host.
type hostAnswer struct {
	volume string
	nic    string
	mac    aoe.MAC
	most   int    // sectors a frame that it takes
	serial string // empty: it was found, but does not answer to IDENTIFY
	tried  int    // sectors of the largest frame that it was asked for
	whole  bool   // that frame came
}

// Frames may be lost: each question is asked so often, and its answer waited for so long.
const (
	askTimes   = 5
	askEach    = 100 * time.Millisecond
	askEachMax = 5 * time.Second // while answers keep coming
)

// fits is how many sectors a frame carries, as the driver counts.
func fits(mtu int) int { return max(0, mtu-aoe.ATAHeaderBytes) / aoe.SectorBytes }

// question is a frame to a port, and what to do with an answer.
type question struct {
	port   int
	frame  []byte
	many   bool // several targets may answer
	answer func(r *aoe.Response, port int)
	done   bool
}

// askWindow bounds the open questions, so that their answers fit into the port's queue.
const askWindow = 64

// askAll sends the questions until all are answered, or have been asked often enough.
func askAll(ports []link.Port, questions []question) {
	tag := 1<<31 | uint32(initiator.NewMAC()[1])<<16 // bit 31 makes this host's driver ignore the answers
	for window := range slices.Chunk(questions, askWindow) {
		askSome(ports, window, tag)
		tag += askWindow
	}
}

// askSome is askAll for one window, whose tags begin at firstTag.
func askSome(ports []link.Port, questions []question, firstTag uint32) {
	frames := make([]link.RxFrame, 64)
	receive := func(port int) (answered bool) {
		n, _ := ports[port].Receive(frames) // an interface that goes down is silent
		for _, f := range frames[:n] {
			var r aoe.Response
			if aoe.ParseResponse(f.Data, &r) != nil || r.Dst != ports[port].MAC() {
				continue
			}
			k := binary.BigEndian.Uint32(r.Tag[:]) - firstTag
			if k < uint32(len(questions)) && questions[k].port == port && !questions[k].done {
				questions[k].answer(&r, port)
				questions[k].done, answered = !questions[k].many, true
			}
		}
		return answered
	}
	open := func() bool { return slices.ContainsFunc(questions, func(q question) bool { return !q.done }) }
	for range askTimes {
		for i, q := range questions {
			if !q.done {
				binary.BigEndian.PutUint32(q.frame[20:], firstTag+uint32(i))
				_, _ = ports[q.port].Send([]link.TxFrame{{Header: q.frame}}) // a failure shows as silence
			}
		}
		// Thousands of volumes take a while to answer a discovery, so each answer extends the wait.
		began := time.Now()
		inTime := func() bool { return time.Since(began) < askEachMax }
		for heard := began; open() && time.Since(heard) < askEach && inTime(); time.Sleep(time.Millisecond) {
			for port := range ports {
				for receive(port) && inTime() {
					heard = time.Now()
				}
			}
		}
	}
}

// askVolumes finds out which volumes answer this host, by which target, and whether large frames arrive.
func askVolumes(ports []link.Port) []*hostAnswer {
	var found []*hostAnswer
	var discover []question
	known := map[hostAnswer]bool{}
	for i, p := range ports {
		discover = append(discover, question{port: i, many: true,
			frame: aoe.AppendConfigRequest(nil, aoe.Header{Dst: aoe.Broadcast, Src: p.MAC(), Shelf: aoe.ShelfWildcard, Slot: aoe.SlotWildcard},
				aoe.ConfigRead, nil),
			answer: func(r *aoe.Response, port int) {
				a := &hostAnswer{volume: fmt.Sprintf("e%d.%d", r.Shelf, r.Slot), nic: p.Name(), mac: r.Src}
				if known[*a] {
					return
				}
				known[*a], found = true, append(found, a)
				if c, ok := aoe.ParseConfig(r.Frame); ok {
					a.most = max(1, int(c.SectorCount))
				}
			}})
	}
	askAll(ports, discover)
	slices.SortFunc(found, func(a, b *hostAnswer) int {
		return cmp.Or(cmp.Compare(a.volume, b.volume), cmp.Compare(a.nic, b.nic), slices.Compare(a.mac[:], b.mac[:]))
	})
	identify, read := []question{}, []question{}
	for _, a := range found {
		port := slices.IndexFunc(ports, func(p link.Port) bool { return p.Name() == a.nic })
		at, err := volref.ParseAddress(a.volume)
		if err != nil {
			continue // no initiator can use it
		}
		header := aoe.Header{Dst: a.mac, Src: ports[port].MAC(), Shelf: at.Shelf, Slot: at.Slot}
		ask := func(sectors int, command uint8, answer func(data []byte)) question {
			flags := uint8(0)
			if command == aoe.ATAReadExt {
				flags = aoe.AFlagExtended
			}
			return question{port: port, frame: onlyAsks(aoe.AppendATARequest(nil, header, aoe.ATA{AFlags: flags, Sectors: uint8(sectors), Command: command})),
				answer: func(r *aoe.Response, _ int) {
					if reply, ok := aoe.ParseATA(r.Frame); ok && !r.Failed && len(reply.Data) >= sectors*aoe.SectorBytes {
						answer(reply.Data)
					}
				}}
		}
		identify = append(identify, ask(1, aoe.ATAIdentify, func(data []byte) {
			if id, ok := aoe.ParseIdentify(data); ok {
				a.serial = id.Serial
			}
		}))
		a.tried = min(a.most, fits(ports[port].MTU()))
		read = append(read, ask(a.tried, aoe.ATAReadExt, func([]byte) { a.whole = true }))
	}
	askAll(ports, identify)
	askAll(ports, read)
	return found
}

// onlyAsks adds what a request does not need. From short ones Clade concludes that this host has opened the volume (a read) or closed it
// (an IDENTIFY).
func onlyAsks(frame []byte) []byte { return append(frame, make([]byte, aoe.SectorBytes)...) }
