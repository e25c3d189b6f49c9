package node

import (
	"log/slog"
	"net"
	"os"
)

// serviceManager is the notification socket of systemd, or "" without systemd: see sd_notify(3).
type serviceManager string

// takeServiceManager removes the socket from the environment, so that the `notify` command of
// config.toml cannot speak for the service.
func takeServiceManager() serviceManager {
	socket := os.Getenv("NOTIFY_SOCKET")
	_ = os.Unsetenv("NOTIFY_SOCKET") // cannot fail for this name
	return serviceManager(socket)
}

// ready ends the start of the service. It must not wait for a quorum: the other nodes may boot
// much later, and systemd would time out and restart this one.
func (m serviceManager) ready(log *slog.Logger) {
	if m == "" {
		return
	}
	conn, err := net.Dial("unixgram", string(m))
	if err == nil {
		_, err = conn.Write([]byte("READY=1"))
		_ = conn.Close() // the datagram is sent
	}
	if err != nil {
		log.Error("cannot notify systemd that the node has started", "socket", string(m), "err", err)
	}
}
