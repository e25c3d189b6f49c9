package mesh

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"testing"

	"clade/cluster/core/wire"
	"clade/cluster/mesh/secure"
	"clade/membership"
)

// middle is a man in the middle between two nodes. It forwards the dialling side's records, and
// passes each sealed record through change.
type middle struct {
	t      *testing.T
	to     string
	change func(no int, record []byte) [][]byte // no starts at 1; a nil element closes the connection
	seen   chan int                             // the number of each sealed record that arrives

	mu    sync.Mutex
	said  []byte // everything that the dialling side has sent, including handshakes
	conns []net.Conn
}

func newMiddle(t *testing.T, to string, change func(int, []byte) [][]byte) *middle {
	m := &middle{t: t, to: to, change: change, seen: make(chan int, 1000)}
	t.Cleanup(m.hangUp)
	return m
}

// dial implements Transport.Dial.
func (m *middle) dial(context.Context, string) (net.Conn, error) {
	there, err := net.Dial("tcp", m.to)
	if err != nil {
		return nil, err
	}
	here, near := net.Pipe()
	m.mu.Lock()
	m.conns = append(m.conns, there, near)
	m.mu.Unlock()
	go func() {
		_, _ = io.Copy(near, there)
		_ = near.Close()
	}()
	go func() {
		m.pass(near, there)
		_ = there.Close()
		_ = near.Close()
	}()
	return here, nil
}

func (m *middle) hangUp() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range m.conns {
		_ = c.Close()
	}
}

// pass forwards TLS records, and then sealed records. A sealed record is recognized by its
// four-byte length, whose first byte is always 0.
func (m *middle) pass(from io.Reader, to io.Writer) {
	for no := 0; ; {
		head := make([]byte, 5)
		if _, err := io.ReadFull(from, head); err != nil {
			return
		}
		left := int(binary.BigEndian.Uint16(head[3:]))
		if sealed := head[0] == 0; sealed {
			no++
			left = int(binary.BigEndian.Uint32(head)) - 1
		}
		record := append(head, make([]byte, left)...)
		if _, err := io.ReadFull(from, record[len(head):]); err != nil {
			return
		}
		m.mu.Lock()
		m.said = append(m.said, record...)
		m.mu.Unlock()
		out := [][]byte{record}
		if record[0] == 0 {
			if m.change != nil {
				out = m.change(no, record)
			}
			m.seen <- no
		}
		for _, b := range out {
			if b == nil {
				return
			}
			if _, err := to.Write(b); err != nil {
				return
			}
		}
	}
}

// knowing returns two meshes that know each other's keys.
func knowing(t *testing.T) (a, b *Mesh, ca, cb *collected) {
	t.Helper()
	ka, kb := newKeys(t), newKeys(t)
	s := &membership.State{FeatureLevel: membership.MaxFeatureLevel, Nodes: []membership.Node{{ID: 1, Public: ka.Own().Public}, {ID: 2, Public: kb.Own().Public}}}
	ka.Follow(s, 1)
	kb.Follow(s, 2)
	return keyedPair(t, ka, kb)
}

func isDown(x any) bool {
	_, ok := x.(Down)
	return ok
}

