package config

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2"
)

const (
	// A file with more syntax errors than this is not a configuration with a slip in it.
	syntaxErrorsMax = 50
	// valueLinesMax bounds the search for the end of a value that spans lines.
	valueLinesMax = 200
	// headerKey stands for a table's header among the ignored keys. It resembles no real key.
	headerKey = "table.header"
)

var (
	keyLine   = regexp.MustCompile(`^["']?[\w.-]+["']?\s*=`)
	firstWord = regexp.MustCompile(`[\w.-]+`)
)

// readableLines parses TOML one key at a time, so that a syntax error costs only its own line. The
// result is nil if there are too many errors.
func readableLines(text []byte) (tree map[string]any, ignored []Ignored) {
	tree = map[string]any{}
	lines := slices.Collect(bytes.Lines(text))
	table, opened := "", map[string]bool{}
	for i := 0; i < len(lines); i++ {
		if len(ignored) > syntaxErrorsMax {
			return nil, nil
		}
		line, _, _ := strings.Cut(string(lines[i]), "#")
		line = strings.TrimSpace(line)
		word := firstWord.FindString(line)
		switch {
		case line == "":
		case line[0] == '[' || isTable(strings.Trim(line, "](){} ")):
			// The keys below a broken header never count for the table above it.
			table = cmp.Or(word, "?")
			if _, n := firstStatement(lines[i : i+1]); n == 0 || strings.HasPrefix(line, "[[") || opened[word] {
				why := fmt.Sprintf("line %d is not a valid table header, or repeats one", i+1)
				ignored = append(ignored, Ignored{headerKey, why})
			}
			opened[word] = true
		default:
			values, n := firstStatement(lines[i:min(i+valueLinesMax, len(lines))])
			if n == 0 {
				key := strings.TrimPrefix(table+"."+word, ".")
				ignored = append(ignored, Ignored{key, fmt.Sprintf("line %d cannot be read", i+1)})
				continue
			}
			if table != "" {
				values = map[string]any{table: values}
			}
			for _, key := range mergeKeys(tree, values, "") {
				ignored = append(ignored, Ignored{key, fmt.Sprintf("line %d: %.80q is there twice", i+1, key)})
			}
			i += n - 1
		}
	}
	return tree, ignored
}

// firstStatement parses the header or key that the lines begin with, and returns how many lines it
// takes: 0 after a syntax error.
func firstStatement(lines [][]byte) (values map[string]any, count int) {
	if !keyLine.Match(bytes.TrimSpace(lines[0])) {
		lines = lines[:1]
	}
	for i := range lines {
		values = map[string]any{}
		if toml.Unmarshal(bytes.Join(lines[:i+1], nil), &values) == nil {
			return values, i + 1
		}
	}
	return nil, 0
}

// mergeKeys adds values to a tree, and returns the keys that it had already.
func mergeKeys(tree, values map[string]any, prefix string) (twice []string) {
	for name, value := range values {
		have, haveTable := tree[name].(map[string]any)
		more, moreTable := value.(map[string]any)
		switch {
		case tree[name] == nil:
			tree[name] = value
		case haveTable && moreTable:
			twice = append(twice, mergeKeys(have, more, prefix+name+".")...)
		default:
			twice = append(twice, prefix+name)
		}
	}
	return twice
}
