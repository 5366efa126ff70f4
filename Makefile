# To get started, use `make run` and `make test`. `make help` lists all targets.

GO       ?= go
GOLANGCI ?= $(GO) run github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.16.0

# Only the race detector needs a C compiler. Turning cgo off everywhere else also lets all
# other targets share their entries in the build cache.
export CGO_ENABLED = 0

# By default, a program with the race detector sleeps for a second when it exits.
RACE = CGO_ENABLED=1 GORACE="atexit_sleep_ms=0 $$GORACE"

# The version that a build reports, and the flags that make the build reproducible.
VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo dev)
RELEASE  = -trimpath -buildvcs=false -ldflags='-s -w -X main.version=$(VERSION)'
BIN     ?= bin
DIST    ?= dist

# The systems that make release builds for.
TARGETS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64

# Where make install puts its files. Some shells leave the ~ in PREFIX=~/.local unexpanded.
PREFIX  ?= /usr/local
INSTALL ?= install
INSTALLED = $(DESTDIR)$(patsubst ~/%,$(HOME)/%,$(PREFIX))

# The commits of the releases, from whose programs make upgrades starts.
RELEASED ?= 9fb4cdf 68b3f63 79253ef9 af41173e

# The commits that make bench-guard compares with. They stay fixed, so that small losses add up.
GUARD ?= a05677c
GUARD_AGED ?= 730e7191

# make lint-style checks the lines that have changed since this commit.
STYLE_SINCE = d1c1ba3b

# The Go modules that contain code.
MODULES = . bench test/linters

# Suites that start the broker use one of these two builds (see test/harness).
PLAIN_BROKER = QUEEND_BINARY="$(CURDIR)/bin/test/queend"
RACE_BROKER  = QUEEND_BINARY="$(CURDIR)/bin/test/queend-race" $(RACE)

# Profile-guided optimization compiles every package again, which takes minutes.
QUICK_BUILD = $(GO) build -buildvcs=false -pgo=off

# Code that is compiled only to check it needs no optimization, which takes half of the time.
CHECK_ONLY = -trimpath -gcflags='all=-N -l -dwarf=false'

# The program of cross-vet looks for the go command on PATH.
VET = PATH="$$($(GO) env GOROOT)/bin:$$PATH" bin/test/vet

# make lint runs vet.
GOTEST = $(GO) test -vet=off -count=1 -timeout 20m -run '$(RUN)'

# The packages with unit tests: all except the suites, which the targets below name.
# They start in this order, so the slowest come first.
PACKAGES = $$($(GO) list ./internal/cluster ./internal/broker ./api ./internal/cli ./examples ./test/operator ./log ./... | grep -Ev '^queend/(docs|fuzz|packaging|test/(clients|cluster|conformance|hostile|linear|s3|upgrade))$$')

# The race detector makes tests several times slower. It leaves out segment and the commands, which do
# one thing at a time, and test/operator, whose changes internal/cluster makes too. A single test opts
# out with harness.SkipUnderRace. The targets name internal/cluster themselves.
RACE_PACKAGES = $$(printf '%s\n' $(PACKAGES) | grep -Evx 'queend/(segment|internal/cli|test/operator|internal/cluster.*)')
RACE_TEST     = $(RACE_BROKER) $(GOTEST) -race

# The slow packages mostly wait, for timeouts or for the disk, so make test runs one more than there are cores.
CORES   = $$(getconf _NPROCESSORS_ONLN)
AT_ONCE = $$(($(CORES) + 1))

# A pattern of package tests that make test and make test-full leave out.
SKIP =

# With -short, the longest tests run fewer seeds or cases, or skip.
SHORT = -short

# The suites that make test and make test-full run in place of the usual tests. make help lists them.
SUITE =

# A pattern of the tests to run, for the suites that select none themselves.
RUN =

# A directory in memory, which speeds up the model tests and the package tests with the race detector.
# There the tests of cached reads skip, and before Linux 6.6 those of the direct writer; make test-full runs them.
# The other tests need a real disk, for direct I/O, the page cache and the share of it that is used.
MEMORY_DIR ?=
IN_MEMORY   = $(if $(MEMORY_DIR),TMPDIR="$(MEMORY_DIR)")

