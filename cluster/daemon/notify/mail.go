package notify

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"github.com/wneessen/go-mail"

	"clade/cluster/core/alerts"
	"clade/membership"
)

// sendMail sends to one recipient. It never falls back to a connection without encryption, or to an
// unverified certificate.
func (n *Notifier) sendMail(ctx context.Context, all *membership.AlertTargets, to string, x *alerts.Message) error {
	t, password := &all.Mail, all.Secrets.MailPassword
	m := mail.NewMsg()
	if err := errors.Join(m.From(t.From), m.To(to)); err != nil {
		return err
	}
	m.Subject(fmt.Sprintf("%s: %.100s", title(x), oneLine(reported(x, summary(x)))))
	m.SetGenHeader("Auto-Submitted", "auto-generated") // no vacation replies
	m.SetBodyString(mail.TypeTextPlain, body(x)+"\n")

	host, portText, err := net.SplitHostPort(t.Server)
	if err != nil {
		return err
	}
	port, _ := strconv.Atoi(portText) // the library rejects 0
	config := &tls.Config{ServerName: host, MinVersion: tls.VersionTLS12}
	if t.CACert != "" {
		config.RootCAs = x509.NewCertPool()
		config.RootCAs.AppendCertsFromPEM([]byte(t.CACert))
	}
	// The greeting may need the connection's address. Besides, the library would leave its own
	// connection open after a failed login, and does not notice a cancellation.
	conn, err := n.dialMail(ctx, "tcp", t.Server)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	dial := func(context.Context, string, string) (net.Conn, error) {
		if t.TLS == "tls" {
			return tls.Client(conn, config), nil
		}
		return conn, nil
	}
	hostname, _ := os.Hostname()
	options := []mail.Option{mail.WithPort(port), mail.WithTLSConfig(config), mail.WithTimeout(mailTimeout),
		mail.WithoutRset(), mail.WithDialContextFunc(dial), mail.WithHELO(greeting(hostname, conn.LocalAddr()))}
	if t.TLS == "tls" || t.TLS == "none" { // these need no STARTTLS
		options = append(options, mail.WithTLSPolicy(mail.NoTLS))
	}
	if t.User != "" {
		// Many servers offer challenge methods that their password store cannot serve.
		options = append(options, mail.WithUsername(t.User), mail.WithPassword(password),
			mail.WithOpportunisticSMTPAuth(mail.SMTPAuthPlain, mail.SMTPAuthLogin, mail.SMTPAuthSCRAMSHA256,
				mail.SMTPAuthCramMD5))
	}
	client, err := mail.NewClient(host, options...)
	if err != nil {
		return err
	}
	if err := client.DialAndSendWithContext(ctx, m); err != nil && !m.IsDelivered() {
		return err
	}
	return nil
}

// greeting returns the name for EHLO. RFC 5321 demands a fully qualified name or an address
// literal, and strict servers refuse a bare host name.
func greeting(hostname string, local net.Addr) string {
	if strings.Contains(strings.Trim(hostname, "."), ".") && net.ParseIP(hostname) == nil {
		return hostname
	}
	at, _ := netip.ParseAddrPort(local.String())
	address := at.Addr().Unmap().WithZone("")
	if address.Is6() {
		return "[IPv6:" + address.String() + "]"
	}
	return "[" + address.String() + "]"
}
