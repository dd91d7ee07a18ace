# "make help" lists the targets. It prints the comments that begin with two number signs.
# The targets need Go, git, make, and a C compiler for the race detector. The go command fetches
# everything else, in the versions that go.mod, tools/go.mod and tools/dist/go.mod name.

GO     ?= go
# Flags of "go test" for "make test", test-exact, test-outer, test-long, test-gate, test-rest and test-search, such as "-p 4".
TEST   ?=
# The race detector is slow, so "make test-race" checks only the packages in these folders that start goroutines.
FOLDERS = fsm replica worker tasks $(filter-out %/tables,$(wildcard internal/*)) cmd/farm/internal/front/remote cmd/farm/internal/lineedit
STARTS := '^[[:space:]]*go [a-z]|[.]Go[(]|AfterFunc[(]'
RACE   ?= $(filter-out %/gobuild %/suite,$(sort $(patsubst %/,./%,$(dir $(shell grep -rlE $(STARTS) --include='*.go' --exclude-dir=testdata $(FOLDERS))))))
# The same for "make test-race-core": the way of a task through client, node and worker.
CORE   := fsm replica/consensus replica/internal worker/*.go tasks/*.go tasks/internal internal/run/agent internal/leaderstream
# Flags for "make bench", such as --json.
BENCH  ?=
# Flags for "make bench-peers", such as "-only map,fold -old /usr/bin/farm".
PEERS  ?=
# Number of measurements in "make bench-engines" and "make bench-peers".
ROUNDS ?= 5
# Flags for "make chaos" and "make failover", such as "--log-store boltdb".
CHAOS  ?=
# Mutation that "make mutation" applies.
NAME   ?=
# Duration of "make sim", and first seed of "make sim", "make test-search" and "make test-scenarios". 0 means a random seed.
SECONDS ?= 60
SEED    ?= 0
# Flags for "make gotest". With SAMPLE=10 it runs every tenth program.
GOTEST ?=
SAMPLE ?= 1
# Engine for "make gotest": vm, yaegi, or programs, which is the vm with packages that cells cannot import.
ENGINE ?= vm
# Number of programs that may give a wrong result in "make gotest".
WRONG  ?= 40
# Platforms for "make packages": all, host, or a list such as linux/amd64,darwin/arm64.
PLATFORMS  ?= all
# Version and maintainer of the packages. Without VERSION, it comes from Git.
VERSION    ?=
MAINTAINER ?=
# With FULL=1, "make test-packages" also runs the builds that cannot use the build cache.
FULL   ?=
# Toolchain for "make test-next-go". The go command downloads it.
NEXT_GO ?= go1.27.3
# New module path for "make module-path".
MODULE ?=
# For "make test-releases": the cases as a pattern of -run, such as corpus/tables, and further flags, such as -last.
# For "make test-scenarios": the scenarios, such as workers.
CASE   ?=
ORACLE ?=
# Path of golangci-lint for "make lint". Without it, the go command builds the version in tools/go.mod.
LINT   ?= $(shell $(GO) tool -modfile=tools/go.mod -n golangci-lint)
# Modules that "make lint" checks.
LINTED ?= . tools/dist examples/sweep bench/peers
CHECKPTR := -gcflags=./engine/vm/...=-d=checkptr
# The race detector and the next Go compile everything again. Without inlining, that takes a third less time.
# The standard library and the vm keep it, because tests spend their time there.
QUICK  := -gcflags='all=-l -dwarf=false' -gcflags=std=-dwarf=false -gcflags=./engine/vm/...=-dwarf=false
# Packages whose results depend on the Go version.
VERSIONED := ./engine/vm/... ./engine/cell ./engine/internal/... ./engine/yaegi/... ./namespace ./namespace/value/... ./namespace/live ./worker ./tasks \
  ./internal/run/sandbox/confine ./internal/tables/records ./internal/taskopts ./internal/base/text/unicode15 ./internal/base/text/directjson ./internal/base/text/plainjson

# The compiler and the linker need less time if they seldom collect garbage. The build cache ignores this flag.
LAZY   := -toolexec='env GOGC=off GOMEMLIMIT=1500MiB'

.DEFAULT_GOAL := help

.PHONY: help
help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  %-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

.PHONY: build
build: ## build the farm command into bin/farm
	$(GO) build $(LAZY) -o bin/farm ./cmd/farm

.PHONY: packages
packages: ## build packages, archives and images into dist: PLATFORMS=host VERSION=v1.2.3
	rm -rf dist
	$(GO) -C tools/dist run ./packages -platforms "$(PLATFORMS)" -version "$(VERSION)" -maintainer "$(MAINTAINER)"

.PHONY: test-packages
test-packages: ## test the packages of this platform, the unit, the manifests and the Go module: FULL=1
	$(GO) -C tools/dist test -count=1 -vet=off -timeout 30m ./packages ./modulepath $(if $(FULL),-full)

.PHONY: test-renamed
test-renamed: ## build farm under another module path, and open the data of all releases with it
	$(GO) -C tools/dist test -count=1 -vet=off -timeout 1h -run '^TestRenamedModuleOpens' ./modulepath -full

.PHONY: test-jupyter
test-jupyter: ## test the kernel with Jupyter's own clients; needs jupyter with nbconvert and jupyter_kernel_test on PATH
	$(GO) test -count=1 -vet=off -v -run '^TestWithJupyter$$' ./cmd/farm/internal/front/jupyter -jupyter

.PHONY: test-tables
test-tables: ## exchange tables with other programs; needs python3 with pyarrow, pandas, duckdb and openpyxl
	$(GO) test -count=1 -vet=off -v -run '^TestTablesWithPython$$' ./cmd/farm -tables
	$(GO) test -count=1 -vet=off -v -run '^TestRoundTripsWithPython$$' ./cmd/farm/internal/front/jupyter -tables

.PHONY: test-libraries
test-libraries: program-runtime ## keep the types of real libraries in fields, with a new process for each call; downloads their modules
	$(GO) test -count=1 -vet=off -timeout 30m -run '^TestTypesOfLibraries$$' ./chaos/methods -libraries

.PHONY: test-comparison
test-comparison: ## compare commands in a shell and in farm, as root and as another user; needs root, acl, python3, rsync, ssh, xz and zip
	$(GO) test -count=1 -vet=off ./worker/internal/comparison -compare

# The cases wait for their farms much of the time, so four run at once.
.PHONY: test-releases
test-releases: program-runtime ## compare the behaviour of this version with the releases; needs curl, jq and python3: CASE=corpus/tables
	$(GO) test -count=1 -vet=off -timeout 2h -parallel 4 -run '^TestReleases$$/$(CASE)' ./compat/oracle -releases $(ORACLE)

.PHONY: test-slurm
test-slurm: ## test --slurm and the sbatch script on a private Slurm, for about ten minutes; needs root and the programs of ".ci/run slurm"
	$(GO) test -count=1 -vet=off -timeout 30m -v ./packaging/slurm -slurm

.PHONY: test-ssh
test-ssh: ## test and measure --ssh with real servers in private networks; needs root, OpenSSH and iproute2
	$(GO) test -count=1 -vet=off -v -bench . -benchtime 3x ./chaos/sshd -sshd

# The descriptor in api/farm.pb.go contains the module path and its length.
.PHONY: module-path
module-path: ## rename the Go module: MODULE=example.com/team/farm
	$(GO) -C tools/dist run ./modulepath ../.. "$(MODULE)"
	$(GO) generate ./api ./internal/run/program/runtimesrc

.PHONY: deps
deps: # download the modules of go.mod
	$(GO) mod download

# Several tests build the command. Without this target, they would all compile it at the same time.
.PHONY: command
command: deps # put the linked farm command into the build cache
	$(GO) run $(LAZY) -exec true ./cmd/farm

# Programs need the standard library with other flags. Tests would compile it at the same time, and within their time limits.
.PHONY: program-runtime
program-runtime: deps # put the packages that every program imports into the build cache
	CGO_ENABLED=0 $(GO) build $(LAZY) -trimpath ./internal/run/program/host

.PHONY: test
test: command ## run the short tests of the core, and kill real nodes
	$(GO) run ./internal/dev/suite short $(LAZY) $(TEST)

.PHONY: test-exact
test-exact: deps ## run the quick tests of golden files, pages and imports, which start no node
	$(GO) run ./internal/dev/suite exact $(LAZY) $(TEST)

.PHONY: test-outer
test-outer: command ## run the short tests that test and test-exact leave out
	$(GO) run ./internal/dev/suite outer $(LAZY) $(TEST)

.PHONY: test-long
test-long: command program-runtime ## run the tests that start nodes, the go command or a browser, and all generated cases
	$(GO) run ./internal/dev/suite long $(LAZY) -timeout=3h $(TEST)

.PHONY: test-gate
test-gate: command program-runtime ## run the long tests that every change must pass
	$(GO) run ./internal/dev/suite gate $(LAZY) $(TEST)

.PHONY: test-rest
test-rest: command program-runtime ## run the long tests that test-gate leaves out
	$(GO) run ./internal/dev/suite rest $(LAZY) -timeout=3h $(TEST)

.PHONY: test-scenarios
test-scenarios: program-runtime ## inject each fault of each chaos scenario, with a new seed: CASE=workers SEED=N
	$(GO) test -count=1 -vet=off -timeout 1h -parallel 3 -run '^TestAllScenarios$$/$(CASE)' ./chaos -chaos.all -chaos.seed $(SEED)

.PHONY: test-year
test-year: ## live through a year on three nodes with 1 GiB each, and report their memory and disks; needs 15 GB of disk
	$(GO) test -count=1 -vet=off -v -timeout 3h ./chaos/year -year.full

.PHONY: test-limits
test-limits: ## fill a variable and a namespace to their limits; needs 12 GiB of memory and 6 GiB of disk
	$(GO) test -count=1 -vet=off -v -timeout 1h -run '^TestStatedLimits$$' ./chaos/moved -limits

.PHONY: test-cases
test-cases: ## compare the answers of the test cells with the Go compiler, and both engines with random programs
	$(GO) test -count=1 -vet=off -run '^TestWantsAreGos$$' ./namespace/internal/cases -compile
	$(GO) test -count=1 -vet=off -run '^TestSearch' ./engine/fuzzgen -search 30s

.PHONY: test-search
test-search: command program-runtime ## run the generated cases with a new seed; SEED=N repeats a search
	@seed=$(SEED); [ "$$seed" != 0 ] || seed=$$(od -An -N4 -tu4 /dev/urandom | tr -d ' '); \
	  echo "To repeat this search: make test-search SEED=$$seed"; \
	  RAPID_SEED=$$seed $(GO) run ./internal/dev/suite search $(LAZY) $(TEST)

# TestAllNodesMove and TestMovedNodeRemovesNoMember run only without the race detector. When the address of a member changes,
# hashicorp/raft writes its record of the member again, which its function updateLastAppended and a log message read without the lock.
# TestConformanceOfLimits and TestOldKernelWithoutTheSandbox exhaust the memory, where the race detector ends a process by itself.
# TestChildMemory would count the shadow memory of the race detector.
# TestCallsOfTheLastHour counts allocations that only inlining avoids.
# The budgets of large chunks and entries rely on sync.Pool, which drops memory at random under the race detector.
# The others in this list mostly wait, or repeat one path with many values. The targets without the race detector run them.
NO_RACE := TestAllNodesMove|TestCallsOfTheLastHour|TestChildMemory|TestMovedNodeRemovesNoMember|TestBudgetOfLargeChunks|TestBudgetsOfLargeEntries|TestConformanceOfLimits|TestOldestKernel|TestOldKernelWithoutTheSandbox|TestEveryFieldOf(Calls|Reports)|TestFirstStartSurvivesEveryCrash|TestForeignDataMakesNoDifference|TestTroubleInLargeBatches|TestFullFarmRecoversAfterARemoval|TestLargeValue|TestMachineRunsEveryCell
.PHONY: test-race
test-race: ## run the tests of the concurrent packages with the race detector
	$(GO) test -count=1 -race $(QUICK) -short -vet=off -timeout 30m -skip '^($(NO_RACE)$(SLOW))$$' $(RACE)

# The tests of package replica run whole nodes, and need six minutes under the race detector. The gate runs these.
WHOLE_NODES := TestAnyNodeTakesAnyCall|TestCallsOutliveTheLeader|TestConcurrentIncrements|TestDamagedChunksAreFetched|TestFilesOutliveTheLeader|TestLostWorkerReturns|TestNewNodeJoins|TestRestartedNodeCatchesUp|TestTransactions|TestWatchFollowsTheLeader
.PHONY: test-race-core
test-race-core precompile-race: FOLDERS = $(CORE)
test-race-core: SLOW := |TestBombs|TestSignalsToAllProcessesInAnyOrder|TestLogSurvivesEveryCrash
test-race-core: test-race ## the same for the core, without its slowest tests
	$(GO) test -count=1 -race $(QUICK) -short -vet=off -run '^($(WHOLE_NODES))$$' ./replica

# The tests of namespace/live that measure memory or run yaegi on large samples run only with the installed Go.
.PHONY: test-next-go
test-next-go: ## test what depends on the Go version with NEXT_GO, and a farm with nodes of both versions
	GOTOOLCHAIN=$(NEXT_GO) $(GO) test -count=1 $(QUICK) -vet=off -timeout 30m -skip '^(TestMemoryIsFlat|TestZoo.*)$$' $(VERSIONED)
	GOTOOLCHAIN=$(NEXT_GO) $(GO) test -count=1 $(QUICK) -vet=off -run GoVersion ./scheduler
	GOTOOLCHAIN=$(NEXT_GO) $(GO) build $(QUICK) -o bin/farm-$(NEXT_GO) ./cmd/farm
	FARM_TEST_NEXT_GO="$(CURDIR)/bin/farm-$(NEXT_GO)" $(GO) test -count=1 -vet=off -run '^TestMixedGoVersions$$' ./compat

.PHONY: test-portable
test-portable: ## check the types of the code for macOS and Windows, and run commands without the calls of Linux
	GOOS=darwin GOARCH=arm64 $(GO) list -deps -json ./cmd/farm ./tasks/... | $(GO) run ./internal/dev/typecheck
	GOOS=windows GOARCH=amd64 $(GO) list -deps -json ./tasks/... | $(GO) run ./internal/dev/typecheck
	$(GO) test -count=1 -vet=off -tags portable -run '^TestPlain' ./internal/run/sandbox

.PHONY: gotest
gotest: ## run Go's own test programs: SAMPLE=10 for every tenth, ENGINE=yaegi; the list is in bin/gotest.json
	@mkdir -p bin
	$(GO) build -o bin/gotest ./namespace/gotest
	bin/gotest -engine $(ENGINE) -sample $(SAMPLE) -wrong $(WRONG) -out bin/gotest.json $(GOTEST)

.PHONY: test-unsafe
test-unsafe: ## run the tests of the vm with checked pointers, and with freed memory overwritten
	$(GO) test -count=1 -vet=off $(CHECKPTR) ./engine/vm/...
	GOGC=1 GODEBUG=clobberfree=1 $(GO) test -count=1 -vet=off ./engine/vm/...

# .ci/run calls these targets while other tests wait. They only fill the build cache.
.PHONY: precompile-race precompile-next-go precompile-packages
precompile-race:
	$(GO) list $(QUICK) -export -test -race $(RACE) ./replica
precompile-next-go:
	GOTOOLCHAIN=$(NEXT_GO) $(GO) list $(QUICK) -export -test $(VERSIONED)
	GOTOOLCHAIN=$(NEXT_GO) $(GO) list $(QUICK) -export ./cmd/farm
precompile-packages:
	$(GO) -C tools/dist list -export -test ./packages ./modulepath
	$(GO) -C tools/dist list -export tool

.PHONY: lint
lint: ## check farm's own rules, and run golangci-lint with vet and gofmt; the first run builds the linter
	$(GO) run ./internal/dev/lint
	$(GO) vet ./api
	lint="$(LINT)" && for module in $(LINTED); do (cd $$module && "$$lint" run) || exit; done

# The generated type data must be that of Go 1.26, whichever version is installed.
.PHONY: generate
generate: ## update the generated files: protobuf, type data, example texts
	GOTOOLCHAIN=go1.26.8 $(GO) generate ./...

# This target compares the checkout before and after, so it also works with uncommitted changes.
.PHONY: check-generate
check-generate: ## fail when "make generate" changes anything
	@state() { git diff --binary; git ls-files -o --exclude-standard | while IFS= read -r f; do echo "$$f $$(git hash-object "$$f")"; done; }; \
	  before=$$(state | git hash-object --stdin); \
	  $(MAKE) generate || exit; \
	  after=$$(state | git hash-object --stdin); \
	  if [ "$$before" != "$$after" ]; then git status --short; echo "generated files are stale: run make generate and commit"; exit 1; fi

.PHONY: bench
bench: build ## measure farm on this machine: BENCH="--seconds 5 --json"
	bin/farm bench $(BENCH)

.PHONY: bench-peers
bench-peers: build ## compare farm with NATS, Python, ipyparallel, GNU parallel, Ray and Restate, as docs/performance.md says: PEERS="-only map" ROUNDS=3
	$(GO) -C bench/peers run . -farm "$(CURDIR)/bin/farm" -rounds $(ROUNDS) $(PEERS)

.PHONY: bench-engines
bench-engines: ## compare the speed of the engines with compiled Go and CPython: ROUNDS=9
	$(GO) test -run XXX -bench Engines -benchtime $(ROUNDS)x ./engine/bench

.PHONY: bench-all
bench-all: build ## measure the figures of docs/performance.md, in 20 to 40 minutes; needs root, and the tools of bench-peers
	for run in 1 2 3; do bin/farm bench --runs 1 --in-flight 1 --in-flight 256 || exit; done
	for run in 1 2 3; do bin/farm bench --runs 1 --only workers --workers 1000 || exit; done
	$(MAKE) bench-peers ROUNDS=3 PEERS="-in-flight 256 -only contexts,methods,rounds,objects,reads,tasks,map,commands,small,files $(PEERS)"
	$(GO) test ./bench -run XXX -count 3 -bench Shapes/./method -benchtime 7x
	$(GO) test ./bench -run XXX -count 3 -bench Submit -benchtime 9x
	$(GO) test ./bench -run XXX -count 3 -bench 'ContextResume|Customers' -benchtime 1x -v
	$(GO) test ./engine/bench -run XXX -count 3 -bench Engines -benchtime 1x

.PHONY: chaos
chaos: build ## break real nodes for 20 minutes and check the promises: CHAOS="--scenario pauses --minutes 40"
	bin/farm chaos --minutes 20 $(CHAOS)

.PHONY: failover
failover: build ## kill and stop leaders for 8 minutes, and measure the time until writes succeed again
	bin/farm chaos --scenario failover --minutes 8 $(CHAOS)

.PHONY: mutation
mutation: ## break farm on purpose and check that chaos notices: NAME=fence, NAME=all; no NAME lists the mutations
	$(GO) run ./chaos/mutations $(NAME)

.PHONY: sim
sim: ## simulate farms in one process, with tasks, objects and steps, each for SECONDS=60 SEED=1
	@mkdir -p bin
	$(GO) build -o bin/simulate ./chaos/sim/simulate
	bin/simulate -seconds $(SECONDS) -seed $(SEED) -keep bin/sim-failed.txt
	bin/simulate -objects -seconds $(SECONDS) -seed $(SEED) -keep bin/sim-failed.txt
	bin/simulate -steps -seconds $(SECONDS) -seed $(SEED) -keep bin/sim-failed.txt

.PHONY: sim-mutations
sim-mutations: ## break farm on purpose, one fault after the other: the simulation must find each
	$(GO) test -count=1 -vet=off -v -run Mutations -timeout 2h ./chaos/sim -args -mutations

.PHONY: examples
examples: build ## run the examples on a farm of their own, in a temporary folder
	FARM=$(CURDIR)/bin/farm sh examples/run.sh

.PHONY: clean
clean: ## remove bin, dist and cached test results, but not the data in .farm
	rm -rf bin dist
	$(GO) clean -testcache
