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
	"clade/cluster/refusal"
	"clade/raid"
)

// SizeUnits is for the help of sizes that cannot be made smaller later.
const SizeUnits = "; G and GiB are powers of 1024, GB of 1000"

// ParseSize reads the size that a flag gives; empty is 0. A small number without a unit is refused,
// because nobody means bytes by it.
func ParseSize(cmd *cobra.Command, flag, text string) (uint64, error) {
	const usualBytes = 1 << 20
	n, err := parseBytes(cmd, text)
	if err == nil && n > 0 && n < usualBytes && bareNumber.MatchString(strings.TrimSpace(text)) {
		given := strings.TrimSpace(cmd.Flag(flag).Value.String()) // it may begin with a +
		return 0, refusal.Fail(refusal.Usage, "For gibibytes: "+Replacing(cmd, flag, given, given+"GiB"),
			"--%s %s has no unit", flag, given)
	}
	return n, err
}

// ParseAligned reads a size that must fit a rule, which decides what 64KB means.
func ParseAligned(cmd *cobra.Command, s string, fits func(uint64) bool) (uint64, error) {
	n, err := parseBytes(cmd, s)
	return config.AsBinary(s, n, fits), err
}

func parseBytes(cmd *cobra.Command, s string) (uint64, error) {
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

// WholeBlocks rounds a volume's size up to whole blocks, and says so if it has rounded.
func WholeBlocks(cmd *cobra.Command, text string, bytes uint64) uint64 {
	over := bytes % raid.BlockBytes
	if over != 0 {
		bytes += raid.BlockBytes - over
		fmt.Fprintf(cmd.ErrOrStderr(), "--size %s was rounded up to %d bytes (%s), a multiple of 4KiB\n",
			text, bytes, humanize.IBytes(bytes))
	}
	return bytes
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
	n, err := config.ParseSize(strings.TrimRight(size, "bB") + "B") // in a rate, M is decimal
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
