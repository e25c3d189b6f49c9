# Clade. `make` alone lists the everyday targets.
SHELL := /bin/bash
GO    ?= go
SEED  ?=
SEEDS ?= 200
START ?= 10000000000000
MINUTES ?= 10
LAYOUT ?= 2+1
NODES ?= 3
FUZZTIME ?= 30s
COUNT ?= 6
PREFIX ?= /usr/local
BENCH ?= .
PKGS ?= ./aoe ./aoe/link ./raid/owner ./store ./cluster/core ./cluster/core/wire
SUITES ?= $(if $(ALL),pure disk io guests labs,quick sample)
TIMEOUT ?= 40m
# Everything is built with the same settings, so that Go compiles each package once. Only the race detector needs C.
export CGO_ENABLED = 0

# The tests form five suites. "pure" only computes, so it can run at idle priority beside the others. "disk" needs the
# timing of a real disk. "io" runs nodes and sockets in the test process, and "labs" runs the program. Those three often
# wait, so they run more tests at a time than there are cores, but not so many that nodes miss their deadlines.
# "guests" runs alone: a starved emulator spends its share of a core on the guest's timers, which doubles its CPU time.
# Containers and the browser belong to it too, because the nodes of labs have a high priority, and would starve them.
# The slowest packages start first.
PURE := clade/(aoe|aoe/initiator/(drivers|load/register)|raid.*|membership.*|cluster/(api|refusal|core.*)|store/disktest|integration/(sim|diskwork|growth|tidy|portability))
DISK := clade/(store|store/(device|raftlog)|cluster/daemon/disks/runner|cluster/local/diskformat|integration/torture)
SLOW := ./cluster/daemon ./cmd/clade ./cluster/admin ./cluster/remote
packages-pure = ./integration/sim ./cluster/core ./raid/owner $$($(GO) list ./... | grep -xE '$(PURE)')
packages-disk = ./store $$($(GO) list ./... | grep -xE '$(DISK)')
packages-io   = $(SLOW) $$($(GO) list ./... | grep -vxE '$(PURE)|$(DISK)|clade/integration/.*')
packages-race = $(SLOW) ./store $$($(GO) list ./... | grep -vxE '$(PURE)|clade/integration/.*')
packages-guests = $(addprefix ./integration/,guest compose page)
packages-labs = $(addprefix ./integration/,lab initiators csi bench upgrade) \
	$$($(GO) list ./integration/... | grep -vxE '$(PURE)|$(DISK)|clade/integration/(guest|compose|page)')
# "seeded" is the part of "pure" that depends on CLADE_SEED.
packages-seeded = $$(git grep -lF need.Seed -- '*.go' | sed 's,^,clade/,' | xargs dirname | grep -xE '$(PURE)')
flags-disk := -p 2 -parallel 2
flags-io   := -p 4 -parallel 4
flags-guests := -p 1
flags-labs := -p 3 -parallel 2
# Without ALL=1, the packages that take minutes run only a sample: failovers of three nodes, the command line, and
# simulated clusters with faults.
LONG := clade/(integration/.*|cmd/clade|cluster/(admin|core|daemon|remote)|store/disktest)
packages-quick  = ./store ./raid/owner $$($(GO) list ./... | grep -vxE '$(LONG)')
packages-sample = ./cluster/daemon ./cmd/clade ./integration/sim
packages-long   = $$($(GO) list -f '{{if .TestGoFiles}}{{.ImportPath}}{{end}}' ./... | grep -xE '$(LONG)')
flags-quick  := -p 4 -parallel 4
flags-sample := -p 3 -run 'SurvivesTheLossOfItsOwner|AllNodesRestart|TestScripts|TestFixedSeeds'
TEST    = $(GO) test -json -vet=off -timeout $(TIMEOUT)
SUMMARY = $(GO) run ./integration/need/summary
GOLANGCI ?= $(GO) tool -modfile=.ci/lint.mod golangci-lint
SLOW_PHASES := $(shell grep -o '^[a-z][^ ]*' .ci/slow-tests | sort -u)

.DEFAULT_GOAL := help
.PHONY: help build install uninstall test check race race-build sim sim-hashes soak mutations fuzz model arm64 openapi-client kubernetes image manifest lint packages release demo lab torture year calm compose-up compose-demo compose-down bench bench-scale bench-sustained bench-commits bench-compare ci nightly clean
.PHONY: help-all mutate $(SLOW_PHASES)

# list-targets prints the targets whose comment begins with the group $1.
list-targets = awk -F":.*\#\# $1: " '/^[a-z0-9-]+:/ && NF == 2 {printf "  make %-16s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

