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
FOR ?= 60m
HOURS ?= 1
SAFETY ?=
FAILOVERS ?= 2000
WAYS ?= restart live
TOTALS ?= bin/campaign.jsonl
PROXY_BENCH ?= .
PROXY_ROUNDS ?= 5
IMAGE ?= localhost/twok:dev
PREFIX ?= /usr/local
REGISTRY ?= localhost
EXPERIMENTS ?= --total 5

# testing/steps/list.go has the steps of each tier. GATE, NIGHTLY and RELEASE select some of them.
GATE :=
NIGHTLY :=
RELEASE :=
REUSE := true
VERDICTS :=

# The packages of the product that start goroutines.
CONCURRENT = $(sort $(dir $(shell grep -rlE --include='*.go' --exclude='*_test.go' \
	'^\s*go [a-zA-Z]|\.Go\b|AfterFunc' ./arbiter ./cmd ./internal ./rejoin ./walsurgery)))

# The packages that depend on how a line of etcd behaves.
VERSIONED := ./walsurgery ./internal/etcd/api ./internal/pair/member ./testing/e2e/assumptions

# The race detector makes these tests ten times slower. They repeat what one goroutine does with files,
# or they are further failovers: TestCuts/link stays. `make test` runs them all.
RACE_SKIP := EveryCall|AtEachStep|TracedCalls|TestReadData|TestUndo|TestDamaged|TreeReadsAsBolt|PagesInCircles
RACE_SKIP := $(RACE_SKIP)|EveryCutOf|RandomCutsOf|RandomHistories|RandomSchedules|TestScenarios|ThereAndBack
RACE_SKIP := $(RACE_SKIP)|TestFlapping|TransferThatDoesNotHelp|HungMember|ReturnByWeightSlows
RACE_SKIP := $(RACE_SKIP)|TestExternal|TestLogApart|TestObserveBesideEnforce|TestCuts/(one-way|kill|restart)
RACE_SKIP := $(RACE_SKIP)|RandomFaults|AtAnyMoment|ALateFence|BootAfterTheFence|TestWithoutProof|ReleasedNotes

.PHONY: build help image tools etcd demo demo-s3 demo-etcd demo-configmap gate check-all test \
	test-compat test-models test-race test-versions test-stores test-scenarios test-pods test-upgrade \
	test-full test-oldest test-kubernetes test-kubernetes-full test-network test-safety \
	test-proxy test-proxy-full bench-proxy test-endpoints bench-endpoints \
	lint rules proof proof-long mutants soak replay experiments clean FORCE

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

.PHONY: install dist test-packages

# sudo's PATH often has no Go, so a program that was built before will do.
install: ## install the binary, units, completions and man page: make && sudo make install PREFIX=/usr/local
	@if command -v go >/dev/null; then $(MAKE) --no-print-directory bin/twok; \
	elif [ ! -x bin/twok ]; then echo "error: go is not on the PATH: run make first, as a user who has it" >&2; exit 1; fi
	@DESTDIR='$(DESTDIR)' build/install.sh bin/twok '$(PREFIX)'
	@echo "installed $(DESTDIR)$(PREFIX)/bin/twok"

dist: ## a release in dist/: archives, .deb, .rpm, image, manifests, chart, SBOM; make dist REGISTRY=registry.example/team
	@rm -rf dist
	@go run ./build/dist --out dist --registry '$(REGISTRY)'

.PHONY: publish
publish: ## make dist, and a draft release with its files on GitHub; needs gh: make publish TAG=v0.5.0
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

demo: bin/twok ## a failover and a rejoin on this machine: make demo ETCD=3.6 DEMO='--cut kill-leader'
	@etcd=$$(go run ./testing/tools/build etcd $(ETCD)) && exec bin/twok demo --etcd $$etcd $(DEMO)

demo-s3 demo-etcd demo-configmap: bin/twok ## the demo with its arbiter in a real store, which is started first
	@etcd=$$(go run ./testing/tools/build etcd $(ETCD)) && \
	exec go run ./testing/tools/store $(@:demo-%=%) bin/twok demo --etcd $$etcd $(DEMO)

test: ## what a contributor runs: the short tests, on the newest etcd; make test PACKAGES=./internal/pair/failover
	@echo "compiling the test runner; on a new machine everything together takes some minutes"
	@go run ./testing/tools/maketest -short -parallel 3 $(PACKAGES)

