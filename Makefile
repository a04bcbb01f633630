# Everything the project does is a target here; `make help` lists them. Go, git and make are enough
# for build, demo and test. The pinned tools (etcd, staticcheck) are built once into a cache outside
# the checkout (TWOK_CACHE, else the user's cache directory). docs/running-tests.md says what else is needed.

SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := build

export TWOK_ROOT := $(CURDIR)
export GOTOOLCHAIN ?= local
# Static programs, and one cache of compiled packages for twok, its tests and etcd.
# lint runs vet, which would add half to the time that the tests need to build.
export CGO_ENABLED := 0
export GOFLAGS := -trimpath -vet=off

# cities, far or lossy: the links of every harness scenario and benchmark; make test-safety LINKS=cities
LINKS ?= $(TWOK_LINKS)
export TWOK_LINKS := $(LINKS)

PACKAGES ?=
ETCD ?= 3.7
HOURS ?= 1
SAFETY ?=
FAILOVERS ?= 2000
WAYS ?= restart live
TOTALS ?= bin/campaign.jsonl
IMAGE ?= localhost/twok:dev
PREFIX ?= /usr/local
REGISTRY ?= localhost
EXPERIMENTS ?= --total 5
BENCH :=
ROUNDS := 1
FOR :=
STORE :=

# testing/steps/list.go has the steps of each tier. STEP selects some, and their go test gets FLAGS.
STEP :=
FLAGS :=
REUSE := true
VERDICTS :=

.PHONY: build help image install dist publish tools etcd demo test test-full test-models steps check \
	gate nightly check-all lint vulncheck docs rules proof mutants fuzz test-safety soak campaign \
	replay bench experiments clean FORCE

build: bin/twok ## build bin/twok

# What most people need. make help lists these first.
COMMON := build install demo test lint docs gate dist image clean

help: ## this list
	@awk -F ':[^#]*## ' -v common='$(COMMON)' ' \
		function show(name) { if (!shown[name]++) printf "  %-21s %s\n", name, text[name] } \
		/^[a-z][a-z0-9 -]*:[^#]*## / { n = split($$1, names, " "); \
			for (i = 1; i <= n; i++) { text[names[i]] = $$2; all[++count] = names[i] } } \
		END { print "Common targets:"; n = split(common, names, " "); for (i = 1; i <= n; i++) show(names[i]); \
			print "\nOther targets (docs/running-tests.md has their variables):"; \
			for (i = 1; i <= count; i++) show(all[i]) }' Makefile

# go build knows what is current. Its output goes to stderr: stdout belongs to the demo.
# The tags leave out man pages and gRPC's trace pages, which twok does not use and which take memory.
bin/twok: FORCE
	@go build -tags urfave_cli_no_docs,grpcnotrace -o $@ ./cmd/twok >&2

image: ## the container image for amd64 and arm64, without docker: make image IMAGE=registry.example/twok:1
	@go run ./build/image/cmd --name $(IMAGE) --out bin/twok-image.tar

# sudo's PATH often has no Go, so a program that was built before will do.
install: ## install the binary, units, completions and man page: make && sudo make install PREFIX=/usr/local
	@if command -v go >/dev/null; then $(MAKE) --no-print-directory bin/twok; \
	elif [ ! -x bin/twok ]; then echo "error: go is not on the PATH: run make first, as a user who has it" >&2; exit 1; fi
	@DESTDIR='$(DESTDIR)' build/install.sh bin/twok '$(PREFIX)'
	@echo "installed $(DESTDIR)$(PREFIX)/bin/twok"

dist: ## a release in dist/: archives, .deb, .rpm, image, manifests, chart, SBOM; make dist REGISTRY=registry.example/team
	@rm -rf dist
	@go run ./build/dist --out dist --registry '$(REGISTRY)'

publish: ## make dist, and a draft release with its files on GitHub; needs gh: make publish TAG=v0.6.0
	@build/publish.sh "$${TAG:-}"

tools: ## build the pinned etcd releases, the other tools of the tests and the linter
	@go run ./testing/tools/build etcd
	@go run ./testing/tools/build staticcheck
	@go run ./testing/tools/build versitygw
	@go run ./testing/tools/build s3rver
	@go run ./testing/tools/build lighttpd
	@go run ./testing/tools/build nginx
	@go run ./testing/tools/build prometheus
	@go run ./testing/tools/build mkfs

