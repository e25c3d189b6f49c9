// Command previous links the newest release's program and source into the given directory.
// prepare.sh runs it, because the tests' network cannot reach Go's modules.
package main

import (
	"log"
	"os"
	"path/filepath"

	"clade/integration/upgrade"
)

func main() {
	parts := map[string]func() (string, error){"clade": upgrade.Newest, "source": upgrade.NewestSource}
	for name, find := range parts {
		path, err := find()
		if err == nil {
			err = os.Symlink(path, filepath.Join(os.Args[1], name))
		}
		if err != nil {
			log.Fatal(err)
		}
	}
}
