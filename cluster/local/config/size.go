package config

import (
	"errors"
	"fmt"
	"math/bits"
	"regexp"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
)

// ByteSize is a number of bytes, written in TOML as "64MiB".
type ByteSize uint64

// UnmarshalText parses what people write: "64MiB", "1 GB", "4096". A node that has started with a comma in a size must go on doing so: see
// sizeNotes.
func (b *ByteSize) UnmarshalText(text []byte) error {
	n, err := ParseSize(string(text))
	var comma *CommaError
	if errors.As(err, &comma) {
		n, err = comma.Likely, nil
	}
	if err != nil {
		return err
	}
	*b = ByteSize(n)
	return nil
}

// MarshalText writes the size with a binary unit.
func (b ByteSize) MarshalText() ([]byte, error) { return []byte(b.String()), nil }

// String returns the size, exactly, with the largest binary unit that divides it.
func (b ByteSize) String() string {
	units := []string{"", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"}
	n, i := uint64(b), 0
	for n > 0 && n%1024 == 0 && i < len(units)-1 {
		n, i = n/1024, i+1
	}
	return strconv.FormatUint(n, 10) + units[i]
}

// CommaError says that a size contains a comma, which some people use as the decimal point and others between thousands.
type CommaError struct {
	Text   string
	Likely uint64 // the most likely meaning
	Write  string // that size, written unambiguously
}

func (e *CommaError) Error() string {
	return fmt.Sprintf("%q has a comma: write %s, with a point for a fraction and nothing between thousands", e.Text, e.Write)
}

var (
	// Two groups of three digits can only be thousands.
	thousands = regexp.MustCompile(`^[0-9]{1,3}(,[0-9]{3}){2,}([^0-9,]|$)`)
	oneComma  = regexp.MustCompile(`^([0-9]*),([0-9]+)([^0-9,.]*)$`)
)

// ParseSize reads a number of bytes as people type it: "64MiB", "1.5 GiB", "4096". As in lvcreate
// and zfs, 100G is 100GiB; 100GB is decimal. A comma that may be a decimal one is a CommaError.
func ParseSize(text string) (uint64, error) {
	s := strings.TrimSpace(strings.ReplaceAll(text, "\u00a0", " "))
	if strings.Contains(s, ",") && !thousands.MatchString(s) {
		if m := oneComma.FindStringSubmatch(s); m != nil {
			write := m[1] + "." + m[2] + m[3]
			if len(m[2]) == 3 && m[1] != "" && m[1] != "0" {
				write = m[1] + m[2] + m[3]
			}
			if n, err := parseBytes(write); err == nil {
				return 0, &CommaError{text, n, write}
			}
		}
		return 0, badSize(text)
	}
	n, err := parseBytes(s)
	if err != nil {
		return 0, badSize(text)
	}
	return n, nil
}

var unitLetter = regexp.MustCompile(`(?i)[kmgtpe]$`)

func parseBytes(s string) (uint64, error) {
	return humanize.ParseBytes(unitLetter.ReplaceAllString(s, "${0}iB"))
}

func badSize(text string) error {
	return fmt.Errorf("%q is not a size: write a number with a unit, as in 10GiB", text)
}

var decimalUnit = regexp.MustCompile(`(?i)([kmgtp])b\s*$`)

// AsBinary reads 64KB as 64KiB where 64000 bytes cannot be meant. n is the size as it was read.
func AsBinary(text string, n uint64, fits func(uint64) bool) uint64 {
	if fits(n) {
		return n
	}
	if b, err := ParseSize(decimalUnit.ReplaceAllString(text, "${1}iB")); err == nil && fits(b) {
		return b
	}
	return n
}

// MultipleOf is for AsBinary.
func MultipleOf(bytes uint64) func(uint64) bool { return func(n uint64) bool { return n%bytes == 0 } }

// PowerOfTwo is for AsBinary.
func PowerOfTwo(n uint64) bool { return bits.OnesCount64(n) == 1 }