# The tests of test/hostile whose load grows to full size with QUEEND_FAULTS=1.
FAULTS = ^Test(EmptyPops|OneUnread|IdleQueues|ManyBusy|IdlePartitions|RetentionOfAHot|ABrokerThatStarts|AConsumerAmong|TenTimes)

# Durations and random seeds of the long runs. An empty seed is taken from the clock.
FUZZTIME    ?= 10m
LINEAR_TIME ?= 10m
LINEAR_SEED ?=
STRESS_TIME ?= 10m
STRESS_SEED ?=
CRASH_TIME  ?= $(if $(SHORT),15s,5m)
CRASH_SEED  ?=

# How many random sequences the suite model runs for each model, if not the usual number.
SEQUENCES ?= $(QUEEND_SEQUENCES)

# How many seeds the simulation of a cluster runs, or the one that it replays with a trace.
SIM_SEEDS ?= 10000
SIM_SEED  ?=
SIM_TIMEOUT ?= 0

# The fault campaign: how many histories, how many at once, the first seed, and where failures are kept.
# The histories check progress against real timeouts. Six clusters at once can starve each other on two slow cores.
HISTORIES ?= $(if $(SHORT),6,300)
PARALLEL  ?= $(if $(SHORT),3,6)
WORKFLOWS ?= $(if $(SHORT),,10000)
KILLS     ?= $(if $(SHORT),,100)
SEED      ?=
OUT       ?= cluster-faults
CAMPAIGN   = QUEEND_CLUSTER_FAULTS=1 PARALLEL=$(PARALLEL) SEED=$(SEED) OUT="$(abspath $(OUT))"

# No target with a plain name is a file.
.PHONY: $(shell sed -n 's/^\([a-z0-9-]*\):.*/\1/p' Makefile)

# The Python client's dependencies and the tools that check it, as clients/python/environment.txt lists them.
PYTHON_ENV = bin/python-env
PYTHON     = "$(CURDIR)/$(PYTHON_ENV)/bin/python"
TYPESCRIPT = clients/typescript

# The S3 server of test/s3.
SEAWEEDFS = 4.18
WEED      = bin/seaweedfs-$(SEAWEEDFS)

# The validator of the suite kubernetes. It contains the schemas of Kubernetes 1.23 to 1.30.
KUBECTL_VALIDATE = v0.0.4
VALIDATOR        = bin/kubectl-validate-$(KUBECTL_VALIDATE)

# The benchmarks to run, separated by commas, and a commit whose program they measure too.
ROWS   ?=
BEFORE ?=

# Arguments for Playwright, such as the name of a test file.
CONSOLE_TESTS ?=

# Many tests and all benchmarks measure time, so make -j must not run two targets at once.
.NOTPARALLEL:

##@ Every day

help: ## list the targets and the suites
	@awk -F ':.*## ' '/^##@/ { print "\n" substr($$0, 5) } \
	  /^[a-z0-9-]+:.*## / { sub(/^suite-/, "SUITE="); printf "  %-24s%s\n", $$1, $$2 }' Makefile

run: quick-build ## build the broker and start it with its data in ./queen-data
	./bin/queend

run-cluster: quick-build ## start a cluster of three members on this machine, with their data in ./queen-cluster
	./packaging/run-cluster ./bin/queend ./queen-cluster

# This build shares its compiled packages with make test.
quick-build:
	@echo "Building queend. The first build takes a few minutes, and later ones take seconds."
	$(QUICK_BUILD) -ldflags='-X main.version=$(VERSION)' -o bin/queend ./cmd/queend

build: ## build bin/queend
	$(GO) build $(RELEASE) -o $(BIN)/queend ./cmd/queend

test-full: SHORT =
test: ## run the package tests, the conformance suite and the examples in the docs, or SUITE; the longest in short forms
test-full: ## like test, with every test at full size
test test-full: $(addprefix suite-,$(or $(SUITE),usual))