etcd: ## print the path of a pinned etcd, which is built first: make -s etcd ETCD=3.6
	@go run ./testing/tools/build etcd $(ETCD)

demo: bin/twok ## a failover and a rejoin on this machine: make demo ETCD=3.6 STORE=s3 DEMO='--cut kill-leader'
	@etcd=$$(go run ./testing/tools/build etcd $(ETCD)) && \
	exec $(if $(STORE),go run ./testing/tools/store $(STORE)) bin/twok demo --etcd $$etcd $(DEMO)

test: ## what a contributor runs: the short tests, on the newest etcd; make test PACKAGES=./internal/pair/failover
	@echo "compiling the test runner; on a new machine everything together takes some minutes"
	@go run ./testing/tools/maketest -short -parallel 3 $(PACKAGES)

test-full: ## every test on every version of etcd and on every store
	@go run ./testing/tools/maketest -timeout 90m $(PACKAGES)

# At idle priority a step can wait for a processor for longer than go test's ten minutes.
IDLE_TEST := go test -count=1 -timeout 2h

test-models: ## the saved counterexamples, and the explorer and the simulation with fixed seeds
	@$(IDLE_TEST) ./internal/pair/failover ./testing/model/explore ./testing/model/sim

bin/steps: FORCE
	@go build -buildvcs=false -o $@ ./testing/steps/cmd

steps: bin/steps ## list each step of the tests, with its tier and what it needs
	@bin/steps

RUN_STEPS = exec bin/steps -flags='$(subst ','\'',$(value FLAGS))'

check: bin/steps ## single steps: make check STEP='lint test-grow-full' FLAGS='-run GrowClone'
	$(if $(STEP),,$(error name a step, as in make check STEP=test-proxy; make steps lists them))
	@$(RUN_STEPS) -reuse=false check $(STEP)

# The gate takes a packaged Kubernetes, because building the pinned one would double its time.
gate: bin/steps ## what every change must pass, as root; some steps only: make gate STEP='lint test-compat'
	@TWOK_KUBERNETES_RELEASE=$(or $(TWOK_KUBERNETES_RELEASE),packaged) $(RUN_STEPS) -reuse=$(REUSE) gate $(STEP)

nightly: bin/steps ## all packages on each etcd, the stories, the fault harness, mutants, fuzzing and cgroup v2; as root
	@$(RUN_STEPS) -reuse=$(REUSE) nightly $(STEP)

check-all: bin/steps ## all that a release needs, as root; the same command continues an interrupted run
	@$(RUN_STEPS) -reuse=$(REUSE) -verdicts='$(VERDICTS)' check-all $(STEP)

# The .deb of this machine's processor alone. Many steps need it, also while others use it, so it is
# built again only if the checkout has changed.
bin/dist: FORCE
	@state=$$({ go version; git rev-parse HEAD; git diff --binary HEAD; \
		git ls-files -zo --exclude-standard | xargs -0r sha256sum; } | sha256sum); \
	grep -qsx "$$state" $@/.state || { rm -rf $@; mkdir -p bin; \
		go run ./build/dist --out $@ --arch $$(go env GOARCH) >/dev/null; echo "$$state" >$@/.state; }

lint: ## formatting, vet, staticcheck and the rules for imports
	@out=$$(gofmt -l $$(git ls-files -co --exclude-standard '*.go')); if [ -n "$$out" ]; then echo "gofmt -w these:" >&2; echo "$$out" >&2; exit 1; fi
	go vet ./...
	go vet -tags failpoints ./internal/failpoint
	$$(go run ./testing/tools/build staticcheck) ./...
	$(IDLE_TEST) ./testing/repo/layout

vulncheck: ## known vulnerabilities in the code that twok calls; asks Go's vulnerability database
	@"$$(go run ./testing/tools/build govulncheck)" $(if $(VULNDB),-db '$(VULNDB)') \
		./cmd/twok ./arbiter/... ./rejoin ./walsurgery

docs: ## regenerate the generated parts of docs/: commands and flags, reasons, checks, metrics, rules
	@go test -count=1 ./cmd/twok -run '^TestReference$$' -update
	@go test -count=1 ./testing/repo/docs -run 'Table$$|^TestMetricsPage$$' -update

