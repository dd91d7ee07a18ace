# "make help" lists the targets. It prints the comments that begin with two number signs.
# The targets need Go, git, make, and a C compiler for the race detector. The go command fetches
# everything else, in the versions that go.mod, tools/golangci/go.mod and tools/dist/go.mod name.

GO ?= go
# Further flags of "go test", such as "-v -run Slurm".
TEST ?=
# Flags for "make bench-peers", such as "-only map,fold -old /usr/bin/farm", and its number of measurements.
PEERS  ?=
ROUNDS ?= 5
# Duration of each mode of "make sim", and the seed of "make sim" and "make nightly". 0 means a random one.
SECONDS ?= 60
SEED    ?= 0
# Platforms for "make packages": all, host, or a list such as linux/amd64,darwin/arm64.
PLATFORMS ?= all
# Version and maintainer of the packages. Without VERSION, it comes from Git.
VERSION    ?=
MAINTAINER ?=
# New module path for "make module-path".
MODULE ?=
# Path of golangci-lint. Without it, the go command builds the version in tools/golangci/go.mod.
GOLANGCI_LINT ?= $(shell $(GO) tool -modfile=tools/golangci/go.mod -n golangci-lint)
# Folder of Go's own test programs, for "make nightly". The toolchains that the go command downloads lack it.
GO_TESTS ?= $(shell $(GO) env GOROOT)/test
# Modules that "make lint" checks.
LINTED ?= . tools/dist examples/sweep tools/peers

# All builds get the same flags, also those inside tests, so that they share their compiled packages. The compiler needs a quarter
# less time if it seldom collects garbage, and writes no data for debuggers. Neither changes the machine code. With -trimpath,
# the last release and the programs of tests share packages too. The user's own flags come last, and so overrule these.
ifndef FARM_GOFLAGS
export FARM_GOFLAGS := -trimpath -gcflags=all=-dwarf=false '-toolexec=env GOGC=off GOMEMLIMIT=1500MiB'
export GOFLAGS := $(FARM_GOFLAGS) $(shell $(GO) env GOFLAGS)
endif

# The packages of "make test". Most tests take longer to build than to run, so the list is short.
# Slow packages come first, so that none runs alone at the end.
CORE := scheduler internal/worker replica chaos fsm examples tasks internal/value/codec internal/engine/vm
# The other packages, again with the slow ones first.
SLOW   := cmd/farm chaos/year chaos/compat chaos/mutations chaos/compat/oracle chaos/methods examples/accounts examples/tickets internal/namespace/live internal/worker/internal/program \
  replica/internal/sim replica/internal/consensus
OTHERS  = $(addprefix ./,$(SLOW)) $(filter-out $(shell $(GO) list $(addprefix ./,$(CORE))),$(shell $(GO) list -e ./...))
# These select the tests of CORE that the gate runs. .ci/run leaves out those that "make test" has just passed.
CORE_TESTS    ?=
CORE_PACKAGES ?= $(addprefix ./,$(CORE))

