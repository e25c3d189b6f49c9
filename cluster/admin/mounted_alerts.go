package admin

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/core/wire"
	"clade/cluster/local/datadir"
	"clade/membership"
)

// alertsDirVariable names a directory with a file for each flag of 'clade alert set'. The Helm
// chart mounts a Secret there.
const alertsDirVariable = "CLADE_ALERTS_DIR"

// installAlerts replaces the alert targets whenever the mounted files change, so a later
// 'clade alert set' stays until then. Only the leader does so, because the nodes get new files at
// different times.
func (m *mounted) installAlerts(ctx context.Context, dir string) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	have, err := m.s.node.Credentials(ctx)
	if err != nil {
		return err
	}
	targets, err := mountedAlerts(dir)
	if err != nil || targets.Mounted == have.Alerts.Mounted {
		return err
	}
	st, err := m.s.work.Status.Outline(ctx)
	if err != nil || st.Leader != st.Self {
		return err
	}
	targets.Version = have.Alerts.Version
	command := &membership.SetAlerts{Targets: targets}
	if _, err = outcome(m.s.node.Admin(ctx, wire.AdminRequest{Kind: "propose", Command: command})); err == nil {
		m.s.audit(ctx, 0, command.Text(nil), nil)
	}
	return err
}

// mountedAlerts reads the targets in a directory. Without any files, their digest is zero.
func mountedAlerts(dir string) (membership.AlertTargets, error) {
	var c api.AlertsUpdate
	for name, field := range map[string]**string{
		"webhook": &c.Webhook, "heartbeat": &c.Heartbeat, "mail-to": &c.MailTo, "mail-from": &c.MailFrom,
		"smtp": &c.SMTP, "smtp-tls": &c.SMTPTLS, "smtp-user": &c.SMTPUser, "smtp-password": &c.SMTPPassword,
		"smtp-ca": &c.SMTPCACert,
	} {
		raw, err := datadir.ReadFile(filepath.Join(dir, name), datadir.SmallFileBytes)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return membership.AlertTargets{}, err
		}
		if text := strings.TrimSpace(string(raw)); text != "" {
			*field = &text
		}
	}
	targets, err := service.ChangeAlertTargets(membership.AlertTargets{}, c)
	if err != nil || c == (api.AlertsUpdate{}) {
		return targets, err
	}
	raw, err := json.Marshal(c)
	targets.Mounted = sha256.Sum256(raw)
	return targets, err
}

func alertsDir() string { return os.Getenv(alertsDirVariable) }
