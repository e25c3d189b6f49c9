package admin

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"clade/cluster/local/config"
	"clade/cluster/refusal"
	"clade/cluster/timetext"
)

// expiryWarning is how long before its end status reports a certificate.
const expiryWarning = 14 * 24 * time.Hour

const renewAdvice = "replace the files that admin.cert and admin.key name; the node reads them without a restart"

// fault says what will end admin.https, although it works now.
func (c *certificate) fault(now time.Time) error {
	if c == nil {
		return nil
	}
	pair, err := c.get(nil)
	if err != nil {
		return err
	}
	c.mu.Lock()
	unusable := c.unusable
	c.mu.Unlock()
	switch end := pair.Leaf.NotAfter; {
	case unusable != nil:
		return refusal.New(renewAdvice, "its files cannot be used (%v), so admin.https would close at a restart",
			unusable)
	case now.After(end):
		return refusal.New(renewAdvice, "it expired at %s", timetext.UTC(end))
	case end.Sub(now) < expiryWarning:
		return refusal.New(renewAdvice, "it expires at %s", timetext.UTC(end))
	}
	return nil
}

// Check says why a node would not open its admin listeners, apart from their addresses. A warning
// is about this machine rather than the configuration, or about the future.
func Check(dir string, cfg *config.Config) (warnings []error, invalid error) {
	c := &cfg.Admin
	if err := cmp.Or(check(c), checkSocket(config.SocketPath(dir, *cfg))); err != nil {
		return nil, err
	}
	if c.Cert == "" {
		return nil, nil
	}
	cert := configuredCertificate(dir, c)
	_, err := cert.get(nil)
	if err == nil {
		err = cert.fault(time.Now())
	} else if _, unreadable := errors.AsType[*fs.PathError](err); !unreadable && c.HTTPS != "" {
		return nil, fmt.Errorf("admin.cert and admin.key: %w", err)
	}
	if err != nil {
		warnings = append(warnings, fmt.Errorf("admin.cert and admin.key: %w", err))
	}
	return warnings, nil
}
