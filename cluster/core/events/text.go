package events

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"

	"clade/cluster/api"
)

// commandBytesMax bounds the text of a command, and that of its result.
const commandBytesMax = 400

// Command returns the event of a command that a node has executed. Its message is the line of the
// audit log. That line is a stored format, which the web UI parses: never reword it. The caller
// adds the objects.
func Command(nowMs int64, what, by, node string, err error) api.Event {
	e := api.Event{TimeMs: nowMs, Severity: api.SeverityInfo, Kind: api.EventCommand, By: by, Outcome: api.OutcomeDone}
	result := "done"
	if err != nil {
		e.Severity, e.Outcome, result = api.SeverityWarning, api.OutcomeFailed, "failed: "+err.Error()
	}
	e.Message = fmt.Sprintf("%s; by %s, through node %s: %s",
		OneLine(what, commandBytesMax), by, node, OneLine(result, commandBytesMax))
	return e
}

// OneLine escapes the characters that a terminal or a log would interpret, and cuts the text after
// about maxBytes.
func OneLine(text string, maxBytes int) string {
	var b strings.Builder
	for _, r := range text {
		if b.Len() > maxBytes {
			b.WriteString("...")
			break
		}
		if unicode.IsPrint(r) {
			b.WriteRune(r)
		} else {
			b.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		}
	}
	return b.String()
}