help:
	@$(call list-targets,Everyday)

build: ## Everyday: build bin/clade
	@[ -e bin/clade ] || echo "Building bin/clade. The first build takes one or two minutes."
	$(GO) build -o bin/clade ./cmd/clade

# Under sudo, go is often not in PATH: then the program of an earlier `make build` is installed.
install: $(if $(shell command -v $(GO)),build) ## Everyday: install PREFIX/bin/clade (PREFIX=/usr/local DESTDIR=)
	install -d "$(DESTDIR)$(PREFIX)/bin"
	install -m 755 bin/clade "$(DESTDIR)$(PREFIX)/bin/clade"

uninstall: ## Packaging: undo make install
	rm -f "$(DESTDIR)$(PREFIX)/bin/clade"

# All suites feed one summary, so that the totals come last.
test: ## Everyday: the quick tests, in five minutes (ALL=1: all tests)
	@set -o pipefail; export CLADE_TEST_ALL=$(if $(ALL),1); { failed=0; \
	  $(foreach s,$(SUITES),$(TEST) $(if $(ALL),,-short) $(flags-$s) $(packages-$s) || failed=1;) \
	  exit $$failed; } | $(SUMMARY) $(if $(ALL),-slowest 30) $(if $(filter quick,$(SUITES)),$(packages-long))

check: ## Everyday: format, vet and short tests, before a commit
	@u=$$(gofmt -l $$(git ls-files "*.go")); [ -z "$$u" ] || { echo "gofmt these: $$u"; exit 1; }
	$(GO) vet ./...
	$(GO) test -short $(flags-io) $$($(GO) list ./... | grep -v /integration/)
	$(GO) test ./integration/tidy -lower

# The arithmetic of TLS handshakes shares no variables, and would be ten times slower with the detector.
RACE := -race $(foreach p,edwards25519 mlkem,-gcflags='crypto/internal/fips140/$p/...=-race=false -dwarf=false')

# race-skips prints the package (1) or the top-level test (2) of each skip in the io suite under the race detector.
race-skips = sed -nE '\,"$(DISK)",d; s,.*"Action":"skip".*"Package":"([^"]+)".*"Test":"([^"/]+).*,\$1,p' bin/race.json \
	| sort -u

# The pure suite has no goroutines. A block device's server is a detached process, so it reports races in files.
# By default the detector maps the shadow memory of each large allocation again, which quadruples the page faults.
race: export GORACE = atexit_sleep_ms=0 clear_shadow_mmap_threshold=16777216
race: race-build ## Slow checks: tests under the race detector
	@rm -f bin/race-report.*; set -o pipefail; { failed=0; \
	  CGO_ENABLED=1 $(TEST) $(RACE) -p 3 -parallel 2 $(packages-race) | tee bin/race.json || failed=1; \
	  $(TEST) $(flags-io) -run "^($$($(call race-skips,2) | paste -sd '|'))$$" $$($(call race-skips,1)) || failed=1; \
	  GORACE="$$GORACE log_path=$(CURDIR)/bin/race-report" \
	    $(TEST) -count=1 ./integration/csi -run 'TestHostConnect$$' -csi.host-program $(CURDIR)/bin/clade-race || failed=1; \
	  ! cat bin/race-report.* 2>/dev/null || failed=1; \
	  exit $$failed; } | $(SUMMARY) -slowest 30

race-build:
	CGO_ENABLED=1 $(GO) build $(RACE) -o bin/clade-race ./cmd/clade
	@CGO_ENABLED=1 $(GO) list $(RACE) -test -export $(packages-race) >/dev/null # compiles the tests without linking them

# MOVE=1 is short for WITH=move, and so on.
sim-short = $(foreach f,RECOVER FORCE MOVE SNAP CLONE GROUP SHELVES RACKS PREDICT,$(if $($(f)),$(f)))
sim-flags = $(addprefix -,$(WITH) $(shell echo $(sim-short) | tr A-Z a-z)) $(if $(ONLY),-only) $(if $(PAIRS),-pairs)
sim: ## Everyday: simulate clusters (SEEDS=200 START=n, or SEED=n; WITH="clone move")
	cd integration/sim && $(GO) test -vet=off -timeout 0 $(sim-flags) \
	  $(if $(SEED),-run 'TestSeed$$' -v -seed $(SEED),-run TestManySeeds -seeds $(SEEDS) -start $(START))

