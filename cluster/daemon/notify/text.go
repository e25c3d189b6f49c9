package notify

import (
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
func reported(x *alerts.Message) string {
	if x.Origin == "" {
		return x.What
	}
	return x.Origin + " reports: " + x.What
}

// title names the cluster and the kind of message.
func title(x *alerts.Message) string {
	kind := map[alerts.Event]string{alerts.Begin: "problem", alerts.Reminder: "unresolved", alerts.End: "resolved",
		alerts.Test: "test"}[x.Event]
	if x.Event == alerts.Begin && x.Urgent {
		kind = "URGENT"
	}
	return oneLine(fmt.Sprintf("Clade %s: %s", x.Cluster, kind))
}

// body says what is wrong, since when, and what to do. A message may be delivered late, so it
// gives its age.
func body(x *alerts.Message) string {
	text, age := oneLine(reported(x)), report.About(x.LastedSec*1e9)
	switch x.Event {
	case alerts.Test:
		return text
	case alerts.End:
		return text + "\nThis is over. It lasted " + age + "."
	}
	text += "\nIt began " + age + " ago."
	if x.Do != "" {
		text += "\nWhat to do: " + oneLine(x.Do)
	}
	return text
}
