package main

import (
	"path/filepath"
	"strings"
)

// dataCode is the code that holds or deletes data. Its mutants cannot harm the machine.
var dataCode = []string{
	"./raid/...", "./store", "./store/raftlog", "./membership/...", "./cluster/core/...",
	"./cluster/backup/restore", "cluster/backup/restore.go", "cluster/backup/retention.go", "cluster/backup/sweep.go",
}

// dataTests are the further directories whose tests exercise dataCode.
const dataTests = "store/disktest"

// supportsTests reports whether a file belongs to a package such as raidtest, which is not product.
func supportsTests(file string) bool { return strings.HasSuffix(filepath.Dir(file), "test") }
