package nvmetcp

import "clade/cluster/core/nvme/target"

// The data of a long read is borrowed from the volume's owner, which reuses that memory in a later
// turn. The loop sends it without a copy if it can. No writer goroutine ever sees borrowed memory.

// enqueueOutput reports whether the caller has to start the writer.
func (c *conn) enqueueOutput(out *target.Output) (start bool) {
	switch {
	case out.Borrowed == nil:
		return c.enqueue(out.Bytes, out.Done)
	case c.inline == nil,
		c.sealer.Digests != 0: // the sealer needs the data in one piece
		loan := buffer(out.Len())
		data := loan.Bytes[:0]
		for _, part := range out.Borrowed {
			data = append(data, part...)
		}
		return c.enqueue(data, loan.Done)
	}
	c.borrowing = true
	for _, part := range out.Borrowed {
		start = c.enqueue(part, nil) || start
	}
	return start
}

// copyBorrowed replaces what is pending with copies, before goroutines take an inline connection.
func (c *conn) copyBorrowed() {
	if !c.borrowing {
		return
	}
	c.borrowing = false
	for i, part := range c.pending {
		loan := buffer(len(part))
		copy(loan.Bytes, part)
		c.pending[i] = loan.Bytes
		if loan.Done != nil {
			c.lent = append(c.lent, loan.Done)
		}
	}
}
