package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/refusal"
)

// RepeatFlag adds --if-not-exists, which every setup command has.
func RepeatFlag(cmd *cobra.Command, on *bool) {
	cmd.Flags().BoolVar(on, "if-not-exists", false, "succeed without a change if the same request was already applied")
}

// WithChanged adds the key "changed" to a JSON object, or to each object of a list.
func WithChanged(result any, changed bool) any {
	if list, ok := result.([]any); ok {
		marked := make([]any, len(list))
		for i := range list {
			marked[i] = WithChanged(list[i], changed)
		}
		return marked
	}
	var keys map[string]json.RawMessage
	if raw, err := json.Marshal(result); err != nil || json.Unmarshal(raw, &keys) != nil || keys == nil {
		return result
	}
	keys["changed"] = fmt.Append(nil, changed)
	return keys
}

// Differences lists how an existing object differs from a repeated request.
type Differences []string

// Compare adds a difference unless a setting has the wanted value.
func (d *Differences) Compare(setting string, has, wanted any) {
	if a, b := settingText(has), settingText(wanted); a != b {
		*d = append(*d, fmt.Sprintf("%s is %s, not %s", setting, a, b))
	}
}

func settingText(value any) string {
	if list, ok := value.([]string); ok {
		value = strings.Join(list, ",")
	}
	return cmp.Or(fmt.Sprint(value), "unset")
}

// Add adds the text of an error, unless the error is nil.
func (d *Differences) Add(err error) {
	if err != nil {
		*d = append(*d, err.Error())
	}
}

// Refusal returns an error that lists the differences, or nil if there are none.
func (d *Differences) Refusal(object, next string) error {
	if len(*d) == 0 {
		return nil
	}
	return refusal.Refuse(refusal.Exists, next, "%s already exists, but %s", object, strings.Join(*d, "; "))
}
