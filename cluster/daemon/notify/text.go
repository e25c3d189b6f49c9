package notify

import (
	"cmp"
	"fmt"
	"strings"
	"unicode"

	"clade/cluster/core/alerts"
	"clade/cluster/core/report"
)

// oneLine keeps a name or a server's answer from adding a header, or a line to a log.
func oneLine(text string) string {
	breaks := func(r rune) bool { return unicode.IsControl(r) || unicode.IsSpace(r) }
	return strings.Join(strings.FieldsFunc(strings.ToValidUTF8(text, "?"), breaks), " ")
}

// reported names the node for a text that says "this node".
func reported(x *alerts.Message, text string) string {
	if x.Origin == "" {
		return text
	}
	return x.Origin + " reports: " + text
}

func summary(x *alerts.Message) string { return cmp.Or(x.Summary, x.What) }

// title names the cluster and the kind of message.
func title(x *alerts.Message) string {
	kind := map[alerts.Event]string{alerts.Begin: "problem", alerts.Reminder: "unresolved", alerts.End: "resolved",
		alerts.Test: "test"}[x.Event]
	urgent := x.Event == alerts.Begin && x.Urgent
	switch {
	case x.Change == alerts.Improved:
		kind = "improved, but unresolved"
	case x.Change == alerts.Changed:
		kind = "changed, but unresolved"
	case x.Change == alerts.Worse && urgent:
		kind = "worse, URGENT"
	case x.Change == alerts.Worse:
		kind = "worse"
	case urgent:
		kind = "URGENT"
	}
	return oneLine(fmt.Sprintf("Clade %s: %s", x.Cluster, kind))
}

// body begins with what a phone should show: what is wrong, what is at risk, and what to do. A
// message may be delivered late, so it gives its age.
func body(x *alerts.Message) string {
	text, age := oneLine(reported(x, summary(x))), report.About(x.LastedSec*1e9)
	switch x.Event {
	case alerts.Test:
		return text
	case alerts.End:
		text += "\nThis is over. It lasted " + age + "."
		if x.Unhealthy > 0 {
			text += fmt.Sprintf("\nVolumes that are not healthy yet: %d. See: clade status", x.Unhealthy)
		}
		return text
	}
	if x.Do != "" {
		text += "\nWhat to do: " + oneLine(x.Do)
	}
	text += "\nIt began " + age + " ago."
	if x.Details != "" {
		text += "\nDetails: " + oneLine(x.Details)
	}
	return text
}
