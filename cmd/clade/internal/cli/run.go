package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/local/logging"
	"clade/cluster/refusal"
)

// firstOutput knows whether anything was printed.
type firstOutput struct {
	io.Writer
	any bool
}

func (o *firstOutput) Write(b []byte) (int, error) {
	o.any = true
	return o.Writer.Write(b)
}

// failure is what a command prints with --json if it fails without a result.
type failure struct {
	Error string       `json:"error"`
	Hint  string       `json:"hint"`
	Code  refusal.Code `json:"code,omitempty"`
}

// Run executes one command line and returns the exit code. What fails says why on standard error and, with --json, also as an object on
// standard output, unless its result is there.
func Run(root *cobra.Command, args []string) int {
	out := &firstOutput{Writer: root.OutOrStdout()}
	asJSON := slices.Contains(args, "--json") // a wrong flag may stand before it
	if asJSON {
		root.SetOut(out)
	}
	root.SetArgs(redirect(root, args))
	cmd, err := root.ExecuteC()
	defer func() {
		if w, ok := root.ErrOrStderr().(*logging.LogWriter); ok {
			w.Flush(logFlushMax)
		}
	}()
	if err == nil {
		return OK
	}
	var coder interface{ ExitCode() int }
	if text := err.Error(); !errors.As(err, &coder) && strings.HasPrefix(text, "unknown command") { // cobra's own
		err = WrongUsage(cmd, "%w", err)
	} else if m := requiredFlags.FindStringSubmatch(text); m != nil {
		err = WrongUsage(cmd, "missing: --%s", strings.ReplaceAll(strings.ReplaceAll(m[1], `", "`, ", --"), `"`, ""))
	}
	code := refusal.Failed
	if errors.As(err, &coder) {
		code = coder.ExitCode()
	}
	kind := refusal.CodeOf(err)
	if code == refusal.Refused {
		code = refusedWith(cmd, kind)
	}
	what := err.Error()
	next := ""
	if e := (*refusal.Failure)(nil); errors.As(err, &e) && e.Next != "" {
		what, next = strings.TrimSuffix(what, "\n"+e.Next), strings.Replace(e.Next, refusal.SeeHelp,
			"See: "+cmd.CommandPath()+" --help", 1)
	}
	what = refusal.ForPeople(what)
	if next == "" && errors.Is(err, os.ErrPermission) {
		next = "Run this with sudo, or as the owner of that file."
	}
	if what != "" {
		for _, line := range strings.Split(strings.TrimSpace("clade: "+what+"\n"+next), "\n") {
			fmt.Fprintln(root.ErrOrStderr(), Wrap(line, "  ", Columns))
		}
	}
	if asJSON && what != "" && !out.any {
		_ = PrintJSON(out, failure{what, next, kind}) // standard error has it, too
	}
	return code
}

var requiredFlags = regexp.MustCompile(`^required flag\(s\) "(.*)" not set$`) // cobra's own

// logFlushMax is how long a process that ends waits for the reader of its log.
const logFlushMax = time.Second
