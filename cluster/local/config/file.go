package config

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/pelletier/go-toml/v2"

	"clade/cluster/local/datadir"
	"clade/cluster/refusal"
	"clade/cluster/timetext"
)

// Load reads config.toml from a data directory and fills in defaults; it is not validated yet, since flags may still
// change it.
func Load(dir string) (Config, error) {
	path := filepath.Join(dir, datadir.ConfigFile)
	c, err := LoadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return c, fmt.Errorf("%s does not exist: run 'clade init' or 'clade join' with --dir %s first. "+
			"If the node's data directory is lost, recover its contents from the disks: clade recover",
			path, refusal.Quote(dir))
	}
	return c, err
}

// LoadFile is Load for a file of any name.
func LoadFile(path string) (Config, error) {
	raw, err := datadir.ReadFile(path, datadir.SmallFileBytes)
	if err != nil {
		return Config{}, fmt.Errorf("cannot read the configuration: %w", err)
	}
	c, err := parse(raw)
	if err != nil {
		return Config{}, fmt.Errorf("%s%w", path, err)
	}
	return c.WithDefaults(), nil
}

// parse reads a configuration, tolerating what people and editors do to such files. Its errors are continued after the file's name.
func parse(raw []byte) (Config, error) {
	text, notes := datadir.Text(raw)
	if countItems(text) > itemsMax {
		return Config{}, fmt.Errorf(" has more than %d keys and values, so it is not a node's configuration", itemsMax)
	}
	c, tree, err := decodeText(text)
	if err != nil {
		plain := plainQuotes(text)
		if again, t, perr := decodeText(plain); !bytes.Equal(plain, text) && perr == nil {
			c, tree, err = again, t, nil
			notes = append(notes, "it has typographic quotes or spaces, which were read as plain ones: write plain ones")
		}
	}
	if err == nil {
		c.Notes = append(notes, c.Notes...)
		c.checkValues(tree)
		c.Declined = declinedDuties(tree)
	}
	return c, err
}

const (
	// itemsMax bounds the time for decoding, which is quadratic in the number of keys.
	itemsMax = 2000
	// unknownKeysShown is how many unknown keys an error lists.
	unknownKeysShown = 10
)

// countItems returns an upper bound for the number of keys, tables and nested values in text.
func countItems(text []byte) (n int) {
	for line := range bytes.Lines(text) {
		if !bytes.HasPrefix(bytes.TrimSpace(line), []byte("#")) {
			for _, mark := range []string{"=", "[", "."} {
				n += bytes.Count(line, []byte(mark))
			}
		}
	}
	return n
}

// plainQuotes replaces typographic quotes and spaces, as word processors and web pages insert them, by plain ones.
func plainQuotes(text []byte) []byte {
	return []byte(strings.NewReplacer("\u201c", `"`, "\u201d", `"`, "\u201e", `"`, "\u2018", "'", "\u2019", "'", "\u00a0", " ").Replace(string(text)))
}

// decodeText decodes a configuration, and also returns it as a tree of the written values.
func decodeText(text []byte) (c Config, tree map[string]any, err error) {
	err = toml.NewDecoder(bytes.NewReader(text)).DisallowUnknownFields().Decode(&c)
	var strict *toml.StrictMissingError
	var decode *toml.DecodeError
	if errors.As(err, &strict) {
		return decodeMisplaced(text, strict)
	}
	if errors.As(err, &decode) {
		if listed := withLists(text); listed != nil {
			return decodeText(listed)
		}
		row, _ := decode.Position()
		return c, nil, fmt.Errorf(", line %d: %s", row, plainly(decode))
	}
	if err == nil {
		err = toml.Unmarshal(text, &tree)
	}
	if err != nil {
		return c, nil, fmt.Errorf(": %w", err)
	}
	return c, tree, nil
}

// withLists writes the text of a key that has a list as a list: san = "eth1, eth2". It returns nil if there is none.
func withLists(text []byte) []byte {
	var tree map[string]any
	if toml.Unmarshal(text, &tree) != nil {
		return nil
	}
	tables := []map[string]any{tree}
	for _, v := range tree { // a key may stand below a table: see decodeMisplaced
		if t, ok := v.(map[string]any); ok {
			tables = append(tables, t)
		}
	}
	found := false
	new(Config).eachKey(func(key string, field any) {
		if _, ok := field.(*[]string); !ok {
			return
		}
		for _, t := range tables {
			if s, ok := t[key].(string); ok {
				t[key], found = strings.FieldsFunc(s, func(c rune) bool { return c == ',' || c == ' ' }), true
			}
		}
	})
	if !found {
		return nil
	}
	out, err := toml.Marshal(tree)
	if err != nil {
		return nil
	}
	return out
}

