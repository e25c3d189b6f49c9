#!/bin/bash
# compare.sh REF COUNT BENCH PACKAGE...: the Go benchmarks of packages at a commit against those of the working tree. The two run in
# turn, so that what disturbs one disturbs the other; benchstat says what is more than noise. The results stay in bin/. A benchmark that
# was in another package at that commit is found there by its name.
set -euo pipefail
ref=$1 count=$2 bench=$3
shift 3
benchstat=golang.org/x/perf/cmd/benchstat@v0.0.0-20260929162123-406019bb8b68
top=$(git rev-parse --show-toplevel)
commit=$(git rev-parse --verify --quiet "$ref^{commit}") || { echo "compare: no commit $ref" >&2; exit 2; }
tree=$(mktemp -d)
remove() { git -C "$top" worktree remove --force "$tree/old" 2>/dev/null || true; rm -rf "$tree"; }
trap remove EXIT
git -C "$top" worktree add --quiet --detach "$tree/old" "$commit"
mkdir -p "$top/bin"
old=$top/bin/bench-old.txt new=$top/bin/bench-new.txt
: >"$old" >"$new"

# binary SOURCES PACKAGE: its test binary, made once; the benchmarks run in the package's directory, where some read files.
binary() {
  local out
  out=$tree/$(basename "$1")-$(echo "$2" | tr -c 'a-z0-9\n' _).test
  [ -x "$out" ] || (cd "$1" && go test -c -o "$out" "./$2") >&2
  echo "$out"
}

# former PACKAGE BENCHMARK: the package that had it at the commit; empty if none had. Several packages
# may use the name, so the package itself and its parent, from which it may have been split, come first.
former() {
  local found
  found=$(cd "$tree/old" && grep -rlE "^func $2\(" --include='*_test.go' "$1"/*_test.go "$(dirname "$1")"/*_test.go . 2>/dev/null | head -1) || true
  [ -z "$found" ] || dirname "${found#./}"
}

# measure SOURCES PACKAGE REGEXP SHOWN-AS
measure() {
  local run
  run=$(binary "$1" "$2")
  (cd "$1/$2" && "$run" -test.run '^$' -test.bench "$3" -test.benchmem -test.benchtime "${BENCHTIME:-1s}") | sed "s|^pkg: .*|pkg: clade/$4|" || echo "compare: $2 failed" >&2
}

inner=${bench#"${bench%%/*}"} # a part after a slash chooses among the cases of a benchmark
compared=0
for p in "$@"; do
  p=${p#./}
  declare -A places=() # former package -> benchmarks
  for b in $(cd "$p" && "$(binary "$top" "$p")" -test.list "${bench%%/*}" | grep '^Benchmark' || true); do
    was=$(former "$p" "$b")
    if [ -n "$was" ]; then places[$was]+="|$b"; else echo "compare: $p $b is new since $ref" >&2; fi
  done
  for was in "${!places[@]}"; do
    only="^(${places[$was]#|})\$$inner"
    compared=1
    for _ in $(seq "$count"); do
      measure "$tree/old" "$was" "$only" "$p" >>"$old"
      measure "$top" "$p" "$only" "$p" >>"$new"
    done
  done
  unset places
done
[ $compared = 1 ] || { echo "compare: $ref has none of the benchmarks $bench of $*" >&2; exit 2; }
cd "$top"
go run "$benchstat" "$ref=$old" "tree=$new"
