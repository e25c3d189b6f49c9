package main

import (
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
)

// byPackage groups mutants by directory, and returns the sorted directories.
func byPackage(mutants []mutant) (dirs []string, groups map[string][]mutant) {
	groups = map[string][]mutant{}
	for _, m := range mutants {
		if groups[m.dir()] == nil {
			dirs = append(dirs, m.dir())
		}
		groups[m.dir()] = append(groups[m.dir()], m)
	}
	slices.Sort(dirs)
	return dirs, groups
}

// sample returns n mutants of each package in their order, or all of them if n is 0.
func sample(all []mutant, n int, seed uint64) []mutant {
	var chosen []mutant
	random := rand.New(rand.NewPCG(seed, 0))
	dirs, groups := byPackage(all)
	for _, dir := range dirs {
		for i, rank := range random.Perm(len(groups[dir])) {
			if n == 0 || rank < n {
				chosen = append(chosen, groups[dir][i])
			}
		}
	}
	return chosen
}

// A mutant's line number is ignored when it is looked up in a report, so that edits elsewhere in
// the file do not lose it. The verdict in brackets is ignored too.
var lineAndVerdict = regexp.MustCompile(`(?m)\.go:\d+|  \[.*\]$`)

// listedIn returns the mutants that an earlier report lists as survivors.
func listedIn(report string, mutants []mutant) ([]mutant, error) {
	text, err := os.ReadFile(report)
	listed := strings.Split(lineAndVerdict.ReplaceAllString(string(text), ""), "\n")
	return slices.DeleteFunc(mutants, func(m mutant) bool {
		return !slices.Contains(listed, lineAndVerdict.ReplaceAllString(m.String(), ""))
	}), err
}
