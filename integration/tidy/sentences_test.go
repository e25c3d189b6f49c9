package tidy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// textReaders are the files that may search text for people, each with its reason.
var textReaders = map[string]string{
	"cluster/core/report/past.go":         "command names and the volume's name in stored events",
	"cmd/clade/internal/lab/demo_data.go": "go.mod",
	"cluster/local/config/wrongtype.go":   "errors of the TOML library",
	"cluster/backup/bucket_errors.go":     "errors of S3 servers",
	"cluster/csi/luks.go":                 "the output of cryptsetup",
	"cluster/core/report/brief.go":        "shortens a text at its punctuation, for an alert",
	"cluster/refusal/failure.go":          "shortens an error for printing",
	"cmd/clade/internal/cli/run.go":       "errors of cobra; prints an error's advice apart",
	"cmd/clade/internal/ctl/client.go":    "prints an error's advice apart",

	"cmd/clade/internal/ctl/upgrade_choices.go": "audit lines that the previous release has stored",
}

var (
	searchCall = regexp.MustCompile(
		`^strings\.(Contains|(Has|Cut|Trim)(Prefix|Suffix)|Cut|(Last)?Index|Replace|Split\w*)$|\.(Match|Find)String`)
	messageField = regexp.MustCompile(`\.(Error\(\)|Message|What|Do|Next|Why|Waits|Reason|Says|Cause|Remedy)$`)
	prose        = regexp.MustCompile(`^".*([a-z] [a-z]|[;:.] )`)
)

// readsSentence reports whether a call searches a message, or searches any text for prose. It goes
// by names and literals, so it misses a message and a phrase that are both in variables.
func readsSentence(call *ast.CallExpr) bool {
	if len(call.Args) == 0 || !searchCall.MatchString(types.ExprString(call.Fun)) {
		return false
	}
	if _, beingBuilt := call.Args[0].(*ast.BinaryExpr); beingBuilt {
		return false
	}
	return messageField.MatchString(types.ExprString(call.Args[0])) ||
		(len(call.Args) > 1 && prose.MatchString(types.ExprString(call.Args[1])))
}

// Text for people may be reworded at any time, so no decision may depend on it.
func TestNoCodeReadsOurSentences(t *testing.T) {
	unused := maps.Clone(textReaders)
	for _, p := range packages(t) {
		if within(p.name(), "integration") || strings.HasSuffix(p.name(), "test") {
			continue
		}
		eachFile(t, p, func(fset *token.FileSet, file *ast.File, _ []byte) {
			name := p.name() + "/" + filepath.Base(fset.Position(file.Pos()).Filename)
			for n := range ast.Preorder(file) {
				if call, ok := n.(*ast.CallExpr); !ok || !readsSentence(call) {
					continue
				}
				delete(unused, name)
				if textReaders[name] == "" {
					t.Errorf("%s searches text for people: use a field or a typed error. "+
						"If another program wrote the text, add the file to textReaders", fset.Position(n.Pos()))
				}
			}
		})
	}
	for name := range unused {
		t.Errorf("%s searches no text any more: remove it from textReaders", name)
	}
}

func TestWhichCallsReadSentences(t *testing.T) {
	for source, want := range map[string]bool{
		`strings.Cut(why, "; ")`:                      true,
		`strings.Contains(have, "clade disk repair")`: true,
		`strings.Contains(e.Next, keyFile)`:           true,
		`pattern.MatchString(err.Error())`:            true,
		`strings.HasPrefix(url, "s3://")`:             false,
		`strings.TrimSuffix(a+"; "+b, "; ")`:          false,
	} {
		call, err := parser.ParseExpr(source)
		if err != nil || readsSentence(call.(*ast.CallExpr)) != want {
			t.Errorf("%s: want %t (%v)", source, want, err)
		}
	}
}