suite-usual: test-broker
	$(PLAIN_BROKER) $(GOTEST) $(SHORT) -p $(AT_ONCE) -skip '$(SKIP)' $(PACKAGES)
	$(PLAIN_BROKER) $(GOTEST) $(SHORT) ./test/conformance ./docs
	@test -d $(TYPESCRIPT)/dist -a -d $(PYTHON_ENV) || \
	  echo "Skipped: the examples that use the clients for TypeScript and Python. make clients builds those."
	@echo "Skipped: the tests of these two clients, which make test SUITE=clients runs."

# golangci-lint applies new-from-rev to all linters of a run, so it runs twice.
lint: lint-style lint-console lint-clients ## run lint-style, lint-console, lint-clients and golangci-lint (errcheck only on new lines)
	set -e; for module in $(MODULES); do ( cd $$module; \
	  $(GOLANGCI) run --new-from-rev= --disable errcheck,nolintlint ./...; \
	  $(GOLANGCI) run --enable-only errcheck,nolintlint ./... ); done

golden: ## rewrite the golden files, api/openapi.json and the tables of settings and options; review the diff
	$(GO) test ./internal/state -run 'NeverChange' -update
	$(GO) test ./internal/backup/fsck ./internal/broker -run 'NeverChange' -update
	$(GO) test ./internal/cli -run Golden -update
	$(GO) test ./api -run OpenAPIDocumentMatches -update
	$(GO) test ./docs -run 'Test(Configuration|Options)Lists' -update

clean: ## remove build output and benchmark results
	rm -rf bin bench-report dist

##@ Installing and releasing

install: build ## install the program, its manual page and its completions under PREFIX (/usr/local)
	$(BIN)/queend man > $(BIN)/queend.1
	$(BIN)/queend completion bash > $(BIN)/queend.bash
	$(BIN)/queend completion zsh > $(BIN)/_queend
	$(INSTALL) -d "$(INSTALLED)"/bin "$(INSTALLED)"/share/man/man1 \
	  "$(INSTALLED)"/share/bash-completion/completions "$(INSTALLED)"/share/zsh/site-functions
	$(INSTALL) -m 755 $(BIN)/queend "$(INSTALLED)"/bin/queend
	$(INSTALL) -m 644 $(BIN)/queend.1 "$(INSTALLED)"/share/man/man1/queend.1
	$(INSTALL) -m 644 $(BIN)/queend.bash "$(INSTALLED)"/share/bash-completion/completions/queend
	$(INSTALL) -m 644 $(BIN)/_queend "$(INSTALLED)"/share/zsh/site-functions/_queend

uninstall: ## remove the files of make install
	rm -f "$(INSTALLED)"/bin/queend "$(INSTALLED)"/share/man/man1/queend.1 \
	  "$(INSTALLED)"/share/bash-completion/completions/queend "$(INSTALLED)"/share/zsh/site-functions/_queend

clients: $(TYPESCRIPT)/dist $(PYTHON_ENV) ## build the TypeScript client, and install what the Python client needs (needs Node.js and micromamba)