rules: ## each rule of the protocol is taken away, and a test notices it
	@go run ./testing/model/mutants -v -checks tables -keys testing/model/mutants/rules.txt
	@$(IDLE_TEST) ./testing/model/explore -run '^Test(Replay|Recorded)$$'
	@$(IDLE_TEST) ./testing/model/sim -run '^Test(Rules|Blind)$$'

proof: ## the machine checks of the safety argument; with FOR=60m for so long, and totals add up in bin/proof
	testing/tools/proof.sh $(if $(FOR),$(FOR) bin/proof,300s)

mutants: ## the core, changed in one place at a time: each change is noticed by a test or explained
	@nice go run ./testing/model/mutants $(MUTANTS)

FUZZ_RUNS ?= 200000
# A number of runs, because Go sometimes reports the end of a time limit as a failure.
FUZZ = go test -timeout 0 -run '^$$' -fuzztime $(FUZZ_RUNS)x -fuzzminimizetime 20x

fuzz: ## each fuzz target: make fuzz FUZZ_RUNS=1000000
	@$(FUZZ) ./arbiter -fuzz '^FuzzDecode$$'
	@$(FUZZ) ./walsurgery -fuzz '^FuzzSegment$$'
	@$(FUZZ) ./walsurgery -fuzz '^FuzzRecords$$'

bin/scenario: FORCE
	@go build -o $@ ./testing/chaos/scenario/cmd >&2

# exec, so that a signal reaches the program and not make's shell.
test-safety: bin/twok bin/scenario ## faults on real pairs in network namespaces, checked for lost writes; 25 minutes, as root (testing/chaos/README.md)
	@exec bin/scenario --twok bin/twok $(SAFETY)

soak: bin/twok bin/scenario ## make soak HOURS=1.5: the whole matrix in random order, until the first scenario that is not green
	@exec bin/scenario --twok bin/twok --for $(HOURS)h --until-red --totals bin/soak.jsonl $(SAFETY)

# A scenario mostly waits, so one run for each of WAYS plays at the same time. They share the totals.
campaign: bin/twok bin/scenario ## a soak until so many failovers; runs add up: make campaign FAILOVERS=2000 LINKS=cities
	@runs=; status=0; trap 'kill $$runs; wait; runs=' INT TERM; \
	for way in $(WAYS); do \
		bin/scenario --twok bin/twok --takeover $$way --failovers $(FAILOVERS) --totals $(TOTALS) $(SAFETY) & \
		runs="$$runs $$!"; \
	done; \
	for run in $$runs; do [ -n "$$runs" ] && wait $$run || status=1; done; \
	bin/scenario --totals $(TOTALS) --table; exit $$status

replay: bin/scenario ## make replay DIR=bin/safety/RUN/SCENARIO: its checks again
	@exec bin/scenario --replay $(DIR)

# BENCH begins with the letters that its benchmarks' names have in common. They lead to the package.
BENCH_NAME = $(shell grep -oE '^[A-Za-z]+' <<<'$(BENCH)' || echo -)
BENCH_PACKAGE = $(sort $(dir $(shell git grep -l '^func Benchmark$(BENCH_NAME)' testing)))

bench: bin/twok bin/dist ## benchmarks beside their alternatives; as root: make bench BENCH=ProxyThroughput ROUNDS=9
	@[ -n '$(BENCH_PACKAGE)' ] || { echo 'error: set BENCH to one of these, or to their beginning:'; \
		git grep -hoP '^func Benchmark\K\w+' testing; exit 2; } >&2
	@TWOK_KUBERNETES=1 TWOK_DIST=$(CURDIR)/bin/dist TWOK_BENCH_PROGRAM=$(CURDIR)/bin/twok \
		TWOK_DATABASE=$(findstring Database,$(BENCH)) go test -timeout 12h -v -p 1 $(BENCH_PACKAGE:%=./%) \
		-run '^$$' -bench '^Benchmark$(BENCH)' -benchtime $(ROUNDS)x $(value FLAGS)

experiments: ## what docs/testing.md reports; runs add up: make experiments EXPERIMENTS='--total 100 --for 30m'
	@go run ./testing/bench/experiment/cmd $(EXPERIMENTS)

clean: ## remove bin and dist; the cache of tools stays
	rm -rf bin dist
