//go:build linux

package host

import (
	"slices"
	"testing"

	"clade/aoe"
	"clade/aoe/link"
)

// echoPort answers each request, and drops the answers that do not fit into its short queue.
type echoPort struct {
	link.Port
	queue []link.RxFrame
}

func (p *echoPort) MAC() aoe.MAC { return aoe.MAC{2, 0, 0, 0, 0, 1} }

func (p *echoPort) Send(frames []link.TxFrame) (int, error) {
	const flagsAt, response = aoe.EthernetBytes, 8
	for _, f := range frames[:min(len(frames), 100-len(p.queue))] {
		answer := slices.Concat(f.Header[6:12], f.Header[:6], f.Header[12:])
		answer[flagsAt] |= response
		p.queue = append(p.queue, link.RxFrame{Data: answer})
	}
	return len(frames), nil
}

func (p *echoPort) Receive(frames []link.RxFrame) (int, error) {
	n := copy(frames, p.queue)
	p.queue = p.queue[n:]
	return n, nil
}

func TestCheckHearsThousandsOfVolumes(t *testing.T) {
	port, questions, heard := &echoPort{}, make([]question, 4096), 0
	for i := range questions {
		header := aoe.Header{Dst: aoe.MAC{2}, Src: port.MAC(), Shelf: uint16(i)}
		questions[i].frame = aoe.AppendConfigRequest(nil, header, aoe.ConfigRead, nil)
		questions[i].answer = func(r *aoe.Response, _ int) {
			if r.Shelf == header.Shelf {
				heard++
			}
		}
	}
	askAll([]link.Port{port}, questions)
	if heard != len(questions) {
		t.Errorf("%d of %d volumes were heard", heard, len(questions))
	}
}
