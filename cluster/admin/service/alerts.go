package service

import (
	"context"
	"net/url"
	"slices"
	"strings"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/alerts"
	"clade/cluster/timetext"
	"clade/membership"
)

// Notifier is the part of a node that sends alerts.
type Notifier interface {
	Delivery(alerts.Channel) alerts.Delivery
	Book() alerts.Book
	Mute(ctx context.Context, length time.Duration) error
	MutedUntilMs() int64
	// Test sends a test message to each target: from one node, or from all.
	Test(ctx context.Context, allNodes bool) ([]api.AlertTest, error)
}

// Alerts manages the targets of alerts.
type Alerts struct {
	Notifier Notifier // only a node sets it
	Audit    Auditor  // likewise
	cluster  gateway
}

func (s *Alerts) state(ctx context.Context) (*membership.State, error) {
	if s.Notifier == nil {
		return nil, fail(api.CodeNeedsUpgrade, "upgrade the node", "the node's release has no alert targets")
	}
	return s.cluster.node.State(ctx)
}

// Get returns the targets and the open alerts. It needs no quorum.
func (s *Alerts) Get(ctx context.Context) (*api.Alerts, error) {
	state, err := s.state(ctx)
	if err != nil {
		return nil, err
	}
	t := &state.Credentials.Alerts
	out := &api.Alerts{Targets: []api.AlertTarget{}, Open: []api.OpenAlert{}, MutedUntilMs: s.Notifier.MutedUntilMs()}
	for _, c := range alerts.Channels {
		d := s.Notifier.Delivery(c)
		to := map[alerts.Channel]string{
			alerts.Webhook: redactedURL(t.Secrets.Webhook), alerts.Heartbeat: redactedURL(t.Secrets.Heartbeat),
			alerts.Mail:    strings.Join(t.Mail.To, ", "),
			alerts.Command: strings.Join(slices.Sorted(slices.Values(d.Nodes)), ", "),
		}[c]
		if to != "" {
			out.Targets = append(out.Targets,
				api.AlertTarget{Kind: string(c), To: to, Pending: d.Pending, SentMs: d.SentMs, Error: d.Failure})
		}
	}
	if m := &t.Mail; len(m.To) > 0 {
		out.Mail = &api.AlertMail{To: m.To, From: m.From, Server: m.Server, TLS: m.TLS, User: m.User}
	}
	for _, a := range s.Notifier.Book().Alerts {
		if a.Open() && len(out.Targets) > 0 {
			out.Open = append(out.Open, api.OpenAlert{Key: a.Key, What: a.What, BeganMs: a.BeganMs})
		}
	}
	return out, nil
}

// redactedURL leaves only enough of a URL to recognize the service.
func redactedURL(text string) string {
	u, err := url.Parse(text)
	if text == "" || err != nil {
		return ""
	}
	return u.Scheme + "://" + u.Host + "/..."
}

// Update changes the settings that are present.
func (s *Alerts) Update(ctx context.Context, change api.AlertsUpdate) (*api.Alerts, error) {
	if seconds := change.MuteSeconds; seconds != nil {
		if change != (api.AlertsUpdate{MuteSeconds: seconds}) {
			return nil, invalid("mute_seconds cannot be combined with other settings")
		}
		return s.mute(ctx, *seconds)
	}
	if err := s.cluster.node.Barrier(ctx); err != nil {
		return nil, err
	}
	state, err := s.state(ctx)
	if err != nil {
		return nil, err
	}
	targets, err := ChangeAlertTargets(state.Credentials.Alerts, change)
	if err != nil {
		return nil, err
	}
	if _, err := s.cluster.propose(ctx, &membership.SetAlerts{Targets: targets}); err != nil {
		return nil, err
	}
	return s.Get(ctx)
}

// mute needs no quorum: the work that it is for may already have begun.
func (s *Alerts) mute(ctx context.Context, seconds int64) (*api.Alerts, error) {
	state, err := s.state(ctx)
	if err != nil {
		return nil, err
	}
	if seconds < 0 || seconds > alerts.MaxMuteMs/1000 {
		longest := time.Duration(alerts.MaxMuteMs) * time.Millisecond
		return nil, invalid("alerts can be muted for at most %s", timetext.Duration(longest))
	}
	if !state.Has(membership.CapAlertMute) { // nodes of the previous release would keep sending
		return nil, fail(api.CodeNeedsUpgrade, "upgrade all nodes, then: clade upgrade finish",
			"muting alerts needs feature level %d", membership.CapAlertMute)
	}
	length, text := time.Duration(seconds)*time.Second, "off"
	if length > 0 {
		text = timetext.Duration(length)
	}
	err = s.Notifier.Mute(ctx, length)
	if s.Audit(ctx, 0, "alert mute "+text, err); err != nil {
		return nil, err
	}
	return s.Get(ctx)
}

// Test sends test messages. It needs no quorum.
func (s *Alerts) Test(ctx context.Context, allNodes bool) ([]api.AlertTest, error) {
	if _, err := s.state(ctx); err != nil {
		return nil, err
	}
	results, err := s.Notifier.Test(ctx, allNodes)
	if err == nil && len(results) == 0 {
		err = fail(api.CodeConflict, "Set one: clade alert set --webhook URL", "alerts have no target")
	}
	return results, err
}