# The race detector is slow, so it checks only the packages in these folders that start goroutines.
# In the gate that is the way of a task through client, node and worker, with a few tests of whole nodes.
RACED   := fsm/*.go $(filter-out %/sim %/leases %/monitor,$(wildcard replica/internal/*)) internal/worker/*.go tasks/*.go tasks/internal internal/agent
NODES   := AnyNodeTakesAnyCall|CallsOutliveTheLeader|ConcurrentIncrements|DamagedChunksAreFetched|FilesOutliveTheLeader|LostWorkerReturns|NewNodeJoins|RestartedNodeCatchesUp|Transactions|WatchFollowsTheLeader
RACED_NIGHTLY := fsm replica tasks $(filter-out %/tables %/engine %/namespace %/value,$(wildcard internal/*)) cmd/farm/internal/remote cmd/farm/internal/cli/lineedit
STARTS  := '^[[:space:]]*go [a-z]|[.]Go[(]|AfterFunc[(]'
RACE     = $(filter-out %/gobuild %/sim,$(sort $(patsubst %/,./%,$(dir $(shell grep -rlE $(STARTS) --include='*.go' --exclude-dir=testdata $(RACED))))))

# The race detector compiles everything again. Without inlining, that takes a third less time.
# The standard library and the vm keep it, because tests spend their time there.
QUICK := -gcflags='all=-l -dwarf=false' -gcflags=std=-dwarf=false -gcflags=./internal/engine/vm/...=-dwarf=false
# The farms of tests announce their tokens in FARM_CONFIG_DIR, and must not find the logins of the user.
# The go command must not reuse results, because it does not know the source of the programs that tests start.
GOTEST = export FARM_CONFIG_DIR=$$(mktemp -d) && trap 'rm -rf "$$FARM_CONFIG_DIR"' EXIT && \
  $(GO) test -count=1 -vet=off -timeout=1h $(TEST)
PROCESSORS = $(shell getconf _NPROCESSORS_ONLN)

.DEFAULT_GOAL := help
.PHONY: help demo build install generate packages module-path clean test check nightly lint sim bench-peers bench-all
.PHONY: command programs check-generate check-code test-all test-core test-others test-nightly test-portable test-race test-engines test-packages

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  %-12s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

demo: ## build farm, and count words on a local farm of three nodes
	$(GO) run ./cmd/farm map --call Count --fold total:Merge --in examples/wordcount/texts.jsonl examples/wordcount/wordcount.go

build: ## build the farm command into bin/farm
	$(GO) build -o bin/farm ./cmd/farm

install: ## install the farm command, as "go install" does
	$(GO) install ./cmd/farm

# The generated type data must be that of this release of Go, whichever version is installed.
generate: ## update the generated files: protobuf, type data, example texts
	GOTOOLCHAIN=go1.27.5 $(GO) generate $(GENERATE) ./...

packages: ## build packages, archives and images into dist: PLATFORMS=host VERSION=v1.2.3
	rm -rf dist
	$(GO) -C tools/dist run ./packages -platforms "$(PLATFORMS)" -version "$(VERSION)" -maintainer "$(MAINTAINER)"

# The descriptor in internal/api/farm.pb.go contains the module path and its length.
module-path: ## rename the Go module: MODULE=example.com/team/farm
	$(GO) -C tools/dist run ./modulepath ../.. "$(MODULE)"
	$(GO) generate ./internal/api ./internal/program/runtimesrc

clean: ## remove bin, dist and cached test results, but not the data in .farm
	rm -rf bin dist
	$(GO) clean -testcache

# One more package than processors fills the time in which a test waits.
test: command ## run the short tests of the core, and kill real nodes
	@$(GOTEST) -short -p $$(($(PROCESSORS) + 1)) $(addprefix ./,$(CORE))

check: ## run the gate: lint, generated files, all tests but the nightly ones, and the race detector
	$(MAKE) -k check-generate check-code

nightly: ## run the large tests too, with a new seed; SEED=N repeats it
	@seed=$(SEED); [ "$$seed" != 0 ] || seed=$$(($$(od -An -N3 -tu4 /dev/urandom) + 2)); \
	  echo "To repeat this run: make nightly SEED=$$seed"; \
	  RAPID_SEED=$$seed $(MAKE) -k test-nightly test-portable test-race test-engines test-packages RACED='$(RACED_NIGHTLY)'

lint: ## check farm's own rules and the types for macOS and Windows, and run golangci-lint with vet and gofmt
	$(GO) run ./tools/lint
	$(GO) vet ./internal/api
	GOOS=darwin GOARCH=arm64 $(GO) list -deps -json ./cmd/farm ./tasks/... | $(GO) run ./tools/typecheck
	GOOS=windows GOARCH=amd64 $(GO) list -deps -json ./tasks/... | $(GO) run ./tools/typecheck
	lint="$(GOLANGCI_LINT)" && for module in $(LINTED); do (cd $$module && GOGC=400 GOMEMLIMIT=6GiB "$$lint" run) || exit; done

sim: ## simulate farms in one process, with tasks, objects, steps and pipelines, each for SECONDS=60 SEED=1
	@mkdir -p bin
	$(GO) build -o bin/simulate ./replica/internal/sim/simulate
	bin/simulate -seconds $(SECONDS) -seed $(SEED) -keep bin/sim-failed.txt
	bin/simulate -objects -seconds $(SECONDS) -seed $(SEED) -keep bin/sim-failed.txt
	bin/simulate -steps -seconds $(SECONDS) -seed $(SEED) -keep bin/sim-failed.txt
	bin/simulate -pipelines -seconds $(SECONDS) -seed $(SEED) -keep bin/sim-failed.txt

bench-peers: build ## compare farm with NATS, Python, ipyparallel, GNU parallel, Ray and Restate: PEERS="-only map" ROUNDS=3
	$(GO) -C tools/peers run . -farm "$(CURDIR)/bin/farm" -rounds $(ROUNDS) $(PEERS)

bench-all: build ## measure the figures of docs/performance.md, in 20 to 40 minutes; needs root, and the tools of bench-peers
	for run in 1 2 3; do bin/farm bench --runs 1 --in-flight 1 --in-flight 256 || exit; done
	for run in 1 2 3; do bin/farm bench --runs 1 --only workers --workers 1000 || exit; done
	$(MAKE) bench-peers ROUNDS=3 PEERS="-in-flight 256 -loop-seconds 2 -only contexts,methods,rounds,objects,reads,tasks,map,commands,small,files $(PEERS)"
	$(GO) test ./cmd/farm/internal/bench -run XXX -count 3 -bench Shapes/./method -benchtime 7x
	$(GO) test ./cmd/farm/internal/bench -run XXX -count 3 -bench Writes -benchtime 7x
	$(GO) test ./cmd/farm/internal/bench -run XXX -count 3 -bench Submit -benchtime 9x
	$(GO) test ./cmd/farm/internal/bench -run XXX -count 3 -bench 'ContextResume|Customers' -benchtime 1x -v
	$(GO) test ./internal/engine/bench -run XXX -count 3 -bench Engines -benchtime 1x

# The remaining targets are the parts of test, check and nightly.

# Several tests build the command. Without this target, they would all compile it at the same time.
command:
	$(GO) mod download
	$(GO) run -exec true ./cmd/farm

# This target compares the checkout before and after, so it also works with uncommitted changes.
# It skips the files that a test writes, because that test compares them in the gate.
check-generate:
	@state() { git diff --binary; git ls-files -o --exclude-standard | while IFS= read -r f; do echo "$$f $$(git hash-object "$$f")"; done; }; \
	  before=$$(state | git hash-object --stdin); \
	  $(MAKE) generate GENERATE='-skip "go test"' || exit; \
	  after=$$(state | git hash-object --stdin); \
	  if [ "$$before" != "$$after" ]; then git status --short; echo "generated files are stale: run make generate and commit"; exit 1; fi

# Tests often wait, so the linters run beside them, in the processor time that they leave.
check-code:
	trap 'kill 0' INT; nice -n 19 $(MAKE) lint & lint=$$!; \
	  $(MAKE) -k test-all test-race; tests=$$?; wait $$lint && exit $$tests

# Programs need the standard library without cgo, which tests would compile within their time limits.
programs:
	CGO_ENABLED=0 $(GO) build ./internal/program/host

# Two packages at a time run two farms for each processor. With more, starved nodes lose their leader.
ALL := -p 2
test-all: test-core test-others test-portable

test-core: command programs
	@$(GOTEST) $(ALL) $(if $(value CORE_TESTS),-run '$(value CORE_TESTS)') $(CORE_PACKAGES)

test-others: command programs
	@$(GOTEST) $(ALL) $(OTHERS)

# One go command runs all packages, so that no processor waits for the scenarios of chaos to end.
test-nightly: command programs
	@$(GOTEST) $(ALL) -tags slow -timeout 2h ./chaos $(addprefix ./,$(SLOW) $(CORE)) ./...

test-portable:
	$(GOTEST) -tags portable -run '^TestPlain' ./internal/sandbox

# By default, each process under the race detector sleeps for a second before it exits.
test-race: export GORACE = atexit_sleep_ms=0
test-race:
	$(GOTEST) -race $(QUICK) $(RACE)
	$(GOTEST) -race $(QUICK) -run '^Test($(NODES))$$' ./replica

# Go's own test programs run as cells, and the vm runs with checked pointers and with freed memory overwritten.
# The one wrong result of yaegi is recover2.go, which expects the exact text of a panic.
test-engines:
	$(GO) build -o bin/gotest ./internal/namespace/gotest
	bin/gotest -root "$(GO_TESTS)" -engine vm -sample 10 -wrong 0 -out bin/gotest-vm.json
	bin/gotest -root "$(GO_TESTS)" -engine yaegi -sample 10 -wrong 1 -out bin/gotest-yaegi.json
	bin/gotest -root "$(GO_TESTS)" -engine programs -sample 10 -wrong 0 -out bin/gotest-programs.json
	$(GOTEST) -tags slow -gcflags=./internal/engine/vm/...=-d=checkptr ./internal/engine/vm/...
	export GOGC=1 GODEBUG=clobberfree=1 && $(GOTEST) -tags slow ./internal/engine/vm/...

# The packages of this platform, the unit, the manifests, and farm under another module path.
test-packages:
	$(GO) -C tools/dist test -count=1 -vet=off -timeout 2h $(TEST) ./packages ./modulepath -full
