package datadir

import (
	"path/filepath"

	"clade/cluster/resolve"
)

// RestoreNames lets this process use the addresses that the node last knew, should the name server
// be down.
func RestoreNames(dir string) {
	var answers resolve.Answers
	if ReadJSON(filepath.Join(dir, NamesFile), &answers) == nil { // it is only a cache
		resolve.Restore(answers)
	}
}
