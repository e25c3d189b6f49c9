package notify

import (
	"bufio"
	"bytes"
	"context"
	"crypto/x509"
	"encoding/pem"
	"io"
	"mime/quotedprintable"
	"net"
	"net/http/httptest"
	"net/mail"
	"net/textproto"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"clade/cluster/core/alerts"
	"clade/integration/need"
	"clade/membership"
)

// startSMTP runs Debian's aiosmtpd, which accepts mail only after a login. It returns a target for
// that server, and the pattern of the files with the received mails.
func startSMTP(t *testing.T, mode string) (*membership.AlertTargets, string) {
	need.Program(t, "aiosmtpd", "python3-aiosmtpd")
	source := httptest.NewTLSServer(nil) // its certificate is valid for 127.0.0.1
	source.Close()
	key, err := x509.MarshalPKCS8PrivateKey(source.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	dir, address := t.TempDir(), need.Port(t, "127.0.0.1")
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: source.Certificate().Raw})
	os.WriteFile(dir+"/cert", certificate, 0o600)
	os.WriteFile(dir+"/key", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), 0o600)
	_, port, _ := net.SplitHostPort(address)
	server := exec.Command("/usr/bin/python3", "testdata/smtp_server.py", port, mode,
		dir+"/cert", dir+"/key", dir+"/mail")
	var errs bytes.Buffer
	server.Stderr = &errs
	stdin, _ := server.StdinPipe()
	stdout, _ := server.StdoutPipe()
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		stdin.Close()
		server.Wait()
	})
	if line, _ := bufio.NewReader(stdout).ReadString('\n'); line != "ready\n" {
		t.Fatal(server.Wait(), errs.String())
	}
	return &membership.AlertTargets{Secrets: membership.AlertSecrets{MailPassword: "s3cret pw"},
		Mail: membership.MailTarget{To: []string{"other@example.org", "ops@example.org"}, From: "clade@example.org",
			Server: address, TLS: mode, User: "clade", CACert: string(certificate)}}, dir + "/mail/new/*"
}

func TestMailReachesARealServer(t *testing.T) {
	for _, mode := range []string{"starttls", "tls"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			good, inbox := startSMTP(t, mode)
			wrongPassword, unknownCA := *good, *good
			wrongPassword.Secrets.MailPassword, unknownCA.Mail.CACert = "s3cret wrong", ""
			for targets, want := range map[*membership.AlertTargets]string{&wrongPassword: "535", &unknownCA: "x509"} {
				got := testNotifier("").send(t.Context(), alerts.MailTo("ops@example.org"), targets, hostile)
				if !strings.Contains(got, want) || strings.Contains(got, "s3cret") {
					t.Errorf("the failure should mention %s: %q", want, got)
				}
			}
			failure := testNotifier("").send(t.Context(), alerts.MailTo("ops@example.org"), good, hostile)
			received, _ := filepath.Glob(inbox)
			if failure != "" || len(received) != 1 {
				t.Fatalf("%d mails: %s", len(received), failure)
			}
			raw, _ := os.ReadFile(received[0])
			m, err := mail.ReadMessage(bytes.NewReader(raw))
			if err != nil {
				t.Fatal(err)
			}
			text, _ := io.ReadAll(quotedprintable.NewReader(m.Body))
			if !bytes.Contains(text, []byte(hostile.What)) || m.Header.Get("Bcc") != "" ||
				m.Header.Get("X-RcptTo") != "ops@example.org" {
				t.Errorf("%s", raw)
			}
		})
	}
}

func TestMailNeverFallsBackToPlainText(t *testing.T) {
	t.Parallel()
	targets, inbox := startSMTP(t, "none")
	targets.Mail.TLS = "starttls"
	failure := testNotifier("").send(t.Context(), alerts.MailTo("ops@example.org"), targets, hostile)
	if received, _ := filepath.Glob(inbox); !strings.Contains(failure, "STARTTLS") || len(received) > 0 {
		t.Errorf("%d mails: %q", len(received), failure)
	}
}

func TestTheGreetingIsAFullNameOrAnAddress(t *testing.T) {
	for _, c := range []struct{ hostname, local, want string }{
		{"n1.example.org", "10.0.0.1", "n1.example.org"},
		{"n1", "10.0.0.1", "[10.0.0.1]"},
		{"n1.", "fe80::1", "[IPv6:fe80::1]"},
		{"10.0.0.2", "10.0.0.1", "[10.0.0.1]"},
	} {
		if got := greeting(c.hostname, &net.TCPAddr{IP: net.ParseIP(c.local), Port: 1}); got != c.want {
			t.Errorf("%s at %s greets with %s", c.hostname, c.local, got)
		}
	}
}

// A server may scan a mail before it confirms. To retry meanwhile would deliver a copy.
func TestMailWaitsForALateConfirmation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		defer client.Close()
		go func() {
			defer server.Close()
			c := textproto.NewConn(server)
			c.PrintfLine("220 ready")
			for line, err := c.ReadLine(); err == nil; line, err = c.ReadLine() {
				switch line {
				case "DATA":
					c.PrintfLine("354 continue")
					c.ReadDotBytes()
					time.Sleep(time.Minute)
				case "QUIT": // a lost farewell is no failure either
					return
				}
				c.PrintfLine("250 ok")
			}
		}()
		n := testNotifier("")
		n.dialMail = func(context.Context, string, string) (net.Conn, error) { return client, nil }
		targets := &membership.AlertTargets{
			Mail: membership.MailTarget{From: "clade@example.org", Server: "127.0.0.1:25", TLS: "none"}}
		if failure := n.send(t.Context(), alerts.MailTo("ops@example.org"), targets, hostile); failure != "" {
			t.Error(failure)
		}
	})
}