sim-hashes: SEEDS = 50
sim-hashes: ## Simulation: check that behaviour is the same as at REF=commit (SEEDS=50)
	@[ -n "$(REF)" ] || { echo "which commit? make sim-hashes REF=HEAD"; exit 2; }
	integration/sim/hashes.sh "$(REF)" "$(SEEDS)"

soak: ## Simulation: simulate fresh seeds on all cores (MINUTES=10)
	$(GO) test -c -o bin/sim.test ./integration/sim
	@cd integration/sim; trap 'kill $$runs' INT; for core in $$(seq $$(nproc)); do \
	  ../../bin/sim.test -test.run TestManySeeds -test.timeout 0 -for $(MINUTES)m -seeds 100000000 \
	    -start $$(($(START) + RANDOM * 1000000 + RANDOM * 10)) 2>&1 & runs="$$runs $$!"; \
	done; failed=0; for run in $$runs; do wait $$run || failed=1; done; exit $$failed

mutations: ## Simulation: check that a test fails without each protocol rule (PKG=./store RULE=VOID)
	overlay=$$($(GO) run ./integration/rules/overlay) && \
	$(GO) test -tags mutation -overlay $$overlay -count=1 -p 1 -timeout $(TIMEOUT) -vet=off \
	  $(or $(PKG),$$(git grep -l '^func Test.*Mutation' -- '*_test.go' | sed 's,^,./,' | xargs dirname | sort -u)) \
	  -run 'Mutation$(if $(RULE),/^$(RULE)$$)' $(ARGS)

mutate: ## Everyday: list the conditions that no test checks (a sample, PKG=./membership, or REF=commit)
	$(GO) run ./integration/mutate $(if $(REF),-since "$(REF)") $(ARGS) $(PKG)

