package transfer

import (
	"bytes"
	"errors"
	"io"
)

// Cutter passes one stream on as it is, and leaves what follows it unread. Of a damaged stream it passes on enough for a Reader to find the damage.
type Cutter struct {
	in   *Reader
	read bytes.Buffer // and not passed on yet
	err  error
}

// NewCutter reads the header of a stream.
func NewCutter(r io.Reader) (*Cutter, error) {
	c := &Cutter{}
	c.in, c.err = NewReader(io.TeeReader(r, &c.read))
	return c, c.err
}

// Header returns the header of the stream.
func (c *Cutter) Header() *Header { return &c.in.Header }

// Broken returns why the stream has not ended as it should, once all has been read. A broken stream hides where the next one begins.
func (c *Cutter) Broken() error {
	if cut := (*Interrupted)(nil); errors.As(c.err, &cut) {
		return cut.Cause
	}
	return nil
}

func (c *Cutter) Read(p []byte) (int, error) {
	for c.read.Len() == 0 && c.err == nil {
		_, c.err = c.in.Next()
	}
	if c.read.Len() > 0 || errors.Is(c.err, io.EOF) || errors.Is(c.err, errCut) || errors.Is(c.err, errDamaged) {
		return c.read.Read(p) // io.EOF when it is empty
	}
	return 0, c.err
}
