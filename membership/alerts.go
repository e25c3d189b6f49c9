package membership

import (
	"fmt"
	"strings"
)

// MaxAlertTargetBytes limits the settings of all alert targets together.
const MaxAlertTargetBytes = 32 << 10

// AlertTargets says where the cluster's alerts go. It never holds a command to execute: that would
// let any admin token run programs on the nodes. A command replaces the whole value.
type AlertTargets struct {
	Secrets AlertSecrets `json:"secrets"`
	Mail    MailTarget   `json:"mail,omitzero"`
	Version uint64       `json:"version"` // counts the changes
	// Mounted is a digest of the settings that were last installed from mounted files.
	Mounted Hash `json:"mounted,omitzero"`
}

// AlertSecrets leave the nodes only in metadata backups. Most services put a token into the URL.
type AlertSecrets struct {
	Webhook      string `json:"webhook,omitempty"`
	Heartbeat    string `json:"heartbeat,omitempty"`
	MailPassword string `json:"mail_password,omitempty"`
}

// String keeps the secrets out of formatted text.
func (AlertSecrets) String() string { return "(secret)" }

// MailTarget says who gets alerts by mail, and through which server.
type MailTarget struct {
	To     []string `json:"to,omitempty"` // empty: no mail is sent
	From   string   `json:"from,omitempty"`
	Server string   `json:"server,omitempty"` // host:port
	TLS    string   `json:"tls,omitempty"`    // starttls, tls or none
	User   string   `json:"user,omitempty"`
	CACert string   `json:"ca_cert,omitempty"` // PEM; empty: the system's authorities
}

// Exist reports whether alerts have a target.
func (t *AlertTargets) Exist() bool { return t.Secrets.Webhook != "" || len(t.Mail.To) > 0 }

func (t *AlertTargets) bytes() int {
	m, x := &t.Mail, &t.Secrets
	return len(strings.Join(m.To, ",") + m.From + m.Server + m.TLS + m.User + m.CACert +
		x.Webhook + x.Heartbeat + x.MailPassword)
}

// SetAlerts replaces the alert targets, if they still have the version in the command.
type SetAlerts struct {
	Targets AlertTargets `json:"targets"`
}

// CommandType returns the tag on the wire.
func (*SetAlerts) CommandType() string { return "set_alerts" }

func (*SetAlerts) needs() Capability { return CapAlerts }

// Text says which targets exist afterwards, without their secrets.
func (c *SetAlerts) Text(*State) string {
	onOff := map[bool]string{true: "on", false: "off"}
	t := &c.Targets
	return fmt.Sprintf("alert set: webhook %s, mail %s, heartbeat %s", onOff[t.Secrets.Webhook != ""],
		onOff[len(t.Mail.To) > 0], onOff[t.Secrets.Heartbeat != ""])
}

func (c *SetAlerts) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	if c.Targets.bytes() > MaxAlertTargetBytes {
		return void("the alert settings exceed %d bytes: %w", MaxAlertTargetBytes, ErrInvalid)
	}
	if c.Targets.Version != s.Credentials.Alerts.Version {
		return void("the alert settings have just been changed by another request; check them, and try again: %w",
			ErrInUse)
	}
	s.Credentials.Alerts = c.Targets
	s.Credentials.Alerts.Version++
	return Result{}
}