.PHONY: nightly steps gate-new-home

bin/steps: FORCE
	@go build -buildvcs=false -o $@ ./testing/steps/cmd

steps: bin/steps ## list each step of the tests, with its tier and what it needs
	@bin/steps

# The gate takes a packaged Kubernetes, because building the pinned one would double its time.
gate: bin/steps ## what every change must pass, as root; some steps only: make gate GATE='lint test-compat'
	@TWOK_KUBERNETES_RELEASE=$(or $(TWOK_KUBERNETES_RELEASE),packaged) exec bin/steps -reuse=$(REUSE) gate $(GATE)

nightly: bin/steps ## the stories, the fault harness, mutants, fuzzing and cgroup v2; as root
	@exec bin/steps -reuse=$(REUSE) nightly $(NIGHTLY)

check-all: bin/steps ## all that a release needs, as root; the same command continues an interrupted run
	@exec bin/steps -reuse=$(REUSE) -verdicts='$(VERDICTS)' check-all $(RELEASE)

gate-new-home: ## the gate as on a new machine, with no tool and no package built before; as root
	@exec .ci/run --cold

.PHONY: build-tests
build-tests: ## build in advance what test-versions, test-race and dist run
	@go run ./testing/tools/maketest -build -name test-versions $(VERSIONED)
	@for tool in nfpm kustomize; do go tool -modfile=build/tools/go.mod -n $$tool >/dev/null; done
	@go run ./testing/tools/maketest -build -name test-race -race -short $(CONCURRENT) ./testing/e2e

# Each of these stories has shown a lost write, a second writer or a missed takeover in a release.
REGRESSIONS := V2Clients|RebootWithoutAgentAfterUpgrade|SnapshotRestoredOnOneMember|ForcedByAFormerRecord
REGRESSIONS := $(REGRESSIONS)|LostWritesOfSecondForcedClaim|TakeoverDuringAHold|EtcdUpgradedBeforeTwok

.PHONY: test-regressions
test-regressions: ## gate: the stories of testing/e2e that have shown a fault in a release
	@go test -count=1 -timeout 30m -v ./testing/e2e -run '^Test($(REGRESSIONS))$$'

test-compat: ## gate: what was released still works, and what it stored still opens
	@go test -count=1 ./testing/repo/compat

# At idle priority a step can wait for a processor for longer than go test's ten minutes.
IDLE_TEST := go test -count=1 -timeout 2h

test-models: ## gate: the saved counterexamples, and the explorer and the simulation with fixed seeds
	@$(IDLE_TEST) ./internal/pair/failover ./testing/model/explore ./testing/model/sim

test-race: ## the race detector on the packages that start goroutines; needs a C compiler
	@go run ./testing/tools/maketest -name test-race -race -short -skip '$(RACE_SKIP)' $(CONCURRENT) ./testing/e2e

test-versions: ## the WAL, the data directory and the assumptions on every etcd line
	@go run ./testing/tools/maketest -name test-versions -parallel 3 $(VERSIONED)

# The two slowest tests of the ConfigMap are left to test-kubernetes.
test-stores: ## the arbiters on real S3, etcd, web and Kubernetes API servers
	@TWOK_KUBERNETES=1 go run ./testing/tools/maketest -name test-stores -parallel 3 \
		-skip '^Test(ConformanceNamed|PlaceOnRealEtcd)$$' ./arbiter/... ./testing/e2e/stores

.PHONY: test-clouds
test-clouds: ## the arbiters in Azure Blob and Google Cloud Storage, on emulators; needs Node.js
	@for tool in azurite fake-gcs-server; do go run ./testing/tools/build $$tool >/dev/null; done
	@TWOK_TEST_CLOUDS=1 go test -count=1 -timeout 30m ./testing/e2e/clouds

test-scenarios: bin/twok bin/scenario ## gate: a scenario for each kind of fault; as root
	@printf '%s\n' 1-of-2 2-of-2 | xargs -P 2 -I PART \
		bin/scenario --twok bin/twok --gate --part PART --dir bin/safety/PART

test-proxy: ## gate: clients of a real pair behind twok proxy, through a partition; as root
	@go test -count=1 ./testing/e2e/proxy -run PairLinkCut

test-proxy-full: bin/twok ## twok proxy in every partition, in front of three API servers and behind a kubelet; as root
	@TWOK_KUBERNETES=1 go test -count=1 -timeout 30m -v ./testing/e2e/proxy
	@TWOK_KUBERNETES=proxy go test -count=1 -timeout 20m -v ./testing/kubernetes/stand -run KubeletBehindProxy