// decodeMisplaced decodes a configuration in which top-level keys stand below a table. In TOML such a key belongs to the table above it, which few
// people expect. Other unknown keys are reported.
func decodeMisplaced(text []byte, strict *toml.StrictMissingError) (c Config, tree map[string]any, err error) {
	if err := toml.Unmarshal(text, &tree); err != nil {
		return c, nil, fmt.Errorf(": %w", err)
	}
	known := keyNames()
	var notes, unknown []string
	for i := range strict.Errors {
		if len(unknown) == unknownKeysShown {
			unknown = append(unknown, fmt.Sprintf("and %d more", len(strict.Errors)-i))
			break
		}
		key := strict.Errors[i].Key()
		row, _ := strict.Errors[i].Position()
		name := strings.Join(key, ".")
		last := key[len(key)-1]
		table, ok := tree[key[0]].(map[string]any)
		if !ok || len(key) != 2 || !slices.Contains(known, last) {
			did := ""
			if near := Nearest(name, known); near != "" {
				did = ": did you mean " + near + "?"
			}
			unknown = append(unknown, fmt.Sprintf("line %d: there is no key %.80s%s", row, name, did))
			continue
		}
		if _, twice := tree[last]; twice {
			unknown = append(unknown, fmt.Sprintf("line %d: %s is there twice: keep one, above [%s]", row, last, key[0]))
			continue
		}
		tree[last] = table[last]
		delete(table, last)
		notes = append(notes, fmt.Sprintf("%s in line %d belongs above [%s], and was read as if it were there", last, row, key[0]))
	}
	if len(unknown) > 0 {
		return c, nil, fmt.Errorf(" has keys that this release does not know; correct or remove them:\n%s", strings.Join(unknown, "\n"))
	}
	if text, err = toml.Marshal(tree); err != nil {
		return c, nil, fmt.Errorf(": %w", err)
	}
	c, tree, err = decodeText(text)
	c.Notes = notes
	return c, tree, err
}

// eachKey calls do with the name of each key, as in "cache.total", and a pointer to its field.
func (c *Config) eachKey(do func(key string, field any)) {
	var walk func(prefix string, v reflect.Value)
	walk = func(prefix string, v reflect.Value) {
		for i := range v.NumField() {
			name, _, _ := strings.Cut(v.Type().Field(i).Tag.Get("toml"), ",")
			switch f := v.Field(i); {
			case name == "-":
			case f.Kind() == reflect.Struct:
				walk(prefix+name+".", f)
			default:
				do(prefix+name, f.Addr().Interface())
			}
		}
	}
	walk("", reflect.ValueOf(c).Elem())
}

// written returns a key's value in the file, nil if there is none.
func written(tree map[string]any, key string) any {
	table, last, ok := strings.Cut(key, ".")
	if !ok {
		return tree[key]
	}
	t, _ := tree[table].(map[string]any)
	return t[last]
}

// checkValues notes ambiguous sizes and durations. They are accepted, because earlier releases started with them.
func (c *Config) checkValues(tree map[string]any) {
	note := func(format string, args ...any) { c.Notes = append(c.Notes, fmt.Sprintf(format, args...)) }
	c.eachKey(func(key string, field any) {
		value := written(tree, key)
		if p, ok := field.(*ByteSize); ok {
			var comma *CommaError
			if s, ok := value.(string); ok {
				if _, err := ParseSize(s); errors.As(err, &comma) {
					note("%s = %q was read as %s: write %q", key, s, comma.Write, comma.Write)
				}
			}
			if value != nil && *p == 0 {
				note("%s = %v was read as its default", key, value)
			}
		}
		p, ok := field.(*Duration)
		if !ok || value == nil {
			return
		}
		if text, _ := value.(string); timetext.MonthNote(text) != "" {
			note("%s = %s", key, timetext.MonthNote(text))
		}
		canBeOff := key == "scrub" || key == "spare" || key == "timing.drain"
		switch n, bare := value.(int64); {
		case *p == 0 && canBeOff:
			note("%s = %v was read as its default: to switch it off, write \"never\"", key, value)
		case *p == 0:
			note("%s = %v was read as its default", key, value)
		case canBeOff && bare && n > 0 && time.Duration(n) < time.Millisecond: // a bare number would be nanoseconds, which is never intended
			*p = 0
			note("%s = %d has no unit, so the default is used: write, for example, \"%ds\" or \"%dh\"", key, n, n, n)
		}
	})
}
