package target

import "container/heap"

type timer struct {
	fire     func()
	atNs     int64
	position int // in the heap, plus one; 0: stopped
}

// timers is a heap, so that a turn costs nothing for idle controllers.
type timers []*timer

func (h *timers) set(x *timer, atNs int64) {
	h.stop(x)
	x.atNs = atNs
	heap.Push(h, x)
}

func (h *timers) stop(x *timer) {
	if x.position != 0 {
		heap.Remove(h, x.position-1)
	}
}

func (h *timers) run(nowNs int64) {
	for h.nextNs() <= nowNs {
		x := (*h)[0]
		h.stop(x)
		x.fire()
	}
}

func (h timers) nextNs() int64 {
	if len(h) == 0 {
		return never
	}
	return h[0].atNs
}

func (h timers) Len() int           { return len(h) }
func (h timers) Less(i, j int) bool { return h[i].atNs < h[j].atNs }

func (h timers) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].position = i + 1
	h[j].position = j + 1
}

func (h *timers) Push(value any) {
	x := value.(*timer)
	*h = append(*h, x)
	x.position = len(*h)
}

func (h *timers) Pop() any {
	last := len(*h) - 1
	x := (*h)[last]
	x.position = 0
	(*h)[last] = nil
	*h = (*h)[:last]
	return x
}