bench-proxy: bin/twok ## twok proxy beside HAProxy; as root: make bench-proxy PROXY_BENCH=Throughput PROXY_ROUNDS=9
	@TWOK_BENCH_PROGRAM=$(CURDIR)/bin/twok go test -timeout 2h ./testing/bench/proxy \
		-run '^$$' -bench '$(PROXY_BENCH)' -benchtime $(PROXY_ROUNDS)x

NODELOSS_TEST = TWOK_KUBERNETES=1 go test -count=1 -timeout 30m ./testing/e2e/nodeloss
.PHONY: test-nodeloss test-nodeloss-race mutants-nodeloss bench-nodeloss

test-nodeloss: ## gate: the node-loss controller against a real control plane
	@$(NODELOSS_TEST)

test-nodeloss-race: ## the same with the race detector; needs a C compiler
	@CGO_ENABLED=1 $(NODELOSS_TEST) -race

mutants-nodeloss: ## test-nodeloss notices each planted fault; some only: make mutants-nodeloss MUTANT=hold
	@$(NODELOSS_TEST) -v -parallel 10 -run '^TestMutants$$/($(MUTANT))' -mutants

bench-nodeloss: ## the heap of the node-loss controller during a loss, with 5,000 pods
	@$(NODELOSS_TEST) -run '^$$' -bench Heap -benchtime 1x

.PHONY: test-watch
test-watch: ## gate: twok kubeadm watch in each mode, through the loss of a node; as root
	@TWOK_KUBERNETES=1 go test -count=1 -timeout 20m -v ./testing/e2e/watch

.PHONY: test-steer test-chart
test-steer: ## gate: pods' connections leave a dead API server, with kube-proxy and without; as root
	@TWOK_KUBERNETES=1 go test -count=1 ./testing/e2e/steer

test-chart: ## gate: the Helm chart's values, roles and policy, on a real API server
	@TWOK_KUBERNETES=1 go test -count=1 ./testing/kubernetes/chart

ENDPOINTS_TEST = TWOK_KUBERNETES=1 go test -count=1 -timeout 30m -v ./testing/e2e/endpoints

test-endpoints: ## twok endpoints on three apiservers with kube-proxy: on, faults, mistakes, off; as root
	@$(ENDPOINTS_TEST)

bench-endpoints: ## the same faults on stock Kubernetes and with twok endpoints, in one run; as root
	@$(ENDPOINTS_TEST) -run 'Faults|Pair' -stock

# twok is built first, because the cluster's namespaces have no network to download its modules.
test-pods: bin/twok ## gate: one failover of the shipped manifests, in pods on two nodes; as root
	@TWOK_KUBERNETES=failover go test -count=1 -timeout 20m -v ./testing/kubernetes/stand

test-upgrade: ## a pair under the released program is upgraded, and fails over with mixed agents
	@TWOK_UPGRADE=1 go test -count=1 -timeout 30m ./testing/repo/compat -run Upgrade

test-full: ## every test on every version of etcd and on every store
	@go run ./testing/tools/maketest -timeout 90m $(PACKAGES)

STORIES ?= .
.PHONY: test-stories
test-stories: ## each story of testing/e2e on each line of etcd, with the slowest ones and the calls to the store
	@TWOK_E2E=full TWOK_KUBERNETES=1 go test -count=1 -timeout 4h -v ./testing/e2e -run '$(STORIES)'

test-packages: dist ## dist again for the same bytes; the .deb under a real systemd, with failovers; as root
	@TWOK_DIST=$(CURDIR)/dist go test -count=1 -p 1 -timeout 30m -skip 'Routine|Remedies' ./build/dist ./testing/e2e/install

# The .deb of this machine's processor alone.
bin/dist: FORCE
	@rm -rf $@ && mkdir -p bin && go run ./build/dist --out $@ --arch $$(go env GOARCH) >/dev/null

ROUTINE_TEST = TWOK_DIST=$(CURDIR)/bin/dist go test -count=1 -timeout 40m ./testing/e2e/install -run Routine
.PHONY: test-routine test-routine-full

test-routine: bin/dist ## gate: restart, reboot, repair, new address and removal under a real systemd; as root
	@$(ROUTINE_TEST)

