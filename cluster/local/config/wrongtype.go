package config

import (
	"reflect"
	"regexp"
	"strings"

	"github.com/pelletier/go-toml/v2"
)

var (
	// typeError matches the decoder's messages that speak of Go's types and fields.
	typeError   = regexp.MustCompile(`cannot (decode|store|be stored)`)
	lacksQuotes = regexp.MustCompile(`at start of value|expected keyword|strings must be quoted`)
)

const quoteAdvice = `put the value in quotes, as in "n1"`

// plainly says what to write, where the decoder speaks of types and characters.
func plainly(err *toml.DecodeError) string {
	switch {
	case lacksQuotes.MatchString(err.Error()):
		return quoteAdvice
	case !typeError.MatchString(err.Error()):
		return strings.TrimPrefix(err.Error(), "toml: ")
	}
	key, field := knownPrefix(err.Key())
	if key == "" {
		return "the value has the wrong type"
	}
	return key + ": " + typeAdvice(key, field)
}

// knownPrefix returns the longest prefix of a key that names a setting or a table, and its type.
func knownPrefix(key toml.Key) (string, reflect.Type) {
	var names []string
	t := reflect.TypeFor[Config]()
	for _, name := range key {
		if t.Kind() != reflect.Struct {
			break
		}
		for f := range t.Fields() {
			if tag, _, _ := strings.Cut(f.Tag.Get("toml"), ","); strings.EqualFold(tag, name) {
				names, t = append(names, tag), f.Type
				break
			}
		}
	}
	return strings.Join(names, "."), t
}

func typeAdvice(key string, t reflect.Type) string {
	switch t {
	case reflect.TypeFor[bool]():
		return "write true or false, without quotes"
	case reflect.TypeFor[string]():
		return quoteAdvice
	case reflect.TypeFor[[]string]():
		return `write a list of values in quotes, as in ["value"] or ["first", "second"]`
	case reflect.TypeFor[Duration]():
		return `write a duration, as in "2s" or "14d"`
	case reflect.TypeFor[ByteSize]():
		return `write a size, as in "64MiB"`
	}
	if t.Kind() == reflect.Struct {
		return "this is a table: write [" + key + "] on a line of its own, and its keys below"
	}
	return "write a whole number, without quotes"
}
