package nvmetest

import (
	"fmt"
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"clade/integration/need"
)

// Dissect fails a test if Wireshark finds a malformed PDU in a capture of a cluster's traffic, or
// if its summaries of the PDUs lack one of the expected texts.
func Dissect(t testing.TB, capture string, listeners []netip.AddrPort, expected ...string) {
	t.Helper()
	args := []string{"-n", "-r", capture, "-Y", "nvme-tcp || _ws.malformed",
		"-T", "fields", "-e", "frame.number", "-e", "_ws.col.Info", "-e", "_ws.malformed"}
	for _, address := range listeners {
		args = append(args, "-d", fmt.Sprintf("tcp.port==%d,nvme-tcp", address.Port()))
	}
	out, err := exec.CommandContext(t.Context(), need.Program(t, "tshark", "tshark"), args...).Output()
	if err != nil {
		t.Fatalf("tshark: %v", err)
	}
	for line := range strings.Lines(string(out)) {
		if strings.Contains(strings.ToLower(line), "malformed") {
			t.Fatalf("frame %s", line)
		}
	}
	for _, text := range expected {
		if !strings.Contains(string(out), text) {
			t.Fatalf("Wireshark has found no %q in:\n%.8000s", text, out)
		}
	}
}
