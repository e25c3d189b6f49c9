package lease

// Record is the side of a Lease that parts which answer initiators may see. Only the Lease changes
// it.
type Record struct {
	holder *Holder // nil until our own NodeBoot has applied and its term is in the state file
}

// Valid reports whether this process may answer. Call it when the content of an answer is complete,
// with a time that was read after that.
func (r *Record) Valid(nowNs int64) bool { return r.holder != nil && r.holder.Valid(nowNs) }

// InDoubt reports whether the voters have yet to say if the clock has stood still. Until then
// nothing may be answered, but nothing has to be dropped either.
func (r *Record) InDoubt(nowNs int64) bool { return r.holder != nil && r.holder.InDoubt(nowNs) }

// EndNs returns when the lease ends unless it is renewed.
func (r *Record) EndNs() int64 {
	if r.holder == nil {
		return 0
	}
	return r.holder.EndNs()
}
