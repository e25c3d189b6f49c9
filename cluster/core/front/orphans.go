package front

import "slices"

// A write whose NVMe command has timed out is still executed. Executing its retry as well would
// double the load of saturated disks, and break up a stream. So the retry takes over the admitted
// write, under the same conditions as a retransmitted AoE frame (repeat.go).

// orphan is an admitted write that its protocol has tried to withdraw.
type orphan struct {
	row    int // of its token
	handle uint64
}

// noteOrphan notes that a host may retry an admitted write that is slow.
func (fr *Front) noteOrphan(v *Volume, handle uint64) {
	l := &v.limiter
	for i := range fr.tokens.rows {
		t := &fr.tokens.rows[i]
		if t.v != v || t.framed() || t.Handle != handle {
			continue
		}
		slow := l.window.size > 0 || fr.now-t.admittedNs > windowShrinkNs
		if slow && t.Op == OpWrite && !t.Zeros && !slices.Contains(l.window.orphans, orphan{i, handle}) {
			l.window.orphans = append(l.window.orphans, orphan{i, handle})
		}
		return
	}
}

// adopts reports whether r has taken over an equal write, whose result it will get.
func (fr *Front) adopts(v *Volume, r *Request) bool {
	w := &v.limiter.window
	if r.framed() || r.Op != OpWrite || r.Zeros || v.Conf.Strict {
		return false
	}
	for i, o := range w.orphans {
		t := &fr.tokens.rows[o.row]
		equal := t.Host == r.Host && t.Offset == r.Offset && t.Bytes == r.Bytes && t.Allocate == r.Allocate
		if equal && t.v == v && v.WaitsWith(uint64(o.row), r.Data) && !fr.contested(t) {
			fr.drop(&t.Request, nil)
			t.Handle, t.rxNs = r.Handle, r.rxNs
			w.orphans = slices.Delete(w.orphans, i, i+1)
			return true
		}
	}
	return false
}

// contested reports whether an overlapping write will be executed after t. Its host may have
// abandoned that write, which must then not overwrite a request that has arrived later.
func (fr *Front) contested(t *token) bool {
	for i := range fr.tokens.rows {
		other := &fr.tokens.rows[i]
		follows := other != t && other.v == t.v && other.admission.atNs >= t.admission.atNs
		if follows && other.Op == OpWrite && other.overlaps(&t.Request) {
			return true
		}
	}
	return slices.ContainsFunc(t.v.limiter.held, func(h *heldRequest) bool { return t.mustFollow(&h.Request) })
}