// The receiver gets all messages before the tampered record, and none after it.
func TestTamperingEndsTheConnection(t *testing.T) {
	const messagesSent, changed = 8, 4
	var held []byte
	forged := func() (frame []byte) {
		var e encoder
		for _, b := range e.encode([]*wire.PeerMessage{request(99)}, wire.ReadsAll) {
			frame = append(frame, b...)
		}
		return frame
	}()
	for name, change := range map[string]func(record []byte, next bool) [][]byte{
		"alters": func(r []byte, _ bool) [][]byte {
			r[len(r)/2] ^= 1
			return [][]byte{r}
		},
		"replays": func(r []byte, _ bool) [][]byte { return [][]byte{r, r} },
		"reorders": func(r []byte, next bool) [][]byte {
			if next {
				return [][]byte{r, held}
			}
			held = r
			return [][]byte{}
		},
		"drops":     func([]byte, bool) [][]byte { return [][]byte{} },
		"truncates": func(r []byte, _ bool) [][]byte { return [][]byte{r[:len(r)/2], nil} },
		"continues in plain text": func([]byte, bool) [][]byte {
			return [][]byte{forged}
		},
		"puts plain text into a record": func([]byte, bool) [][]byte {
			return [][]byte{append(binary.BigEndian.AppendUint32(nil, uint32(len(forged))), forged...)}
		},
	} {
		t.Run(name, func(t *testing.T) {
			a, b, ca, cb := knowing(t)
			between := newMiddle(t, b.Addr(), func(no int, r []byte) [][]byte {
				if no == changed || (no == changed+1 && name == "reorders") {
					return change(r, no > changed)
				}
				return [][]byte{r}
			})
			a.opt.Transport.Dial = between.dial
			a.SetPeers([]Peer{{2, b.Addr()}})
			conn := ca.firstConn(t)
			for i := 1; i <= messagesSent && conn.Add(request(i)); i++ {
				conn.Flush(new(TurnReplyBytes))
				select {
				case <-between.seen: // one record for each message
				case <-conn.done: // the connection has ended
				}
			}
			items := cb.until(t, "the end", func(x []any) bool { return slices.ContainsFunc(x, isDown) })
			end := items[slices.IndexFunc(items, isDown)].(Down)
			if name != "truncates" && !errors.Is(end.Err, secure.ErrRecord) {
				t.Errorf("the connection ended with %v", end.Err)
			}
			got := messages(items[:slices.IndexFunc(items, isDown)])
			for i, m := range got {
				if int(recordOf(m).Seq) != i+1 {
					t.Errorf("message %d arrived as number %d", recordOf(m).Seq, i+1)
				}
			}
			want := changed - 1
			if name == "replays" {
				want = changed // the first of the two is genuine
			}
			if len(got) != want {
				t.Errorf("%d messages were accepted, want %d", len(got), want)
			}
		})
	}
}

// The replay includes the handshake.
func TestAReplayedConnectionIsRejected(t *testing.T) {
	a, b, ca, cb := knowing(t)
	between := newMiddle(t, b.Addr(), nil)
	a.opt.Transport.Dial = between.dial
	a.SetPeers([]Peer{{2, b.Addr()}})
	conn := ca.firstConn(t)
	conn.Add(request(1))
	conn.Flush(new(TurnReplyBytes))
	cb.until(t, "the message", func(x []any) bool { return len(messages(x)) == 1 })
	between.mu.Lock()
	said := bytes.Clone(between.said)
	between.mu.Unlock()
	again := connect(t, b.Addr())
	_, _ = again.Write(said)          // the node may close the connection first
	_, _ = io.Copy(io.Discard, again) // until the node hangs up
	items := cb.until(t, "anything", func([]any) bool { return true })
	if len(ups(items)) != 1 || len(messages(items)) != 1 {
		t.Errorf("%d connections and %d messages", len(ups(items)), len(messages(items)))
	}
}

// The man in the middle either aborts each TLS handshake, like a node without TLS, or completes it
// with its own key.
func TestANodeCannotBeDowngradedToPlainText(t *testing.T) {
	for _, own := range []bool{false, true} {
		a, b, ca, _ := knowing(t)
		l := listen(t)
		first := make(chan byte, 1000)
		key := newKeys(t).Own()
		go func() {
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				x, c, err := secure.Peek(c)
				if err != nil {
					continue
				}
				if first <- x; own {
					if s, err := secure.Server(t.Context(), c, key); err == nil {
						if n, _ := s.Read(make([]byte, 1)); n > 0 {
							t.Error("a node speaks to a stranger")
						}
					}
				}
				_ = c.Close()
			}
		}()
		a.SetPeers([]Peer{{2, l.Addr().String()}})
		for range 3 {
			if x := <-first; x != secure.FirstByte {
				t.Errorf("the node continues in plain text: its first byte is %#x", x)
			}
		}
		ca.mu.Lock()
		if len(ca.items) != 0 {
			t.Errorf("the core heard %v", ca.items)
		}
		ca.mu.Unlock()
		b.Close()
	}
}