$(TYPESCRIPT)/dist: $(TYPESCRIPT)/node_modules $(wildcard $(TYPESCRIPT)/src/* $(TYPESCRIPT)/*.json)
	cd $(TYPESCRIPT) && npm run --silent build || { rm -rf dist; exit 1; }

bin/bench-python: bench/python/environment.txt
$(PYTHON_ENV) bin/bench-python: clients/python/environment.txt
	rm -rf $@
	micromamba create -q -y -p "$(CURDIR)/$@" -c conda-forge $$(cat $^) || { rm -rf $@; exit 1; }
	touch $@

client-packages: clients ## build the npm tarball and the wheel of the clients in bin/packages
	./packaging/client-packages bin/packages

release: clients ## build archives, .deb and .rpm packages, SBOMs, the clients' packages and checksums for TARGETS in dist
	GO="$(GO)" ./packaging/release "$(DIST)" "$(VERSION)" "$(RELEASE)" $(TARGETS)

##@ Single checks

lint-style: ## check new lines for their length, statements hidden in an if, and && mixed with ||
	$(GO) build -C test/linters -o "$(CURDIR)/bin/test/style" ./style
	bin/test/style $(STYLE_SINCE)

lint-console: api/console/node_modules ## check the console with tsc, against the types of openapi.json, and with ESLint (needs Node.js)
	cd api/console && npm run --silent lint

lint-clients: clients examples/node_modules bench/node/node_modules ## check the TypeScript and Python clients, the examples and the benchmark drivers with tsc, ESLint, Ruff and mypy
	cd $(TYPESCRIPT) && npm run --silent lint
	cd examples && npm run --silent lint
	cd bench/node && ../../examples/node_modules/.bin/tsc
	cd bench/node && ../../examples/node_modules/.bin/eslint --max-warnings 0 -c ../../examples/eslint.config.js
	set -e; for dir in clients/python bench/python; do ( cd $$dir; \
	  $(PYTHON) -m ruff check --no-cache; $(PYTHON) -m mypy --cache-dir /dev/null ); done

api/console/node_modules examples/node_modules bench/node/node_modules bench/node/engines/node_modules $(TYPESCRIPT)/node_modules: %/node_modules: %/package-lock.json
	cd $* && npm ci --ignore-scripts
	touch $@

cross: cross-vet ## build and vet for macOS, FreeBSD and Windows
	GOOS=darwin  GOARCH=arm64 $(QUICK_BUILD) $(CHECK_ONLY) -o /dev/null ./cmd/queend
	GOOS=freebsd GOARCH=amd64 $(QUICK_BUILD) $(CHECK_ONLY) -o /dev/null ./cmd/queend
	GOOS=windows GOARCH=amd64 $(QUICK_BUILD) $(CHECK_ONLY) -o /dev/null ./cmd/queend

# vet includes the tests, and those of the broker need Unix. For Windows it therefore checks
# only the packages whose code runs there.
cross-vet: ## like cross, but only check the types and run vet, without compiling
	$(GO) build -C test/linters -o "$(CURDIR)/bin/test/vet" ./vet
	GOOS=darwin  GOARCH=arm64 $(VET) ./...
	GOOS=freebsd GOARCH=amd64 $(VET) ./...
	GOOS=windows GOARCH=amd64 $(VET) ./cmd/... ./internal/backup ./client ./internal/cli/... ./internal/transfer ./internal/platform

##@ More tests

test-all: SHORT =
test-all: ## run test-full, and at full size the suites race, clients, console, s3, model, packaging, hostile and tools
test-all: deps clients $(addprefix suite-,usual race clients console s3 model packaging hostile tools)

# The tests of the benchmark program, in the suite tools, run the other rows.
test-long: ROWS = push-1,consume,stored,keys-write,keys-held,timers-held,retained,jobs-node
test-long: SHORT =
test-long: PARALLEL = 3
test-long: FUZZTIME = 1m
test-long: SEQUENCES = 5000
test-long: ## run what .ci/run shortens or leaves out, for several hours (needs root); a release needs both
test-long: deps $(addprefix suite-,race portable offload console packaging tools bench \
  cluster-faults cluster-sim cluster-mutants crash model) fuzz

# By default, a worker spends up to a minute on shrinking each input that reaches new code.
fuzz: ## run every fuzz target for FUZZTIME (a duration, or a number of runs such as 1000x)
	@set -e; for file in $$(grep -rl --include='*_test.go' '^func Fuzz' . | sort); do \
	  for target in $$(sed -n 's/^func \(Fuzz[A-Za-z0-9_]*\)(.*/\1/p' $$file); do \
	    echo "== $$file $$target"; \
	    output=$$($(GO) test -C $$(dirname $$file) -run '^$$' -fuzz "^$$target$$" -fuzztime $(FUZZTIME) \
	      -fuzzminimizetime 20x -parallel 2 2>&1) || { echo "$$output"; exit 1; }; \
	    echo "$$output" | grep '^fuzz: elapsed' | tail -1; \
	  done; done

upgrades: test-broker released-programs ## upgrade directories, buckets and clusters of the programs in RELEASED under load
	QUEEND_RELEASED="$(CURDIR)/bin/released" $(PLAIN_BROKER) $(GOTEST) ./test/upgrade

released-programs: $(RELEASED:%=bin/released/queend-%)

bin/released/queend-%:
	set -e; source=$$(mktemp -d); trap 'rm -rf "$$source"' EXIT; \
	  git archive -o "$$source/tree.tar" $*; tar -xf "$$source/tree.tar" -C "$$source"; \
	  cd "$$source"; $(QUICK_BUILD) -trimpath -o "$(CURDIR)/$@" ./cmd/queend

# Without version control information these report the version "dev", which the docs show.
test-broker:
	$(QUICK_BUILD) -o bin/test/queend ./cmd/queend

test-broker-race:
	$(RACE) $(QUICK_BUILD) -race -o bin/test/queend-race ./cmd/queend

##@ Benchmarks

bench-tool: ## build bin/bench, the benchmark program
	$(GO) build -C bench -o ../bin/bench .

# Builds bin/queend-before from the commit $(1).
define build-before
	set -e; source=$$(mktemp -d); trap 'rm -rf "$$source"' EXIT; \
	  git archive -o "$$source/tree.tar" $(1); tar -xf "$$source/tree.tar" -C "$$source"; \
	  $(GO) build -C "$$source" $(RELEASE) -o "$(CURDIR)/bin/queend-before" ./cmd/queend
endef

bench: deps-bench deps-bench-engines build bench-tool ## run the benchmarks that need one node and little disk, or ROWS; results go to bench-report
	$(if $(BEFORE),$(call build-before,$(BEFORE)))
	./bin/bench run -rows "$(ROWS)" $(if $(BEFORE),-before bin/queend-before) -out "bench-report/$(ROWS)"

bench-guard: build bench-tool ## fail if pushes, pops, key writes or an aged load take 3 % more CPU time than at a fixed commit
	$(call build-before,$(GUARD))
	./bin/bench guard -before bin/queend-before -rows push-1,push-100,consume,keys-write
	$(call build-before,$(GUARD_AGED))
	./bin/bench guard -before bin/queend-before -rows aged

bench-page: bench-tool ## generate docs/results/benchmark-results.md, its plots and the README's table from the output kept in docs/results/benchmarks
	rm -f docs/results/benchmarks/*.svg
	./bin/bench report -in docs/results/benchmarks/results.jsonl,docs/results/benchmarks/soak.jsonl \
	  -tables push-1,push-100,consume,both-20k,sustained,soak,dedup-spread,jobs-node,calls-node,calls-python,calls-go,steps,steps-children,restore,request-reply,cluster-push-1,cluster-push-100,cluster-consume,cluster-failover \
	  -page docs/results/benchmark-results.md -plots docs/results/benchmarks -readme README.md

pgo: build bench-tool ## renew cmd/queend/default.pgo, the CPU profile that guides the compiler
	./bin/bench run -rows push-1,push-100,consume,keys-write,sqs-fifo,aged -systems queend,queend-sqs \
	  -rounds 3 -profile cpu -out bench-report/pgo
	./bin/bench run -rows sustained -systems queend -rounds 1 -seconds 5 -profile cpu -out bench-report/pgo
	$(GO) tool pprof -proto -output cmd/queend/default.pgo bin/queend \
	  $(patsubst %,bench-report/pgo/%-cpu.pprof,\
	    push-1-queend push-100-queend consume-queend keys-write-queend-keys sqs-fifo-queend-sqs aged-queend \
	    sustained-overload)

##@ Suites, for make test or, at full size, make test-full

suite-conformance: test-broker ## the black-box suite, with the result of each rule
	$(PLAIN_BROKER) $(GOTEST) -v ./test/conformance

suite-cluster: test-broker ## the black-box suite through a follower; at full size also through the leader's event loop
	QUEEND_CLUSTER=$(if $(SHORT),follower,1) $(PLAIN_BROKER) $(GOTEST) $(if $(SHORT),,-v) ./test/conformance

# Each push waits for its upload, so fewer tests run at once.
suite-offload: ## the rules about reading messages, with every message offloaded and partitions packed; at full size also all others
	QUEEND_PACK=1 QUEEND_OFFLOAD=1 $(GOTEST) $(SHORT) -parallel 8 -run '^Test(R[1-9]|R2[0-9]|R3[01]|R4[0-4]|R7[0-3]|R11[0-4]|A3|S[5-7]|S11|SQ3[0-9])_' ./test/conformance
	$(if $(SHORT),,QUEEND_OFFLOAD=1 $(GOTEST) -parallel 8 ./test/conformance)

suite-packed: ## the black-box suite and the model test, with every eligible partition packed at once
	QUEEND_PACK=1 $(GOTEST) -parallel 8 ./test/conformance
	QUEEND_PACK=1 $(IN_MEMORY) $(GOTEST) ./fuzz

# The second run of conformance, which is meant for the event loop, here tests connections that stay open.
suite-portable: ## the packages closest to the system with the code for macOS and FreeBSD; at full size also conformance
	$(GOTEST) -tags portable ./internal/platform ./internal/disk/datadir ./api/internal/transport
	$(if $(SHORT),,$(QUICK_BUILD) -tags portable -o bin/test/queend-portable ./cmd/queend)
	$(if $(SHORT),,QUEEND_BINARY="$(CURDIR)/bin/test/queend-portable" $(GOTEST) ./test/conformance)

# Conformance and linear use real timeouts, which expire if the CPU is saturated, so they run one at a time and
# conformance runs fewer tests at once. It runs only through the event loop, because the tests of api
# cover the same routes on goroutines. The members of a cluster run concurrently whatever their tests do.
suite-race: test-broker-race ## the race detector: conformance, linear, the cluster and the test files that start goroutines; at full size all packages
	$(RACE_TEST) -parallel 8 ./test/conformance -loop
	$(RACE_TEST) ./test/linear
	$(IN_MEMORY) $(RACE_TEST) -parallel $(CORES) $(SHORT) ./internal/cluster/...
	tests=$$($(if $(SHORT),test/concurrent-tests,echo) $(RACE_PACKAGES)) && \
	  $(IN_MEMORY) $(RACE_TEST) -parallel $(CORES) $(SHORT) $$tests

suite-model: ## random operations against a model of the rules
	QUEEND_SEQUENCES=$(SEQUENCES) $(IN_MEMORY) $(GOTEST) $(if $(SEQUENCES),-timeout 0) ./fuzz

# The suite asserts limits on the broker's memory, CPU time and latency, so it runs alone and
# without the race detector.
suite-hostile: test-broker ## malformed requests, vanishing clients and overload
	$(PLAIN_BROKER) $(GOTEST) ./test/hostile

suite-clients: clients test-broker ## the TypeScript and Python clients, their packages, and all three clients under faults
	cd $(TYPESCRIPT) && $(PLAIN_BROKER) npm test --silent
	cd clients/python && $(PLAIN_BROKER) $(PYTHON) -B -m pytest -q -p no:cacheprovider
	$(PLAIN_BROKER) $(GOTEST) ./test/clients

suite-console: deps-console api/console/node_modules test-broker ## the console in Chromium, against real brokers (needs Node.js)
	cd api/console && $(PLAIN_BROKER) npm test --silent -- $(CONSOLE_TESTS)

suite-s3: $(WEED) test-broker ## a bucket on SeaweedFS, an S3 server (needs micromamba, or weed on PATH)
	PATH="$(CURDIR)/$(WEED)/bin:$$PATH" $(PLAIN_BROKER) $(GOTEST) ./test/s3

$(WEED):
	@if command -v micromamba >/dev/null; then \
	  micromamba create -q -y -p "$(CURDIR)/$@" -c conda-forge seaweedfs=$(SEAWEEDFS) || { rm -rf $@; exit 1; }; \
	else command -v weed >/dev/null || echo "micromamba and weed are missing: the tests against SeaweedFS are skipped"; fi

suite-packaging: ## the program of make build and make install; at full size all that a release contains
	$(GOTEST) $(SHORT) ./packaging

suite-deb: ## lintian, and installing, upgrading and purging the .deb in a new Debian root (needs root, lintian and mmdebstrap)
	$(GOTEST) -v -run '^TestDebian' ./packaging -debian -targets linux/$$($(GO) env GOARCH)

suite-kubernetes: $(VALIDATOR) ## packaging/kubernetes.yaml with kubectl-validate, without a cluster
	$(GOTEST) -v -run '^TestKubernetes' ./packaging -validator "$(CURDIR)/$(VALIDATOR)/kubectl-validate"

$(VALIDATOR):
	GOBIN="$(CURDIR)/$@" $(GO) install $(CHECK_ONLY) sigs.k8s.io/kubectl-validate@$(KUBECTL_VALIDATE)

suite-tools: test-broker ## the project's own linters and the benchmark program; at full size with small runs of the benchmarks
	cd test/linters && $(GOTEST) ./...
	cd bench && $(PLAIN_BROKER) $(GOTEST) $(SHORT) -p 1 ./...

suite-bench: deps-bench build bench-tool ## the benchmarks, or ROWS, with small loads, only to check that they work
	./bin/bench run -quick -rows "$(ROWS)" -out bench-report

suite-crash: test-broker ## power cuts after a sample of the disk operations, then under load for CRASH_TIME; at full size after all (needs root and /dev/fuse)
	QUEEND_CRASH=1 CRASH_TIME=$(CRASH_TIME) CRASH_SEED=$(CRASH_SEED) $(PLAIN_BROKER) $(GOTEST) $(or $(SHORT),-timeout 0) -v ./test/crash

suite-cluster-faults: deps-cluster test-broker ## HISTORIES histories of clusters under faults, KILLS kills, WORKFLOWS workflows under kills, and power cuts while a node is converted (needs root)
	$(CAMPAIGN) HISTORIES=$(HISTORIES) KILLS=$(KILLS) WORKFLOWS=$(WORKFLOWS) $(PLAIN_BROKER) \
	  $(GOTEST) $(or $(SHORT),-timeout 0) -skip '^TestEveryPlanted' -v ./test/cluster

##@ Long suites, which have no short form

suite-faults: deps test-broker ## the load tests of known faults: 10 million messages, 100,000 partitions (30 minutes)
	QUEEND_FAULTS=1 $(PLAIN_BROKER) $(GOTEST) -timeout 2h -parallel 1 -v -run '$(FAULTS)' ./test/hostile

suite-bounds: test-broker ## the memory and the delay that each route causes on a large state (docs/results/route-costs.md)
	$(PLAIN_BROKER) $(GO) test -run '^$$' -bench '^BenchmarkBounds$$' -benchtime 1x -timeout 1h ./test/hostile

suite-linear: test-broker ## histories of concurrent clients, which must be linearizable, for LINEAR_TIME
	LINEAR_TIME=$(LINEAR_TIME) LINEAR_SEED=$(LINEAR_SEED) $(PLAIN_BROKER) $(GOTEST) -timeout 0 -run '^TestLinear$$' -v ./test/linear

suite-stress: ## all kinds of requests at once with the race detector, for STRESS_TIME
	STRESS_TIME=$(STRESS_TIME) STRESS_SEED=$(STRESS_SEED) $(RACE) $(GOTEST) -race -timeout 0 -run '^TestStress' -v ./test/linear

suite-cluster-sim: ## a simulated cluster with faults for SIM_SEEDS seeds, or a replay of SIM_SEED with a trace
	SIM_SEEDS=$(SIM_SEEDS) SIM_SEED=$(SIM_SEED) $(GOTEST) -timeout $(SIM_TIMEOUT) -run '^TestSimulatedFaults' -v ./internal/cluster

suite-cluster-mutants: ## one broken rule of the cluster at a time, which the simulation must notice
	SIM_MUTANTS=1 $(GOTEST) -timeout 0 -run '^TestEveryMutantIsCaught$$' -v ./internal/cluster

suite-cluster-planted: PARALLEL = 6
suite-cluster-planted: deps-cluster ## six planted bugs, which cluster-faults must catch (needs root)
	$(CAMPAIGN) $(GOTEST) -timeout 0 -run '^TestEveryPlanted' -v ./test/cluster

suite-cluster-snapshot: ## a snapshot of 4 GB that is broken and resumed while writes go on (needs 15 GB of disk space)
	SNAPSHOT_MB=4096 $(GOTEST) -run '^TestABrokenSnapshotResumes' -v ./internal/cluster

##@ Tools that tests need

deps: ## install jq, strace, boto3, promtool and nginx from Debian if they are missing (needs root)
	@command -v jq >/dev/null || { apt-get update -qq && apt-get install -y -qq jq; } || \
	  echo "jq is missing: the examples of the pages that use it are skipped"
	@command -v strace >/dev/null || { apt-get update -qq && apt-get install -y -qq strace; } || \
	  echo "strace is missing: the tests that trace system calls are skipped"
	@python3 -c 'import boto3' 2>/dev/null || { apt-get update -qq && apt-get install -y -qq --no-install-recommends python3-boto3; } || \
	  echo "boto3 is missing: the examples of the page about SQS are skipped"
	@command -v promtool >/dev/null || { cd $$(mktemp -d) && apt-get update -qq && apt-get download -qq -o APT::Sandbox::User=root prometheus && \
	  dpkg-deb -x prometheus_*.deb . && install usr/bin/promtool /usr/local/bin/ && rm -rf "$$PWD"; } || \
	  echo "promtool is missing: the test of the alert rules is skipped"
	@command -v nginx >/dev/null || { cd $$(mktemp -d) && apt-get update -qq && apt-get download -qq -o APT::Sandbox::User=root nginx && \
	  dpkg-deb -x nginx_*.deb . && install usr/sbin/nginx /usr/local/bin/ && rm -rf "$$PWD"; } || \
	  echo "nginx is missing: the test of packaging/nginx.conf is skipped"

# This installs iproute2 and nftables from Debian if they are missing.
deps-cluster:
	@{ command -v ip && command -v nft; } >/dev/null || { apt-get update -qq && apt-get install -y -qq --no-install-recommends iproute2 nftables; } || \
	  echo "ip or nft is missing: the fault campaign is skipped"

# This installs Chromium, curl and jq from Debian if they are missing; CHROMIUM names another browser.
# Unlike the tools of deps, these are not optional: without them the console would go untested.
deps-console:
	@test -n "$$CHROMIUM" || { command -v chromium-headless-shell || command -v chromium; } >/dev/null || \
	  { apt-get update -qq && apt-get install -y -qq --no-install-recommends chromium-headless-shell; } || \
	  { echo "chromium is missing: put it on PATH, or set CHROMIUM to its path"; exit 1; }
	@{ command -v curl && command -v jq; } >/dev/null || { apt-get update -qq && apt-get install -y -qq curl jq; } || \
	  { echo "curl or jq is missing: the tests run the commands that the console offers"; exit 1; }

# This installs Redis, PostgreSQL, BullMQ and Celery, which bench compares queend with; it prefers Valkey if that is on PATH.
deps-bench:
	@{ command -v valkey-server || command -v redis-server; } >/dev/null && ls /usr/lib/postgresql/*/bin/postgres >/dev/null 2>&1 || \
	  { apt-get update -qq && apt-get install -y -qq --no-install-recommends redis-server postgresql; } || \
	  echo "redis-server or postgresql is missing: the report will list it as not measured"
	@$(MAKE) -s bench/node/node_modules $(TYPESCRIPT)/dist || echo "BullMQ is missing: the report will list it as not measured"
	@$(MAKE) -s bin/bench-python || echo "Celery is missing: the report will list it as not measured"

# Restate and DBOS take 260 MB, so only make bench installs them.
deps-bench-engines:
	@$(MAKE) -s bench/node/engines/node_modules || echo "Restate and DBOS are missing: the report will list them as not measured"
