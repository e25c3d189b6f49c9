package secure

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/cpu"

	"clade/integration/need"
)

func testKey(t testing.TB) *Key {
	t.Helper()
	k, err := NewKey()
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// pair returns both ends of a connection over TCP.
func pair(t testing.TB) (dialled, accepted net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if dialled, err = net.Dial("tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if accepted, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	for _, c := range []net.Conn{dialled, accepted} {
		t.Cleanup(func() { _ = c.Close() })
		_ = c.SetDeadline(time.Now().Add(20 * time.Second))
	}
	return dialled, accepted
}

// meet runs a handshake between two keys, and returns both sessions.
func meet(t testing.TB, client, server net.Conn, a, b *Key) (*Session, *Session) {
	t.Helper()
	type result struct {
		s   *Session
		err error
	}
	there := make(chan result, 1)
	go func() {
		_, c, err := Peek(server)
		if err != nil {
			there <- result{nil, err}
			return
		}
		s, err := Server(t.Context(), c, b)
		there <- result{s, err}
	}()
	here, err := Client(t.Context(), client, a)
	if err != nil {
		t.Fatal(err)
	}
	r := <-there
	if r.err != nil {
		t.Fatal(r.err)
	}
	return here, r.s
}

// TLS must not consume the sealed record that arrives together with its own last record.
func TestARecordCanFollowTheHelloImmediately(t *testing.T) {
	a, b := testKey(t), testKey(t)
	client, server := pair(t)
	here, there := meet(t, client, server, a, b)
	if here.Peer != b.Public || there.Peer != a.Public {
		t.Fatal("a side knows the other by a wrong key")
	}
	go func() { // the server sends its hello, and then a record
		seal, _, err := there.Records()
		if err != nil {
			t.Error(err)
			return
		}
		if _, err := there.Write([]byte("hello")); err != nil {
			t.Error(err)
		}
		out, _ := seal.Seal(nil, net.Buffers{[]byte("first"), []byte(" record")}, 1)
		if _, err := server.Write(out); err != nil {
			t.Error(err)
		}
	}()
	time.Sleep(20 * time.Millisecond) // let both arrive before the first read
	hello := make([]byte, 5)
	if _, err := io.ReadFull(here, hello); err != nil || string(hello) != "hello" {
		t.Fatalf("%q, %v", hello, err)
	}
	_, open, err := here.Records()
	if err != nil {
		t.Fatal(err)
	}
	got := make([]byte, 100)
	n := 0
	for n == 0 {
		m, err := client.Read(open.Room())
		if err != nil {
			t.Fatal(err)
		}
		open.Got(m)
		if n, err = open.Take(got); err != nil {
			t.Fatal(err)
		}
	}
	if string(got[:n]) != "first record" {
		t.Errorf("%q", got[:n])
	}
}

func TestKeyRoundTrip(t *testing.T) {
	k := testKey(t)
	same, err := ParseKey(k.Marshal())
	if err != nil || same.Public != k.Public {
		t.Fatalf("%x, %v; want %x", same.Public, err, k.Public)
	}
	for _, bad := range []string{"", "x", "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n"} {
		if _, err := ParseKey([]byte(bad)); err == nil {
			t.Errorf("%q is taken for a key", bad)
		}
	}
}

func TestGarbageWithATLSHeaderIsRefused(t *testing.T) {
	client, server := pair(t)
	go func() {
		_, _ = client.Write(append([]byte{FirstByte, 3, 1, 0, 10}, bytes.Repeat([]byte{1}, 10)...))
		_, _ = io.Copy(io.Discard, client)
	}()
	if _, err := Server(t.Context(), server, testKey(t)); err == nil {
		t.Error("garbage was taken for a node")
	}
}

func TestTokenRoundTripAndTypos(t *testing.T) {
	k := testKey(t)
	tok, err := NewToken("10.0.0.1:7770", k.Public)
	if err != nil {
		t.Fatal(err)
	}
	text := tok.String()
	same, err := ParseToken(" " + text + "\n")
	if err != nil || same != tok || !same.Names(k.Public) || same.Names(testKey(t).Public) || !IsToken(text) || IsToken(tok.Addr) {
		t.Fatalf("%s: %+v, %v", text, same, err)
	}
	for i := len(tok.Addr) + 1; i < len(text); i++ {
		bad := []byte(text)
		if bad[i]++; bad[i] == text[i] {
			continue
		}
		if _, err := ParseToken(string(bad)); err == nil {
			t.Errorf("a typing error at %d goes unnoticed", i)
		}
	}
	if _, err := ParseToken(text[:len(text)-1]); !errors.Is(err, errBadToken) {
		t.Errorf("a token that was cut short: %v", err)
	}
	if _, err := ParseToken("10.0.0.1:7770"); !errors.Is(err, errNoToken) {
		t.Errorf("an address: %v", err)
	}
}

func FuzzParseToken(f *testing.F) {
	f.Add("10.0.0.1:7770/AAAA")
	f.Add("[::1]:1/" + string(make([]byte, 48)))
	f.Fuzz(func(t *testing.T, s string) {
		if tok, err := ParseToken(s); err == nil {
			if again, err := ParseToken(tok.String()); err != nil || again != tok {
				t.Errorf("%q: %v", tok.String(), err)
			}
		}
	})
}

// FuzzServer sends the server arbitrary bytes as the start of a handshake.
func FuzzServer(f *testing.F) {
	key := testKey(f)
	here, there := net.Pipe()
	go func() { _, _ = Client(f.Context(), here, key) }()
	first := make([]byte, 4096)
	n, _ := there.Read(first)
	_ = there.Close()
	f.Add(first[:n])
	f.Add([]byte{FirstByte, 3, 1, 0xff, 0xff})
	f.Fuzz(func(t *testing.T, data []byte) {
		if s, err := Server(t.Context(), &recorded{in: bytes.NewReader(data)}, key); err == nil {
			t.Errorf("%x has proven the key %x", data, s.Peer)
		}
	})
}

// recorded is a connection that replays fixed input, and discards all output.
type recorded struct {
	net.Conn
	in io.Reader
}

func (r *recorded) Read(p []byte) (int, error)       { return r.in.Read(p) }
func (r *recorded) Write(p []byte) (int, error)      { return len(p), nil }
func (r *recorded) Close() error                     { return nil }
func (r *recorded) SetDeadline(time.Time) error      { return nil }
func (r *recorded) SetWriteDeadline(time.Time) error { return nil }

// With AES instructions, any other cipher costs several times as much.
func TestRecordsUseAESIfTheCPUHasIt(t *testing.T) {
	if !cpu.X86.HasAES && !cpu.ARM64.HasAES {
		need.Missing(t, "a CPU with AES instructions")
	}
	client, server := pair(t)
	here, there := meet(t, client, server, testKey(t), testKey(t))
	for _, s := range []*Session{here, there} {
		seal, open, err := s.Records()
		if err != nil {
			t.Fatal(err)
		}
		if seal.d.suite.keyBytes != aesGCM.keyBytes || open.d.suite.keyBytes != aesGCM.keyBytes {
			t.Errorf("the suite is %s", tls.CipherSuiteName(s.ConnectionState().CipherSuite))
		}
	}
}
