package datadir

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"unicode"

	encoding "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// These functions read token, key and credential files. Their errors never quote the contents.

// ErrEmpty is wrapped by the error for a file that has only blank lines and comments.
var ErrEmpty = errors.New("it is empty")

// ReadLines returns the lines of a small text file, whatever its encoding and line endings. It
// trims them, and omits blank lines and # comments.
func ReadLines(path string) ([]string, error) {
	raw, err := ReadFile(path, SmallFileBytes)
	return Lines(raw), err
}

// Lines is ReadLines for the contents of a file.
func Lines(raw []byte) (lines []string) {
	text, _ := Text(raw)
	for line := range strings.FieldsFuncSeq(string(text), func(c rune) bool { return c == '\n' || c == '\r' }) {
		line = strings.TrimFunc(line, func(c rune) bool { return unicode.In(c, unicode.Z, unicode.Cc, unicode.Cf) })
		if line != "" && line[0] != '#' {
			lines = append(lines, line)
		}
	}
	return lines
}

// ReadSecret returns the value in a file that holds one token or key.
func ReadSecret(path string) (string, error) {
	lines, err := ReadLines(path)
	if err != nil {
		return "", err
	}
	secret, err := onlyLine(lines)
	if err != nil {
		return "", &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return secret, nil
}

// SecretFrom is ReadSecret for a stream, such as standard input.
func SecretFrom(r io.Reader) (string, error) {
	raw, err := io.ReadAll(io.LimitReader(r, SmallFileBytes+1))
	if err != nil {
		return "", err
	}
	if len(raw) > SmallFileBytes {
		return "", ErrTooLarge
	}
	return onlyLine(Lines(raw))
}

func onlyLine(lines []string) (string, error) {
	switch len(lines) {
	case 0:
		return "", ErrEmpty
	case 1:
		return lines[0], nil
	}
	return "", fmt.Errorf("it has %d lines, but must hold one value on one line", len(lines))
}

// ReadPEM returns a file of certificates or keys in the form that encoding/pem accepts.
func ReadPEM(path string) ([]byte, error) {
	lines, err := ReadLines(path)
	return []byte(strings.Join(append(lines, ""), "\n")), err
}

// FirstLine returns the first line of a stream that is neither blank nor a comment, or "". It does
// not wait for the end of the stream, which may be a terminal.
func FirstLine(r io.Reader) (string, error) {
	decoded := transform.NewReader(io.LimitReader(r, SmallFileBytes), encoding.BOMOverride(transform.Nop))
	scanner := bufio.NewScanner(decoded)
	for scanner.Scan() {
		if lines := Lines(scanner.Bytes()); len(lines) > 0 {
			return lines[0], nil
		}
	}
	return "", scanner.Err()
}