test-routine-full: bin/dist ## every routine action in both modes, with upgrades and downgrades; as root
	@TWOK_ROUTINE=full $(ROUTINE_TEST)

.PHONY: test-remedies
test-remedies: bin/dist ## each combination of lost parts, fixed only by what twok prints; as root
	@TWOK_DIST=$(CURDIR)/bin/dist go test -count=1 -timeout 60m ./testing/e2e/install -run Remedies

GROW_TEST = TWOK_DIST=$(CURDIR)/bin/dist go test -count=1 -timeout 60m -v ./testing/e2e/grow
.PHONY: test-grow test-grow-full

test-grow: bin/dist ## gate: from no etcd to a protected pair, by the manual's commands; as root
	@$(GROW_TEST) -run 'FromNothing|Readme'

test-grow-full: bin/dist ## twok pair on each etcd line with 300,000 keys, interrupted, and back; as root
	@$(GROW_TEST)

PLATFORMS_TEST = TWOK_DIST=$(CURDIR)/bin/dist go test -count=1 -timeout 60m ./testing/e2e/platforms
.PHONY: test-platforms test-platforms-full

test-platforms: bin/dist ## gate: two setups of etcd, each from the installation to the removal; as root
	@$(PLATFORMS_TEST) -run 'Platforms/^(Pigsty|kubeadm)$$'

test-platforms-full: bin/dist ## all named platforms, Docker, and each pair of supported choices; as root
	@$(PLATFORMS_TEST)

.PHONY: test-cgroup2
test-cgroup2: bin/dist ## a static pod, Docker and Podman on cgroup v2, in an emulated Debian; as root
	@TWOK_GUEST=1 TWOK_DIST=$(CURDIR)/bin/dist go test -count=1 -timeout 3h -v ./testing/e2e/guest -run '$(GUEST)'

.PHONY: test-kubeadm test-patroni
test-patroni: bin/dist ## Debian's Patroni and PostgreSQL on a pair: partition, power loss, reboot; as root
	@TWOK_DIST=$(CURDIR)/bin/dist TWOK_TEST_TIMEOUT=40m \
		testing/tools/side-by-side.sh ./testing/e2e/patroni 2 /plain /Pigsty

.PHONY: bench-patroni
PATRONI_ROUNDS ?= 3
bench-patroni: bin/dist ## Patroni through the loss of a site, beside three plain members; as root
	@TWOK_DIST=$(CURDIR)/bin/dist go test -timeout 3h -v ./testing/e2e/patroni \
		-run '^$$' -bench Patroni -benchtime $(PATRONI_ROUNDS)x

test-kubeadm: bin/dist ## twok kubeadm on nodes of the real kubeadm: faults, upgrade, join, removal; as root
	@TWOK_DIST=$(CURDIR)/bin/dist go test -count=1 -timeout 6h -v ./testing/kubernetes/kubeadm $(KUBERNETES_FLAGS)

.PHONY: bench-applications
LOST_NODE_ROUNDS ?= 1
bench-applications: bin/dist ## applications through the loss of a node, beside stock Kubernetes with three; as root
	@TWOK_DIST=$(CURDIR)/bin/dist go test -timeout 3h -v ./testing/kubernetes/kubeadm \
		-run '^$$' -bench LostNode -benchtime $(LOST_NODE_ROUNDS)x

.PHONY: bench-database
bench-database: bin/dist ## CloudNativePG through the loss of a site, beside stock Kubernetes; as root: make bench-database PLAYS=page/power
	@TWOK_DIST=$(CURDIR)/bin/dist TWOK_DATABASE=1 go test -timeout 5h -v ./testing/kubernetes/kubeadm \
		-run '^$$' -bench 'Database/$(CLUSTERS)' -benchtime 1x -plays '$(PLAYS)'

