package admin

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"syscall"
	"time"

	"clade/cluster/admin/rest"
	"clade/cluster/refusal"
)

const (
	// openMax bounds the connections of one TCP address. Further ones wait in the kernel and use no descriptor of the node.
	openMax = 256
	// answerMax is how long a client may take to read an answer.
	answerMax = 30 * time.Second
)

// requestMax is how long a client may take to send a request's header, and again for its body. Tests shorten it.
var requestMax = 5 * time.Second

// Keys of the addresses in config.toml.
const (
	settingSocket  = "admin.socket"
	settingTCP     = "admin.tcp"
	settingPage    = "admin.page"
	settingHTTPS   = "admin.https"
	settingMetrics = "admin.metrics"
)

// entrance is one address of the admin API.
type entrance struct {
	setting string
	local   bool // the unix socket: the kernel has authenticated the client
}

// listenSocket opens the unix socket. The caller holds the lock of the node's state file, so an existing socket was left by a dead process. Any other
// file at that path was not made by a node, and stays.
func listenSocket(path string) (net.Listener, error) {
	if err := checkSocket(path); err != nil {
		return nil, err
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("admin socket: %w", err)
	}
	l, err := net.Listen("unix", path)
	if err != nil {
		return nil, fmt.Errorf("admin socket: %w", err)
	}
	if err := os.Chmod(path, 0o600); err != nil {
		_ = l.Close() // it was never used
		return nil, fmt.Errorf("admin socket: %w", err)
	}
	return l, nil
}

func checkSocket(path string) error {
	if at, err := os.Stat(path); err == nil && at.Mode()&fs.ModeSocket == 0 {
		what := "a file"
		if at.IsDir() {
			what = "a directory"
		}
		return &refusal.Error{What: fmt.Sprintf("admin.socket names %s, which is %s and not a socket; "+
			"it was left unchanged", path, what),
			Next: "set admin.socket in config.toml to an unused path, " +
				"or remove the key to use admin.sock in the data directory"}
	}
	if longest := len(syscall.RawSockaddrUnix{}.Path) - 1; len(path) > longest {
		return refusal.New("set admin.socket in config.toml to a shorter path",
			"the path of the admin socket has more than %d bytes: %s", longest, path)
	}
	return nil
}

// timed limits how long a client may take to send a request's body, as an endless one would hold its connection for ever. The limit for reading the
// answer starts when the answer does, since adding a disk may take minutes.
func timed(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		until := time.Time{}
		if req.ContentLength != 0 {
			until = time.Now().Add(requestMax)
		}
		_ = http.NewResponseController(w).SetReadDeadline(until) // a connection has deadlines
		next.ServeHTTP(&timedAnswer{ResponseWriter: w}, req)
	})
}

// whole passes a request on when its whole body has arrived. The body is held in memory, so the client's role is checked first.
func whole(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, req *http.Request) {
		if _, err := rest.BufferBody(w, req); err != nil {
			refuse(w, http.StatusBadRequest, err)
			return
		}
		next(w, req)
	}
}

// timedAnswer limits the time in which a client has to read an answer, counted from its first byte.
type timedAnswer struct {
	http.ResponseWriter
	begun bool
}

func (t *timedAnswer) begin() {
	if !t.begun {
		t.begun = true
		_ = http.NewResponseController(t.ResponseWriter).SetWriteDeadline(time.Now().Add(answerMax))
	}
}

// WriteHeader implements http.ResponseWriter.
func (t *timedAnswer) WriteHeader(code int) {
	t.begin()
	t.ResponseWriter.WriteHeader(code)
}

// Write implements http.ResponseWriter.
func (t *timedAnswer) Write(b []byte) (int, error) {
	t.begin()
	return t.ResponseWriter.Write(b)
}

// Unwrap gives http.ResponseController access to the connection.
func (t *timedAnswer) Unwrap() http.ResponseWriter { return t.ResponseWriter }
