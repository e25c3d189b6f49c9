package cli

import (
	"slices"

	"github.com/spf13/cobra"
)

// synonyms are verbs that mean the same in every command group. The documented verb is delete where
// data is destroyed, and remove where a member leaves the cluster.
var synonyms = [][]string{{"delete", "remove", "rm"}, {"list", "ls"}}

// AddSynonyms lets every command below cmd accept the synonyms of its verb. Where two of them are
// different commands, as group delete and group remove, neither gets any.
func AddSynonyms(cmd *cobra.Command) {
	for _, c := range cmd.Commands() {
		AddSynonyms(c)
		for _, verbs := range synonyms {
			rival := func(other *cobra.Command) bool { return other != c && slices.Contains(verbs, other.Name()) }
			if slices.ContainsFunc(cmd.Commands(), rival) {
				continue
			}
			for _, verb := range verbs {
				if slices.Contains(verbs, c.Name()) && verb != c.Name() && !c.HasAlias(verb) {
					c.Aliases = append(c.Aliases, verb)
				}
			}
		}
	}
}
