package alerts

import "clade/cluster/core/report"

// MaxMuteMs limits a mute, so that a forgotten one cannot hide failures for long.
const MaxMuteMs = 7 * dayMs

// Mute is a time in which no alerts are raised or sent. It is part of the book, and not of the
// cluster metadata, so that an operator can set it without a quorum.
type Mute struct {
	Version int64 `json:"version"`  // the highest wins
	UntilMs int64 `json:"until_ms"` // on the cluster's wall clock
}

// Mute silences alerts for a time from now. 0 ends a mute. The machine must have had a step.
func (m *Machine) Mute(lengthMs int64) {
	wallMs := m.now.WallMs
	m.book.Mute = Mute{Version: max(m.book.Mute.Version+1, wallMs)}
	if lengthMs > 0 {
		m.book.Mute.UntilMs = wallMs + lengthMs
	}
	m.changes++
}

// MutedUntilMs returns when the present mute ends, or 0 if there is none.
func (m *Machine) MutedUntilMs() int64 {
	if m.now == nil {
		return 0
	}
	// An end that is too far away was set while the clocks were wrong.
	leftMs := m.book.Mute.UntilMs - m.now.WallMs
	if leftMs <= 0 || leftMs > MaxMuteMs+minute/msNs {
		return 0
	}
	return m.book.Mute.UntilMs
}

func (m *Machine) muted() bool { return m.MutedUntilMs() != 0 }

// muteNotice is what the status says during a mute.
func (m *Machine) muteNotice() report.Problem {
	return report.Problem{Key: "alerts-muted", Alerting: report.Alerting{Quiet: report.QuietChoice},
		What: "alerts are muted for another " + report.RoughDuration((m.MutedUntilMs()-m.now.WallMs)*msNs),
		Do:   "to end that now: clade alert mute off"}
}
