// Command overlay writes the source with all rule switches to a directory, and prints the file to
// pass to "go test -overlay". Run it in the project's root.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"

	"clade/integration/rules/patch"
)

const directory = "bin/_rules" // the go command skips directories that begin with an underscore

func main() {
	log.SetFlags(0)
	replace, err := writeSources()
	if err != nil {
		log.Fatal(err)
	}
	index, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		log.Fatal(err)
	}
	path := filepath.Join(directory, "overlay.json")
	if err := write(path, index); err != nil {
		log.Fatal(err)
	}
	fmt.Println(path)
}

// writeSources maps each patched file to its copy.
func writeSources() (map[string]string, error) {
	dirs, err := patch.Packages(".")
	if err != nil {
		return nil, err
	}
	replace := map[string]string{}
	var failures []error
	for _, dir := range dirs {
		files, err := patch.Apply(dir)
		failures = append(failures, err)
		for path, text := range files {
			replace[path] = filepath.Join(directory, path)
			failures = append(failures, write(replace[path], []byte(text)))
		}
	}
	return replace, errors.Join(failures...)
}

func write(path string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, data, 0o644)
}