FUZZED ?= $$(git grep -l '^func Fuzz' -- '*_test.go' | sed 's,^,./,' | xargs dirname | sort -u)
fuzz: ## Simulation: run each fuzz target (FUZZTIME=30s FUZZED="./store ./aoe")
	@failed=0; for p in $(FUZZED); do for f in $$(sed -nE 's/^func (Fuzz\w*).*/\1/p' $$p/*_test.go); do \
	  echo "== $$p $$f"; \
	  $(GO) test -vet=off -run '^$$' -fuzz "^$$f$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 20x $$p || failed=1; \
	done; done; exit $$failed

model: ## Simulation: check the Spin models (spin, gcc)
	docs/model/check.sh quick

arm64: ## Slow checks: a node and the pure tests on emulated arm64 (qemu-user)
	GO="$(GO)" integration/portability/arm64.sh $$($(GO) list ./... | grep -xE '$(PURE)' | grep -v /integration/)

openapi-client: ## Slow checks: use the API from a generated TypeScript client (npm)
	$(GO) run ./integration/openapi

kubernetes: build ## Slow checks: the chart on Kubernetes (root, micromamba; RUN=TestName)
	for cluster in $(if $(RUN),$(if $(findstring Machines,$(RUN)),plain,cluster),cluster plain); do \
	  $(GO) test ./integration/kubernetes -count=1 -v -timeout 3h -run '$(RUN)' -exec ./$$cluster.sh $(ARGS) || exit; \
	done

image: build ## Packaging: the CSI driver's image, bin/clade-csi.tar (root, debootstrap)
	cmd/clade/package/csi-image.sh bin/clade bin/clade-csi.tar

manifest: ## Packaging: generate the Kubernetes manifest from the chart (helm)
	m=$$(cmd/clade/package/csi-manifest.sh) && echo "$$m" > cmd/clade/package/csi/kubernetes.yaml

# The linter's cache holds absolute paths. Shared between checkouts, it reports the findings of another one.
lint: export GOLANGCI_LINT_CACHE = $(CURDIR)/bin/lint-cache
lint: ## Everyday: golangci-lint, and the web UI's types and format
	$(GOLANGCI) run --allow-parallel-runners ./...
	GO="$(GO)" integration/page/lint.sh

packages: ## Everyday: deb, rpm and tarball in bin/packages (ARCHS="amd64 arm64", or all)
	GO="$(GO)" cmd/clade/package/build.sh bin/packages $(or $(ARCHS),$(shell $(GO) env GOHOSTARCH))

release: ## Packaging: reproducible packages for all systems, in bin/release
	@[ -z "$$(git status --porcelain)" ] || { echo "a release needs a clean checkout: git status"; exit 2; }
	rm -rf bin/release
	cmd/clade/package/build.sh bin/release all
	cd bin/release && sha256sum * > SHA256SUMS && cat SHA256SUMS

demo: build ## Everyday: three nodes and two node failures (KEEP=1 keeps the cluster)
	@KEEP=$(KEEP) bin/clade lab demo

lab: build ## Everyday: start a cluster in network namespaces (NODES=3 LAYOUT=2+1)
	bin/clade lab up --nodes $(NODES) --layout $(LAYOUT) $(ARGS)

torture: build ## Slow checks: faults under a verifying load (root; MINUTES=10 SEED=n)
	bin/clade lab torture --minutes $(MINUTES) $(if $(SEED),--seed $(SEED)) --svg bin/torture.svg $(ARGS)

year: MINUTES = 60
year: build ## Slow checks: age volumes with snapshots, backups and faults (root; MINUTES=60)
	cd integration/lab && CI=true $(GO) test -vet=off -v -timeout 0 -run TestAYearInAnHour -lab.year $(MINUTES)m \
	  -exec 'env GODEBUG=memprofilerate=32768' $(ARGS)

calm: build ## Slow checks: check that load and lost frames cause no failover (root; MINUTES=10)
	bin/clade lab calm --minutes $(MINUTES) $(if $(SEED),--seed $(SEED)) $(ARGS)

compose-up: build ## Containers: start three nodes and a host with Docker Compose
	@$(GO) run ./integration/compose up

compose-demo: build ## Containers: the demo in containers
	@$(GO) run ./integration/compose demo

compose-down: ## Containers: remove the containers and their disks
	@$(GO) run ./integration/compose down

bench: build ## Benchmarks: compare with vblade, the network and the disk (root; ARGS=)
	$(GO) run ./integration/bench $(ARGS)

bench-scale: build ## Benchmarks: many volumes, nodes and hosts; failover and resync (root; ARGS=)
	$(GO) run ./integration/bench scale $(ARGS)

bench-sustained: build ## Benchmarks: long runs of writes (root; ARGS=)
	$(GO) run ./integration/bench sustained $(ARGS)

# program-of names the program of a commit. The abbreviated hash is part of the name, so the file never goes stale.
program-of = bin/clade-at-$(or $(shell git rev-parse --quiet --verify --short=12 '$1^{commit}'),$(error "$1" is not a commit: make bench-commits REF=HEAD~10))
CANDIDATE  = $(if $(NEW),$(call program-of,$(NEW)),bin/clade)

bench-commits: ## Benchmarks: compare clusters of REF=commit and this tree, or NEW=commit (root)
	@$(MAKE) --no-print-directory $(call program-of,$(REF)) $(if $(NEW),$(CANDIDATE),build)
	$(GO) run ./integration/bench compare --against $(call program-of,$(REF)) --clade $(CANDIDATE) $(ARGS)

bin/clade-at-%:
	source=$$(mktemp -d) && trap 'rm -rf "$$source"' EXIT && git archive $* | tar -xC "$$source" && \
	cd "$$source" && $(GO) build -trimpath -buildvcs=false -o "$(CURDIR)/$@" ./cmd/clade

bench-compare: ## Benchmarks: Go benchmarks against REF=commit (PKGS= BENCH= COUNT= BENCHTIME=)
	@[ -n "$(REF)" ] || { echo "which commit? make bench-compare REF=HEAD~10"; exit 2; }
	integration/bench/compare.sh "$(REF)" "$(COUNT)" "$(BENCH)" $(PKGS)

ci: ## Everyday: everything that must pass before a merge
	.ci/run

# With CI=true, a missing prerequisite fails a test. A test that is skipped nevertheless lacks a flag in the table.
$(SLOW_PHASES): build
	@set -fo pipefail; grep '^$@ ' .ci/slow-tests | { failed=0; while read -r _ package tests; do \
	  CI=true $(GO) test -v -vet=off -count=1 -timeout 90m ./$$package -run $$tests $(ARGS) </dev/null || failed=1; \
	done; exit $$failed; } | tee bin/$@.log
	@! grep -e '^--- SKIP' bin/$@.log

nightly: ## Slow checks: all of them, with what they need (root; many hours)
	.ci/run nightly

clean: ## Everyday: remove bin
	rm -rf bin

help-all: ## Everyday: list all targets: packaging, containers, slow checks and benchmarks
	@for group in Everyday Packaging Containers Simulation 'Slow checks' Benchmarks; do \
	  echo "$$group"; $(call list-targets,$$group); \
	done
	@echo 'Slow tests, each a target (root; see .ci/slow-tests)'; echo '  $(SLOW_PHASES)' | fmt -w 100
