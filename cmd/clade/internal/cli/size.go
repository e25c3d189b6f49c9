package cli

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/cluster/local/config"
	"clade/raid"
)

// SizeUnits is for the help of sizes that cannot be made smaller later.
const SizeUnits = "; GiB and TiB are powers of 1024, G and T powers of 1000"

// ParseSize reads a size with a unit; empty is 0. It prints the note of NoteDecimal.
func ParseSize(cmd *cobra.Command, s string) (uint64, error) {
	n, err := ParseBytes(cmd, s)
	if err == nil {
		NoteDecimal(cmd, s, n)
	}
	return n, err
}

// ParseAligned is ParseSize for a size that must fit a rule, which decides what 64K means.
func ParseAligned(cmd *cobra.Command, s string, fits func(uint64) bool) (uint64, error) {
	n, err := ParseBytes(cmd, s)
	return config.AsBinary(s, n, fits), err
}

// ParseBytes is ParseSize without the note, for a size that goes on to WholeBlocks.
func ParseBytes(cmd *cobra.Command, s string) (uint64, error) {
	if s == "" {
		return 0, nil
	}
	n, err := config.ParseSize(s)
	if err == nil && n == 0 {
		err = fmt.Errorf("%q is not a size: write a number with a unit, as in 10GiB", s)
	}
	if err != nil {
		return 0, WrongUsage(cmd, "%w", err)
	}
	return n, nil
}

// WholeBlocks rounds a volume's size up to whole blocks. It says if it has rounded, and
// calls NoteDecimal.
func WholeBlocks(cmd *cobra.Command, text string, bytes uint64) uint64 {
	over := bytes % raid.BlockBytes
	if over != 0 {
		bytes += raid.BlockBytes - over
		fmt.Fprintf(cmd.ErrOrStderr(), "--size %s was rounded up to %d bytes (%s), a multiple of 4KiB\n",
			text, bytes, humanize.IBytes(bytes))
	}
	NoteDecimal(cmd, text, bytes)
	return bytes
}

// NoteDecimal prints a note if the unit of a size is one that other tools read as binary.
func NoteDecimal(cmd *cobra.Command, text string, bytes uint64) {
	if unit := config.DecimalUnit.FindStringSubmatchIndex(text); unit != nil {
		binary := text[:unit[0]] + strings.ToUpper(text[unit[2]:unit[3]]) + "iB"
		fmt.Fprintf(cmd.ErrOrStderr(),
			"note: %s is a decimal size (%s); for what zfs, lvcreate and qemu-img mean, write %s\n",
			text, humanize.IBytes(bytes), binary)
	}
}

// Bandwidth is a flag for megabytes (1,000,000 bytes) per second. It also accepts a unit of bytes
// or bits: 20MiB, 20MB/s, 100Mbit or 1Gbps.
type Bandwidth float64

// Type implements pflag.Value.
func (*Bandwidth) Type() string { return "rate" }

func (b *Bandwidth) String() string { return strconv.FormatFloat(float64(*b), 'f', -1, 64) }

// Set implements pflag.Value.
func (b *Bandwidth) Set(text string) error {
	mb, err := strconv.ParseFloat(text, 64)
	if err == nil {
		*b = Bandwidth(mb)
		return nil
	}
	size := strings.TrimSuffix(strings.Replace(text, "Bps", "B", 1), "/s")
	perByte := 1.0
	if m := bitUnit.FindStringSubmatch(size); m != nil {
		size, perByte = m[1], 8
	} else if m := bitsOrBytes.FindStringSubmatch(size); m != nil {
		return fmt.Errorf("this could mean bits or bytes: write %sbit or %[1]sB", m[1])
	}
	n, err := config.ParseSize(size)
	if err != nil || !strings.ContainsFunc(size, unicode.IsLetter) {
		return errors.New("write megabytes per second, as in 20, or add a unit, as in 20MiB or 100Mbit")
	}
	*b = Bandwidth(float64(n) / perByte / 1e6)
	return nil
}

var (
	bitUnit     = regexp.MustCompile(`^(.*[0-9] ?(?i:[kmgt]i?))(?i:bits?|bps)$`)
	bitsOrBytes = regexp.MustCompile(`^(.*[0-9] ?[KMGT]i?)b$`)
)
