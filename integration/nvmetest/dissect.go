package nvmetest

import (
	"fmt"
	"net/netip"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"clade/integration/need"
)

// GoodDigests is in the summary of a PDU whose header and data digests Wireshark has verified.
const GoodDigests = "\t1\t1\n"

// badDigest matches a summary with the status 0 in one of its last two columns.
var badDigest = regexp.MustCompile(`\t[\d,]*0[\d,\t]*\n`)

// Dissect fails a test if Wireshark finds a malformed PDU or a wrong digest in a capture, or
// if its summaries of the PDUs lack one of the expected texts.
func Dissect(t testing.TB, capture string, listeners []netip.AddrPort, expected ...string) {
	t.Helper()
	args := []string{"-n", "-r", capture, "-Y", "nvme-tcp || _ws.malformed",
		"-T", "fields", "-e", "frame.number", "-e", "_ws.col.Info", "-e", "_ws.malformed",
		"-o", "nvme-tcp.check_hdgst:TRUE", "-e", "nvme-tcp.hdgst.status",
		"-o", "nvme-tcp.check_ddgst:TRUE", "-e", "nvme-tcp.ddgst.status"}
	for _, address := range listeners {
		args = append(args, "-d", fmt.Sprintf("tcp.port==%d,nvme-tcp", address.Port()))
	}
	out, err := exec.CommandContext(t.Context(), need.Program(t, "tshark", "tshark"), args...).Output()
	if err != nil {
		t.Fatalf("tshark: %v", err)
	}
	for line := range strings.Lines(string(out)) {
		if strings.Contains(strings.ToLower(line), "malformed") || badDigest.MatchString(line) {
			t.Fatalf("frame %s", line)
		}
	}
	for _, text := range expected {
		if !strings.Contains(string(out), text) {
			t.Fatalf("Wireshark has found no %q in:\n%.8000s", text, out)
		}
	}
}
