package nvme

import (
	"bytes"
	"encoding/binary"
	"errors"
)

var le = binary.LittleEndian

// ErrMalformed reports a data structure with an impossible length or field.
var ErrMalformed = errors.New("nvme: malformed data")

// putPadded fills a text field. Only NQNs are padded with zeros instead of spaces.
func putPadded(field []byte, s string) {
	for i := copy(field, s); i < len(field); i++ {
		field[i] = ' '
	}
}

// terminated returns the text before the first zero byte.
func terminated(field []byte) string {
	text, _, _ := bytes.Cut(field, []byte{0})
	return string(text)
}
