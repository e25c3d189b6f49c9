package service

import (
	"cmp"
	"crypto/x509"
	"net"
	"net/mail"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"clade/cluster/api"
	"clade/membership"
)

const maxRecipients = 20

// ChangeAlertTargets applies a change, and checks the result. Its errors never quote a value that
// may be a secret.
func ChangeAlertTargets(t membership.AlertTargets, c api.AlertsUpdate) (membership.AlertTargets, error) {
	x := &t.Secrets
	x.Webhook = strings.TrimSpace(*cmp.Or(c.Webhook, &x.Webhook))
	x.Heartbeat = strings.TrimSpace(*cmp.Or(c.Heartbeat, &x.Heartbeat))
	err := cmp.Or(checkAlertURL("webhook", x.Webhook), checkAlertURL("heartbeat", x.Heartbeat), changeMail(&t, c))
	return t, err
}

func checkAlertURL(name, text string) error {
	if text == "" {
		return nil
	}
	u, err := url.Parse(text)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Hostname() == "" ||
		strings.ContainsFunc(text, unicode.IsSpace) || (u.Port() != "" && !isPort(u.Port())) {
		return invalid("the %s must be a URL such as https://HOST/PATH, without spaces", name)
	}
	return nil
}

func isPort(text string) bool {
	port, err := strconv.ParseUint(text, 10, 16)
	return err == nil && port != 0
}

func changeMail(t *membership.AlertTargets, c api.AlertsUpdate) error {
	m, password := &t.Mail, &t.Secrets.MailPassword
	if c.MailTo != nil && strings.TrimSpace(*c.MailTo) == "" {
		*m, *password = membership.MailTarget{}, ""
		return nil
	}
	if cmp.Or(c.MailTo, c.MailFrom, c.SMTP, c.SMTPTLS, c.SMTPUser, c.SMTPPassword, c.SMTPCACert) == nil {
		return nil
	}
	if c.MailTo != nil {
		list, err := mail.ParseAddressList(*c.MailTo)
		if err != nil || len(list) == 0 || len(list) > maxRecipients {
			return invalid("the recipients %.200q: write up to %d mail addresses, separated by commas", *c.MailTo,
				maxRecipients)
		}
		to := collect(list, func(a **mail.Address) string { return (*a).Address })
		if len(m.To) > 0 && m.From == m.To[0] && !slices.Contains(to, m.From) {
			m.From = "" // the default sender was this recipient, whose mailbox may be closed
		}
		m.To = to
	}
	if c.SMTP != nil {
		server, err := mailServer(strings.TrimSpace(*c.SMTP), *cmp.Or(c.SMTPTLS, new("")))
		if err != nil {
			return err
		}
		if server != m.Server { // one server must not learn the password for another
			m.Server, m.TLS, *password = server, "", ""
		}
	}
	m.From, m.User = *cmp.Or(c.MailFrom, &m.From), *cmp.Or(c.SMTPUser, &m.User)
	m.TLS, m.CACert = strings.ToLower(*cmp.Or(c.SMTPTLS, &m.TLS)), *cmp.Or(c.SMTPCACert, &m.CACert)
	if m.User == "" {
		*password = ""
	}
	*password = *cmp.Or(c.SMTPPassword, password)
	if len(m.To) == 0 || m.Server == "" {
		return invalid("mail needs recipients and a server: clade alert set --mail-to ADDRESS --smtp HOST:PORT")
	}
	fillMailDefaults(m)
	return checkMail(m, *password)
}

// mailServer adds the default port.
func mailServer(text, tls string) (string, error) {
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		host, port = strings.Trim(text, "[]"), "587"
		if strings.EqualFold(tls, "tls") {
			port = "465"
		}
	}
	odd := func(r rune) bool { return r <= ' ' || strings.ContainsRune("/@", r) }
	badIPv6 := strings.Contains(host, ":") && net.ParseIP(host) == nil
	if host == "" || strings.ContainsFunc(host, odd) || badIPv6 || !isPort(port) {
		return "", invalid("the mail server must be HOST or HOST:PORT, without a scheme or a login")
	}
	return net.JoinHostPort(host, port), nil
}

func fillMailDefaults(m *membership.MailTarget) {
	if m.TLS == "" {
		m.TLS = "starttls"
		if strings.HasSuffix(m.Server, ":465") {
			m.TLS = "tls"
		}
	}
	if m.From == "" {
		m.From = m.To[0]
		if _, err := mail.ParseAddress(m.User); err == nil {
			m.From = m.User
		}
	}
}

func checkMail(m *membership.MailTarget, password string) error {
	_, badSender := mail.ParseAddress(m.From)
	switch {
	case badSender != nil:
		return invalid("the sender %.200q is not a mail address", m.From)
	case m.TLS != "starttls" && m.TLS != "tls" && m.TLS != "none":
		return invalid("the mail encryption is starttls, tls or none, not %.40q", m.TLS)
	case strings.ContainsFunc(m.User+password, unicode.IsControl):
		return invalid("the mail user and password must not contain control characters")
	case (m.User == "") != (password == ""):
		return invalid("a mail login needs both --smtp-user and --smtp-password-file; " +
			"give the password again when the server changes")
	case m.User != "" && m.TLS == "none":
		return invalid("a password is never sent without encryption: use --smtp-tls starttls or tls")
	case m.CACert != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(m.CACert)):
		return invalid("the mail server's authority is not a PEM certificate")
	case strings.Contains(m.CACert, "PRIVATE KEY"):
		return invalid("the mail server's authority contains a private key: give only the certificate")
	}
	return nil
}
