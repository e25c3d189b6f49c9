package nvmetcp

import (
	"errors"

	"clade/cluster/mesh/rawsock"
)

// arrival dates a connection's bytes, so that the target notices a late write (N1). A reader
// goroutine gets bytes as they arrive. Without one they can wait in the socket, so they count as
// read at the last time when the socket was empty.
type arrival struct {
	readNs    int64 // of the bytes that were read last
	drainedNs int64 // the bytes in the socket have arrived after this time
	overdue   int   // bytes in the socket that are older than the reader goroutine
}

var errNoInput = errors.New("the socket is empty")

// Read feeds the connection's parser. It blocks unless the connection is inline.
func (c *conn) Read(p []byte) (int, error) {
	if c.inline != nil {
		return c.readNow(p)
	}
	a := &c.arrival
	n, err := c.socket.Read(p)
	if n == 0 {
		return 0, err
	}
	if a.overdue == 0 {
		a.drainedNs = c.server.opt.NowNs()
	}
	a.overdue = max(a.overdue-n, 0)
	a.readNs = a.drainedNs
	return n, err
}

func (c *conn) readNow(p []byte) (int, error) {
	a, beforeNs := &c.arrival, c.server.opt.NowNs()
	n, err := c.inline.Read(p)
	a.readNs = a.drainedNs
	if n < len(p) {
		a.drainedNs = beforeNs
	}
	if n == 0 && err == nil {
		err = errNoInput
	}
	return n, err
}

// resumeReading is the reader goroutine of a connection that has been without one.
func (c *conn) resumeReading() {
	var err error
	if c.arrival.overdue, err = rawsock.Unread(c.socket); err != nil {
		c.abort()
	}
	c.activity.streak = 0
	c.shrinkBuffer()
	c.read()
}
