package notify

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strconv"

	"github.com/wneessen/go-mail"

	"clade/cluster/core/alerts"
	"clade/membership"
)

// sendMail never falls back to a connection without encryption, or to an unverified certificate.
func sendMail(ctx context.Context, t *membership.MailTarget, password string, x *alerts.Message) error {
	m := mail.NewMsg()
	if err := errors.Join(m.From(t.From), m.To(t.To...)); err != nil {
		return err
	}
	m.Subject(fmt.Sprintf("%s: %.100s", title(x), oneLine(reported(x))))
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
	options := []mail.Option{mail.WithPort(port), mail.WithTLSConfig(config), mail.WithTimeout(sendTimeout),
		mail.WithoutRset(), mail.WithDialContextFunc(mailDialer(ctx, t, config))}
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

// mailDialer closes its connection when the attempt ends. The library would leave it open after a
// failed login, and does not notice a cancellation.
func mailDialer(attempt context.Context, t *membership.MailTarget, config *tls.Config) mail.DialContextFunc {
	return func(ctx context.Context, network, _ string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, t.Server)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(attempt, func() { _ = conn.Close() })
		if t.TLS == "tls" {
			return tls.Client(conn, config), nil
		}
		return conn, nil
	}
}
