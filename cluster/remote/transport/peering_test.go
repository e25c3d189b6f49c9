package transport

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"clade/membership"
)

var (
	testName   = Credential{ID: membership.UUID{1}}
	testSecret = membership.Secret{7}
)

// node is a Handler that knows testSecret.
type node struct {
	greeting Greeting
	serve    func(*Conn)
	served   atomic.Int32
}

func (n *node) Greet(_ context.Context, name Credential) (membership.Secret, Greeting) {
	if name != testName {
		return membership.Secret{}, n.greeting
	}
	return testSecret, n.greeting
}

func (n *node) Serve(_ context.Context, c *Conn) {
	n.served.Add(1)
	if n.serve != nil {
		n.serve(c)
	}
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

func (n *node) start(t *testing.T) string {
	l, done := listen(t), make(chan error)
	go func() { done <- Serve(t.Context(), l, n) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return l.Addr().String()
}

func leader(serve func(*Conn)) *node { return &node{greeting: Greeting{Leader: true}, serve: serve} }

// impostor starts a server without the secret, which answers a hello as the test says.
func impostor(t *testing.T, answer func(*Conn, hello) greeting) string {
	l := listen(t)
	config, err := serverConfig()
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		raw, err := l.Accept()
		if err != nil {
			return
		}
		defer raw.Close()
		c, h := &Conn{raw: raw, tls: tls.Server(raw, config)}, hello{}
		if c.read(&h, helloBytesMax) == nil {
			_ = c.write(answer(c, h))
		}
	}()
	return l.Addr().String()
}

// greet sends a hello that the test makes, and returns the greeting.
func greet(t *testing.T, addr string, says func(*Conn) hello) (g greeting) {
	raw, err := tls.Dial("tcp", addr, &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		t.Error(err)
		return g
	}
	defer raw.Close()
	c := &Conn{raw: raw, tls: raw}
	if err := errors.Join(c.write(says(c)), c.read(&g, greetingBytesMax)); err != nil {
		t.Error(err)
	}
	return g
}

func connect(t *testing.T, addresses ...string) (*Conn, error) {
	c, err := new(Dialer).Dial(t.Context(), Target{Credential: testName, Secret: testSecret, Addresses: addresses})
	if err == nil {
		t.Cleanup(c.Close)
	}
	return c, err
}

func TestAClientWithoutTheSecretLearnsNothing(t *testing.T) {
	n := &node{greeting: Greeting{Leader: true, Addresses: []string{"n1.example:7870"}}}
	addr := n.start(t)
	for name, says := range map[string]func(*Conn) hello{
		"no proof":     func(*Conn) hello { return hello{testName, 1, 1, nil} },
		"wrong secret": func(c *Conn) hello { return hello{testName, 1, 1, c.proof(membership.Secret{8}, fromClient)} },
		"unknown id": func(c *Conn) hello {
			return hello{Credential{}, 1, 1,
				c.proof(membership.Secret{}, fromClient)}
		},
	} {
		if g := greet(t, addr, says); g.Proof != nil || g.Addresses != nil || n.served.Load() != 0 {
			t.Errorf("%s: %+v", name, g)
		}
	}
}

func TestAnEchoedProofIsRejected(t *testing.T) {
	addr := impostor(t, func(_ *Conn, h hello) greeting {
		return greeting{Greeting: Greeting{Leader: true}, Version: 1, Proof: h.Proof}
	})
	if _, err := connect(t, addr); !errors.Is(err, ErrProof) {
		t.Errorf("got %v", err)
	}
}

func TestARelayedProofIsRejected(t *testing.T) {
	genuine := leader(nil).start(t)
	relay := impostor(t, func(_ *Conn, h hello) greeting { return greet(t, genuine, func(*Conn) hello { return h }) })
	if _, err := connect(t, relay); err == nil {
		t.Error("a man in the middle was accepted")
	}
}

func TestVersionsAreNegotiated(t *testing.T) {
	addr := leader(nil).start(t)
	for oldest, want := range map[int]int{oldestVersion: newestVersion, newestVersion + 1: 0} {
		g := greet(t, addr, func(c *Conn) hello { return hello{testName, oldest, 99, c.proof(testSecret, fromClient)} })
		if g.Version != want {
			t.Errorf("versions %d to 99: got %d, want %d", oldest, g.Version, want)
		}
	}
	later := impostor(t, func(c *Conn, _ hello) greeting { return greeting{Proof: c.proof(testSecret, fromServer)} })
	if _, err := connect(t, later); !errors.Is(err, ErrVersion) {
		t.Errorf("got %v", err)
	}
}

func TestDialFindsTheLeader(t *testing.T) {
	lead := leader(func(c *Conn) { _ = c.Send("leader") }).start(t)
	follower := (&node{greeting: Greeting{Addresses: []string{lead}}}).start(t)
	hanging := listen(t).Addr().String()
	c, err := connect(t, hanging, follower)
	var who string
	if err != nil || c.Receive(&who) != nil || who != "leader" {
		t.Errorf("%q, %v", who, err)
	}
	fixed := Target{Credential: testName, Secret: testSecret, Addresses: []string{follower}, Fixed: true}
	if _, err := new(Dialer).Dial(t.Context(), fixed); !errors.Is(err, ErrNoLeader) {
		t.Errorf("with fixed addresses: %v", err)
	}
}

func TestIdleConnectionsDoNotLockAPeerOut(t *testing.T) {
	addr := leader(nil).start(t)
	for range 2 * strangersMax {
		idle, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer idle.Close()
	}
	if _, err := connect(t, addr); err != nil {
		t.Error(err)
	}
}

func TestDialWaitsForABusyPeer(t *testing.T) {
	n := leader(func(c *Conn) { _ = c.Receive(new(int)) }) // until the client closes the connection
	to := Target{Credential: testName, Secret: testSecret, Addresses: []string{n.start(t)}}
	var d Dialer
	var last *Conn
	for range connectionsMax {
		c, err := d.Dial(t.Context(), to)
		if err != nil {
			t.Fatal(err)
		}
		last = c
	}
	if _, err := d.dialAny(t.Context(), to); !errors.Is(err, ErrBusy) {
		t.Errorf("one connection too many: %v", err)
	}
	time.AfterFunc(stagger, last.Close)
	if _, err := d.Dial(t.Context(), to); err != nil {
		t.Errorf("after another connection has ended: %v", err)
	}
}

func TestOversizedMessagesAreRefused(t *testing.T) {
	for _, message := range []any{strings.Repeat("x", messageBytesMax), make([]struct{}, 2*messageValuesMax)} {
		c, err := connect(t, leader(func(c *Conn) { _ = c.Send(message) }).start(t))
		if err != nil {
			t.Fatal(err)
		}
		if err := c.Receive(new(any)); err == nil || !strings.Contains(err.Error(), "exceeds") {
			t.Errorf("%T: %v", message, err)
		}
	}
}

func TestStreams(t *testing.T) {
	data := make([]byte, 3<<20)
	_, _ = rand.Read(data[:1<<20]) // it never fails
	open := func(int) error { return nil }
	sends := func(failure error) func(*Conn) {
		return func(c *Conn) {
			_ = c.SendStream(open, func(w io.Writer) error {
				_, err := w.Write(data)
				return errors.Join(err, failure)
			})
		}
	}
	repeats := func(chunk []byte) func(*Conn) {
		return func(c *Conn) {
			for w := (&chunkWriter{conn: c}); w.chunk(0, chunk) == nil; {
				continue
			}
		}
	}
	skippable := binary.LittleEndian.AppendUint64(nil, 0x184d2a50) // a zstd frame without contents
	for name, c := range map[string]struct {
		serve func(*Conn)
		limit uint64
		want  string // in the error
	}{
		"compressed":     {sends(nil), 1<<20 + 4096, ""},
		"sender's error": {sends(errors.New("disk\x1b[2J gone")), 4 << 20, "the peer reports: disk?[2J gone"},
		"too long":       {sends(nil), 1 << 19, "more data"},
		"endless frames": {repeats(skippable), 4096, "more data"},
		"endless idling": {repeats(nil), 4096, "more data"},
		"not zstd":       {repeats([]byte("garbage!")), 4096, "magic"},
		"huge window": {func(c *Conn) {
			z, _ := zstd.NewWriter(&chunkWriter{conn: c, gate: open}, zstd.WithWindowSize(64<<20))
			_, _ = z.Write(data)
			_ = z.Close()
		}, 4 << 20, "exceed"},
	} {
		conn, err := connect(t, leader(c.serve).start(t))
		if err != nil {
			t.Fatal(err)
		}
		var got []byte
		err = conn.ReceiveStream(open, c.limit, func(r io.Reader) (err error) {
			got, err = io.ReadAll(r)
			return err
		})
		conn.Close()
		if (c.want == "" && (err != nil || !bytes.Equal(got, data))) ||
			(c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want))) {
			t.Errorf("%s: %d bytes, %v", name, len(got), err)
		}
	}
}

func TestTokens(t *testing.T) {
	token := &Token{ID: testName.ID, Secret: testSecret, ExpiresMs: 1 << 40, Cluster: "prod", Fixed: true,
		Addresses: []string{"10.0.0.1:7870", "[fd00::1]:7870"}}
	text := token.Encode()
	if back, err := ParseToken(" " + text + "\n"); err != nil || !reflect.DeepEqual(back, token) {
		t.Fatalf("%+v, %v", back, err)
	}
	for i := range text {
		if _, err := ParseToken(text[:i]); err == nil {
			t.Errorf("the first %d characters were accepted", i)
		}
		if _, err := ParseToken(text[:i] + text[i+1:]); err == nil {
			t.Errorf("accepted without character %d", i)
		}
	}
	for _, addr := range []string{"n1", ":7870", "n1:0", "n1:70000", "n\x1b1:7870", "a b:7870"} {
		if CheckAddresses([]string{addr}) == nil {
			t.Errorf("address %q was accepted", addr)
		}
	}
}
