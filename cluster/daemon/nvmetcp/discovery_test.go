package nvmetcp

import (
	"log/slog"
	"net"
	"strings"
	"syscall"
	"testing"

	"clade/cluster/core/nvme/target"
)

func TestATakenDiscoveryPortIsReportedAndTriedAgain(t *testing.T) {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	woken := make(chan struct{}, 2) // the connection opens and closes
	s := Serve(Options{Wake: func() { woken <- struct{}{} }, Log: slog.New(slog.NewTextHandler(&log, nil))})
	defer s.Close()
	attempts := 0
	s.ServeDiscovery(l.Addr().String(), func(string) (*net.TCPListener, error) {
		if attempts++; attempts == 1 {
			return nil, syscall.EADDRINUSE
		}
		return l, nil
	})
	host, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()
	<-woken
	c := s.takeEvents()[0].conn
	defer c.abort()
	if c.listener != target.DiscoveryListener || !strings.Contains(log.String(), "address already in use") {
		t.Errorf("listener %d, log: %s", c.listener, &log)
	}
}