test-oldest: ## failovers on the oldest etcd releases that twok supports, which are built first
	@go run ./testing/tools/build etcd $(shell cd testing/tools && ls -d etcd-3.*.* | sed s/etcd-//)
	@TWOK_OLDEST=1 go test -count=1 ./testing/e2e -run 'OldestReleases|PromotionThatIsNotStored'
	@TWOK_OLDEST=1 go test -count=1 ./testing/e2e/assumptions -run Messages

KUBERNETES_TEST = TWOK_KUBERNETES=$(or $(TWOK_KUBERNETES),1) go test -count=1 -timeout 2h

test-kubernetes: bin/twok ## the manifests on a real kube-apiserver and on a cluster of two nodes; as root
	@$(KUBERNETES_TEST) ./arbiter/configmap $(KUBERNETES_FLAGS)
	@$(KUBERNETES_TEST) ./testing/kubernetes $(KUBERNETES_FLAGS)
	@$(KUBERNETES_TEST) -v ./testing/kubernetes/stand $(KUBERNETES_FLAGS)
	@$(KUBERNETES_TEST) -run '^TestKubernetes' ./testing/e2e $(KUBERNETES_FLAGS)

test-kubernetes-full: ## the same with every scenario in pods, and with a control plane; an hour
	@TWOK_KUBERNETES=full $(MAKE) --no-print-directory test-kubernetes

LEADER_BENCH ?= .
LEADER_ROUNDS ?= 3
LEADER_TESTS := Flapping/60s Rows/3.5 Rows/3.6 Rows/3.7 Restarts Flapping/^1s Flapping/3s Flapping/10s \
	CutFollows AtRest Password Interrupted Membership
.PHONY: test-leader test-leader-full bench-leader

test-leader: ## gate: twok leader through one partition of three real members; as root
	@go test -count=1 ./testing/e2e/leader -run Partition

# The busy machine comes last and alone, because it would starve the others.
test-leader-full: ## twok leader in every partition and fault, six clusters at a time; as root
	@TWOK_LEADER=1 testing/tools/side-by-side.sh ./testing/e2e/leader 6 $(LEADER_TESTS)
	@TWOK_LEADER=1 go test -count=1 -v ./testing/e2e/leader -run BusyMachine

bench-leader: bin/twok ## twok leader beside plain etcd; as root: make bench-leader LEADER_BENCH=Cut LEADER_ROUNDS=9
	@TWOK_BENCH_PROGRAM=$(CURDIR)/bin/twok go test -timeout 3h ./testing/bench/leader \
		-run '^$$' -bench '$(LEADER_BENCH)' -benchtime $(LEADER_ROUNDS)x

.PHONY: bench-control
bench-control: ## slow and lossy members: a plain pair, three members, the last release and this commit; as root
	@run="go run ./testing/bench/experiment/cmd --only control --out $$(mkdir -p bin && mktemp -d bin/bench.XXXX)"; \
	$$run --versions 3.6 --total 1

LINKS_FOR ?= 10m
.PHONY: test-links

# Nine apiservers start at once, and over slow links that takes minutes.
test-links: ## no needless reaction on any link profile in ten minutes; as root: make test-links LINKS_FOR=1m
	@TWOK_LINKS_FOR=$(LINKS_FOR) TWOK_KUBERNETES=1 TWOK_TEST_TIMEOUT=1h \
		testing/tools/side-by-side.sh ./testing/e2e/links 3 /cities /far /lossy
	@TWOK_LINKS_FOR=$(LINKS_FOR) go test -count=1 -timeout 1h -v ./testing/e2e/links -run RejoinFromAfar

.PHONY: bench-links
bench-links: ## failover, hand-over and rejoin on links with delay, beside three members; as root
	@run="go run ./testing/bench/experiment/cmd --only distant,distant-rejoin,takeover --out $$(mktemp -d bin/bench.XXXX)"; \
	$$run --versions 3.7 --total 3 --chart docs/downtime.svg

experiments: ## what docs/testing.md reports; runs add up: make experiments EXPERIMENTS='--total 100 --for 30m'
	@go run ./testing/bench/experiment/cmd $(EXPERIMENTS)

lint: ## formatting, vet, staticcheck and the rules for imports
	@out=$$(gofmt -l $$(git ls-files -co --exclude-standard '*.go')); if [ -n "$$out" ]; then echo "gofmt -w these:" >&2; echo "$$out" >&2; exit 1; fi
	go vet ./...
	go vet -tags failpoints ./internal/failpoint
	$$(go run ./testing/tools/build staticcheck) ./...
	$(IDLE_TEST) ./testing/repo/layout

.PHONY: lint-workflows vulncheck
lint-workflows: ## gate: actionlint on the workflows of GitHub Actions
	@"$$(go run ./testing/tools/build actionlint)"

vulncheck: ## known vulnerabilities in the code that twok calls; asks Go's vulnerability database
	@"$$(go run ./testing/tools/build govulncheck)" $(if $(VULNDB),-db '$(VULNDB)') \
		./cmd/twok ./arbiter/... ./rejoin ./walsurgery

.PHONY: docs
docs: ## regenerate the generated parts of docs/: commands and flags, reasons, checks, metrics, rules
	@go test -count=1 ./cmd/twok -run '^TestReference$$' -update
	@go test -count=1 ./testing/repo/docs -run 'Table$$|^TestMetricsPage$$' -update

rules: ## each rule of the protocol is taken away, and a test notices it
	@go run ./testing/model/mutants -v -checks tables -keys testing/model/mutants/rules.txt
	@$(IDLE_TEST) ./testing/model/explore -run '^Test(Replay|Recorded)$$'
	@$(IDLE_TEST) ./testing/model/sim -run '^Test(Rules|Blind)$$'

FUZZ_RUNS ?= 200000
# A number of runs, because Go sometimes reports the end of a time limit as a failure.
FUZZ = go test -timeout 0 -run '^$$' -fuzztime $(FUZZ_RUNS)x -fuzzminimizetime 20x
.PHONY: fuzz test-wal-long test-failpoints

fuzz: ## each fuzz target: make fuzz FUZZ_RUNS=1000000
	@$(FUZZ) ./arbiter -fuzz '^FuzzDecode$$'
	@$(FUZZ) ./walsurgery -fuzz '^FuzzSegment$$'
	@$(FUZZ) ./walsurgery -fuzz '^FuzzRecords$$'

test-wal-long: ## the long forms of walsurgery's tests, with every fault on every line of etcd
	@TWOK_LONG=1 go run ./testing/tools/maketest -name test-wal-long -timeout 2h ./walsurgery

test-failpoints: ## gate: the failpoints, which exist only with their build tag
	@$(IDLE_TEST) -tags failpoints ./internal/failpoint

proof: ## the machine checks of the safety argument
	testing/tools/proof.sh 300s

proof-long: ## make proof-long FOR=60m; totals add up in bin/proof
	testing/tools/proof.sh $(FOR) bin/proof

mutants: ## the core, changed in one place at a time: each change is noticed by a test or explained
	@nice go run ./testing/model/mutants $(MUTANTS)

bin/scenario: FORCE
	@go build -o $@ ./testing/chaos/scenario/cmd >&2

test-network:
	@if [ "$${TWOK_HARNESS:-}" = proxy ]; then echo "left out, TWOK_HARNESS=proxy: the tests of testing/lab/network, cluster and disk, which need namespaces"; \
	else TWOK_SAFETY=1 go test -count=1 ./testing/lab/network ./testing/lab/cluster ./testing/lab/disk; fi
	@TWOK_SAFETY=1 go test -count=1 ./testing/chaos/scenario -run 'TestSafety/^cut-both$$/pair/3.7/serve/signal'

# exec, so that a signal reaches the program and not make's shell.
test-safety: bin/twok bin/scenario test-network ## faults on real pairs in network namespaces, checked for lost writes; 35 minutes, as root (testing/chaos/README.md)
	@exec bin/scenario --twok bin/twok $(SAFETY)

.PHONY: test-safety-live
test-safety-live: bin/twok bin/scenario ## the same faults with --takeover live; as root
	@exec bin/scenario --twok bin/twok --takeover live $(SAFETY)

soak: bin/twok bin/scenario ## make soak HOURS=1.5: the whole matrix in random order, until the first scenario that is not green
	@exec bin/scenario --twok bin/twok --for $(HOURS)h --until-red --totals bin/soak.jsonl $(SAFETY)

# A scenario mostly waits, so one run for each of WAYS plays at the same time. They share the totals.
.PHONY: campaign
campaign: bin/twok bin/scenario ## a soak until so many failovers; runs add up: make campaign FAILOVERS=2000 LINKS=cities
	@runs=; status=0; trap 'kill $$runs; wait' INT TERM; \
	for way in $(WAYS); do \
		bin/scenario --twok bin/twok --takeover $$way --failovers $(FAILOVERS) --totals $(TOTALS) $(SAFETY) & \
		runs="$$runs $$!"; \
	done; \
	for run in $$runs; do wait $$run || status=1; done; \
	bin/scenario --totals $(TOTALS) --table; exit $$status

replay: bin/scenario ## make replay DIR=bin/safety/RUN/SCENARIO: its checks again
	@exec bin/scenario --replay $(DIR)

clean: ## remove bin and dist; the cache of tools stays
	rm -rf bin dist
