package cli

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"clade/cluster/local/config"
	"clade/cluster/timetext"
)

// choiceFlags names the flags whose value is one of a few lowercase words.
var choiceFlags = []string{"action", "domain", "log-format", "log-level", "mode", "op", "role", "severity", "sort",
	"transport", "when-full"}

// AcceptSpellings lets every command below cmd accept the usual ways to write a value: a choice in
// any case, a count such as 2k, and a duration in seconds or days.
func AcceptSpellings(cmd *cobra.Command) {
	for _, c := range cmd.Commands() {
		AcceptSpellings(c)
	}
	adapt := func(f *pflag.Flag) {
		switch kind := f.Value.Type(); {
		case kind == "duration":
			// Where the default is hours, a bare 24 does not mean seconds.
			usual, _ := time.ParseDuration(f.DefValue)
			f.Value = duration{f.Value, usual < time.Hour}
			if f.DefValue == "0s" {
				f.DefValue = "0" // which the help omits
			} else if usual > 0 {
				f.DefValue = config.Duration(usual).String()
			}
		case integerType.MatchString(kind):
			f.Value = respelled{f.Value, wholeNumber}
		case kind == "string" && slices.Contains(choiceFlags, f.Name):
			f.Value = respelled{f.Value, strings.ToLower}
		}
	}
	cmd.Flags().VisitAll(adapt)
	cmd.PersistentFlags().VisitAll(adapt)
	if check := cmd.Args; check != nil && strings.Contains(cmd.Use, "|") { // as in "rebalance on|off"
		choices := strings.FieldsFunc(cmd.Use, func(r rune) bool { return strings.ContainsRune(" []|", r) })[1:]
		cmd.Args = func(cmd *cobra.Command, args []string) error {
			if last := len(args) - 1; last >= 0 && slices.Contains(choices, strings.ToLower(args[last])) {
				args[last] = strings.ToLower(args[last]) // the command gets the same slice
			}
			return check(cmd, args)
		}
	}
}

// respelled passes a flag's value on in the form that its parser knows. What respell does not
// recognize stays as it is, so that the parser reports it.
type respelled struct {
	pflag.Value
	respell func(string) string
}

func (r respelled) Set(text string) error { return r.Value.Set(r.respell(text)) }

var (
	integerType = regexp.MustCompile(`^u?int[0-9]*$`)
	scaledCount = regexp.MustCompile(`^[0-9]+(\.[0-9]{1,3})?[kKM]$`)
	bareNumber  = regexp.MustCompile(`^[0-9]*\.?[0-9]+$`)
)

func wholeNumber(text string) string {
	if !scaledCount.MatchString(text) {
		return text
	}
	n, _, _ := humanize.ParseSI(strings.Replace(text, "K", "k", 1)) // the pattern has checked it
	return strconv.FormatFloat(n, 'f', 0, 64)
}

// duration is respelled for durations.
type duration struct {
	pflag.Value
	bareIsSeconds bool
}

func (d duration) Set(text string) error {
	if err := timetext.RefuseMonth(text); err != nil {
		return err
	}
	return d.Value.Set(goDuration(text, d.bareIsSeconds))
}

func goDuration(text string, bareIsSeconds bool) string {
	var d config.Duration
	switch {
	case bareIsSeconds && bareNumber.MatchString(text):
		return text + "s"
	case d.UnmarshalText([]byte(text)) == nil:
		return time.Duration(d).String()
	}
	return text
}
