package membership

import (
	"fmt"
	"net/url"
	"strings"
	"unicode"
	"unicode/utf8"
)

// DiskLabel returns a disk's path in the form that the state stores. Apply accepts only visible
// ASCII in a label, at every feature level, so other bytes are percent-encoded. A path that is too
// long loses its beginning.
func DiskLabel(path string) string {
	label := escapePath(path)
	for len(label) > MaxAddrBytes {
		_, n := utf8.DecodeRuneInString(path)
		label, path = label[len(escapePath(path[:n])):], path[n:]
	}
	return label
}

func escapePath(path string) string {
	var b strings.Builder
	for _, c := range []byte(path) {
		if c == '%' || !printable(string(rune(c))) {
			fmt.Fprintf(&b, "%%%02X", c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}

// LabelText returns the path in a disk's label, for people to read.
func LabelText(label string) string {
	if path, err := url.PathUnescape(label); err == nil {
		return PathText(path)
	}
	return label // an older release has stored a path with a percent sign
}

// PathText returns a path unchanged, unless it contains bytes that would garble a terminal or a
// log. Then it is percent-encoded.
func PathText(path string) string {
	if !utf8.ValidString(path) || strings.ContainsFunc(path, unicode.IsControl) {
		return escapePath(path)
	}
	return path
}
