package steps

// What many steps need.
var (
	namespaces = []Need{root, apt}
	machines   = []Need{root, apt, systemd}
	servers    = []Need{apt, node}
	clusters   = []Need{root, apt, kubernetes}
	nodes      = []Need{root, apt, systemd, kubernetes}
	everything = []Need{root, apt, node, systemd, kubernetes, compiler, groff}
)

// What many commands have.
const (
	// The time limit only ends a test that hangs. At idle priority one can wait for hours.
	goTest    = "go test -count=1 -timeout 4h -v "
	maketest  = "go run ./testing/tools/maketest "
	withAPI   = "TWOK_KUBERNETES=1 "
	withDeb   = "TWOK_DIST=$PWD/bin/dist "
	onSites   = goTest + "./testing/e2e/sites "
	onMachine = withDeb + goTest + "./testing/e2e/machines "
	links     = "TWOK_LINKS_FOR=${TWOK_LINKS_FOR:-10m} " + withAPI + onSites
	nodeloss  = withAPI + goTest + "./testing/e2e/nodeloss "
	stand     = goTest + "./testing/kubernetes/stand "
	kubeadm   = withDeb + goTest + "./testing/kubernetes/kubeadm "
	// twok is built first where the namespaces have no network to download its modules.
	twok      = "bin/twok"
	deb       = "bin/dist"
	scenarios = "bin/twok bin/scenario"
)

// versioned are the packages that depend on how a line of etcd behaves.
const versioned = "./walsurgery ./internal/etcd/api ./internal/pair/member ./testing/e2e/assumptions"

// Each of these stories has shown a lost write, a second writer or a missed takeover in a release.
const regressions = "V2Clients|RebootWithoutAgentAfterUpgrade|SnapshotRestoredOnOneMember|" +
	"ForcedByAFormerRecord|LostWritesOfSecondForcedClaim|TakeoverDuringAHold|EtcdUpgradedBeforeTwok"

// concurrent finds the packages of the product that start goroutines.
const concurrent = `$(grep -rlE --include='*.go' --exclude='*_test.go' ` +
	`'^\s*go [a-zA-Z]|\.Go\b|AfterFunc' arbiter cmd internal rejoin walsurgery | ` +
	`xargs dirname | sort -u | sed 's|^|./|')`

// The race detector makes these tests ten times slower. They repeat what one goroutine does with
// files, or they are further failovers: TestCuts/link stays.
const slowWithRace = "EveryCall|AtEachStep|TracedCalls|TestReadData|TestUndo|TestDamaged|" +
	"TreeReadsAsBolt|PagesInCircles|EveryCutOf|RandomCutsOf|RandomHistories|RandomSchedules|" +
	"TestScenarios|ThereAndBack|TestFlapping|TransferThatDoesNotHelp|HungMember|ReturnByWeightSlows|" +
	"TestExternal|TestLogApart|TestObserveBesideEnforce|TestCuts/(one-way|kill|restart)|" +
	"RandomFaults|AtAnyMoment|ALateFence|BootAfterTheFence|TestWithoutProof|ReleasedNotes"

// List has every step, in the order in which they start. docs/running-tests.md says what each checks.
var List = []Step{
	{Target: "test", Tier: Test},

	{Target: "test-compat", Tier: Gate, Needs: namespaces,
		Run: []string{goTest + "./testing/repo/compat"}},
	{Target: "test-pods", Tier: Gate, Needs: clusters, Reads: Product, Make: twok,
		Run: []string{"TWOK_KUBERNETES=failover " + stand}},
	{Target: "test-scenarios", Tier: Gate, Needs: namespaces, Reads: Product, Make: scenarios,
		Run: []string{"printf '%s\\n' 1-of-2 2-of-2 | xargs -P 2 -I PART " +
			"bin/scenario --twok bin/twok --gate --part PART --dir bin/safety/PART"}},
	{Target: "test-regressions", Tier: Gate, Reads: Product,
		Run: []string{goTest + "./testing/e2e -run '^Test(" + regressions + ")$'"}},
	{Target: "test-routine", Tier: Gate, Needs: machines, Reads: Product, Make: deb,
		Run: []string{onMachine + "-run ^TestRoutine"}},
	{Target: "test-platforms", Tier: Gate, Needs: machines, Reads: Product, Make: deb,
		Run: []string{onMachine + "-run '^TestPlatforms/^(Pigsty|kubeadm)$'"}},
	{Target: "test-grow", Tier: Gate, Needs: machines, Make: deb,
		Run: []string{onMachine + "-run '^TestGrow(FromNothing|Readme)'"}},
	{Target: "test-nodeloss", Tier: Gate, Needs: []Need{kubernetes}, Reads: Product, Load: Light,
		Run: []string{nodeloss}},
	{Target: "test-steer", Tier: Gate, Needs: clusters, Reads: Product, Load: Light,
		Run: []string{withAPI + goTest + "./testing/e2e/watch -run ^TestSteer"}},
	{Target: "test-watch", Tier: Gate, Needs: clusters, Reads: Product, Load: Light,
		Run: []string{withAPI + goTest + "./testing/e2e/watch -run ^TestWatch"}},
	{Target: "test-proxy", Tier: Gate, Needs: namespaces, Reads: Product, Load: Light,
		Run: []string{onSites + "-run ^TestProxyPairLinkCut"}},
	{Target: "test-leader", Tier: Gate, Needs: namespaces, Reads: Product, Load: Light,
		Run: []string{onSites + "-run ^TestLeaderPartition"}},
	{Target: "test-chart", Tier: Gate, Needs: []Need{kubernetes, helm}, Reads: Product, Load: Light,
		Run: []string{withAPI + goTest + "./testing/kubernetes -run ^TestChart"}},
	{Target: "lint", Tier: Gate, Load: Idle},
	{Target: "lint-workflows", Tier: Gate, Needs: []Need{actionlint}, Load: Idle,
		Run: []string{`"$(go run ./testing/tools/build actionlint)"`}},
	{Target: "test-failpoints", Tier: Gate, Reads: Product, Load: Idle,
		Run: []string{goTest + "-tags failpoints ./internal/failpoint"}},
	{Target: "test-models", Tier: Gate, Reads: Models, Load: Idle},

	{Target: "gate-new-home", Tier: Nightly, Needs: nodes, Run: []string{".ci/run --cold"}},
	{Target: "test-full", Tier: Nightly, Needs: everything, // other steps run these packages
		Run: []string{maketest + "-timeout 90m -parallel 3 -except testing/e2e,testing/e2e/sites," +
			"walsurgery,internal/etcd/api,internal/pair/member,testing/e2e/assumptions," +
			"internal/pair/failover,testing/model/explore,testing/model/sim,testing/repo/compat"}},
	{Target: "test-versions", Tier: Nightly, Needs: servers, Reads: Product,
		Run: []string{maketest + "-name test-versions -parallel 3 " + versioned}},
	// The two slowest tests of the ConfigMap are left to test-kubernetes-full.
	{Target: "test-stores", Tier: Nightly, Needs: []Need{apt, node, kubernetes}, Reads: Product,
		Run: []string{withAPI + maketest + "-name test-stores -parallel 3 " +
			"-skip '^Test(ConformanceNamed|PlaceOnRealEtcd)$' ./arbiter/... ./testing/e2e/stores"}},
	{Target: "test-race", Tier: Nightly, Needs: []Need{compiler}, Reads: Product,
		Run: []string{maketest + "-name test-race -race -short -skip '" + slowWithRace + "' " +
			concurrent + " ./testing/e2e"}},
	{Target: "test-stories", Tier: Nightly, Needs: everything, Reads: Product,
		Run:   []string{"TWOK_E2E=full " + withAPI + goTest + "./testing/e2e -run '^Test[{part}]'"},
		Parts: []string{"A-E", "F", "G-L", "M-Q", "R", "S-Z"}},
	// Neither is idle: proof has a budget of time, and Go takes a starved fuzzer for one that hangs.
	{Target: "proof", Tier: Nightly, Reads: Models},
	{Target: "fuzz", Tier: Nightly, Reads: Models},
	{Target: "test-cgroup2", Tier: Nightly, Needs: nodes, Reads: Product, Load: Light, Make: deb,
		Run:   []string{onMachine + "-run ^TestGuest{part}"},
		Parts: []string{"Podman", "StaticPod", "Docker", "Quadlet"}},
	{Target: "test-safety", Tier: Nightly, Needs: namespaces, Reads: Product, Load: Light,
		Make: scenarios, Run: []string{"bin/scenario --twok bin/twok --dir bin/safety/restart"}},
	{Target: "test-safety-live", Tier: Nightly, Needs: namespaces, Reads: Product, Load: Light,
		Make: scenarios,
		Run:  []string{"bin/scenario --twok bin/twok --takeover live --dir bin/safety/live"}},
	{Target: "test-network", Tier: Nightly, Needs: namespaces, Reads: Product, Load: Light, Run: []string{
		"TWOK_SAFETY=1 " + goTest + "./testing/lab/network ./testing/lab/cluster ./testing/lab/disk",
		"TWOK_SAFETY=1 " + goTest + "./testing/chaos/scenario " +
			"-run 'TestSafety/^cut-both$/pair/3.7/serve/signal'"}},
	{Target: "test-wal-long", Tier: Nightly, Needs: servers, Reads: Models, Load: Light,
		Run: []string{"TWOK_LONG=1 " + maketest + "-name test-wal-long -timeout 2h ./walsurgery"}},
	{Target: "test-nodeloss-race", Tier: Nightly, Needs: []Need{kubernetes, compiler}, Reads: Product,
		Run: []string{"CGO_ENABLED=1 " + nodeloss + "-race"}},
	{Target: "mutants-nodeloss", Tier: Nightly, Needs: []Need{kubernetes}, Reads: Product,
		Run: []string{nodeloss + "-parallel 10 -run '^TestMutants$' -mutants"}},
	{Target: "rules", Tier: Nightly, Reads: Models, Load: Idle},
	{Target: "mutants", Tier: Nightly, Reads: Models, Load: Idle,
		Make:  "mutants MUTANTS='-part {part}'",
		Parts: []string{"1-of-4", "2-of-4", "3-of-4", "4-of-4"}},

	{Target: "test-packages", Tier: CheckAll, Needs: machines, Make: "dist", Run: []string{
		"TWOK_DIST=$PWD/dist " + goTest + "./build/dist",
		"TWOK_DIST=$PWD/dist " + goTest + "./testing/e2e/machines -run '^Test(Package|FormerArbiter)'"}},
	{Target: "test-platforms-full", Tier: CheckAll, Needs: nodes, Reads: Product, Make: deb,
		Run: []string{onMachine + "-parallel 3 -run ^TestPlatform"}},
	{Target: "test-routine-full", Tier: CheckAll, Needs: machines, Reads: Product, Make: deb,
		Run: []string{"TWOK_ROUTINE=full " + onMachine + "-run ^TestRoutine"}},
	{Target: "test-remedies", Tier: CheckAll, Needs: machines, Reads: Product, Make: deb,
		Run: []string{onMachine + "-run ^TestRemedies"}},
	{Target: "test-restore", Tier: CheckAll, Needs: machines, Make: deb,
		Run: []string{onMachine + "-run ^TestRestore"}},
	{Target: "test-grow-full", Tier: CheckAll, Needs: machines, Make: deb,
		Run: []string{onMachine + "-run ^TestGrow"}},
	// The busy machine comes last and alone, because it would starve the others.
	{Target: "test-leader-full", Tier: CheckAll, Needs: namespaces, Reads: Product, Run: []string{
		"TWOK_LEADER=1 " + onSites + "-parallel 6 -run ^TestLeader -skip BusyMachine",
		"TWOK_LEADER=1 " + onSites + "-run ^TestLeaderBusyMachine"}},
	// Three clusters with API servers saturate two cores, and the proxies would react to that.
	{Target: "test-links", Tier: CheckAll, Needs: clusters, Reads: Product, Run: []string{
		links + "-parallel 2 -run ^TestLinksCommands",
		links + "-parallel 5 -run ^TestLinks -skip Commands"}},
	{Target: "test-proxy-full", Tier: CheckAll, Needs: clusters, Reads: Product, Make: twok, Run: []string{
		withAPI + onSites + "-run ^TestProxy",
		"TWOK_KUBERNETES=proxy " + stand + "-run KubeletBehindProxy"}},
	{Target: "test-kubernetes-full", Tier: CheckAll, Needs: clusters, Reads: Product, Load: Light,
		Make: twok, Run: []string{
			withAPI + goTest + "./arbiter/configmap -run '^Test(ConformanceNamed|PlaceOnRealEtcd)$'",
			withAPI + goTest + "./testing/kubernetes",
			"TWOK_KUBERNETES=full " + stand}},
	// Two kubeadm clusters with their workloads overload two cores, so each of these runs alone.
	{Target: "bench-database", Tier: CheckAll, Needs: nodes, Reads: Product, Make: deb,
		// Only these plays can fail. make bench has the others, and stock Kubernetes.
		Run: []string{"TWOK_DATABASE=1 " + kubeadm + "-run '^$' -bench Database/twok -benchtime 1x " +
			"-plays '/page/|short-cut/defaults'"}},
	{Target: "test-kubeadm", Tier: CheckAll, Needs: nodes, Reads: Product, Make: deb,
		Run: []string{kubeadm + "-run '^Test{part}$'"},
		Parts: []string{"PassingFaults", "TwoSites", "KubeadmCommands", "LikeTalos", "Applications",
			"UnseenLosses", "ApplicationsOnThreeSites", "IPv6", "WithoutKubeProxy", "Kubespray",
			"FromLastRelease", "BesideLastRelease", "FromOneNode", "Restore"}},
	{Target: "test-patroni", Tier: CheckAll, Needs: machines, Reads: Product, Load: Light, Make: deb,
		Run: []string{onMachine + "-run ^TestPatroni"}},
	{Target: "test-upgrade", Tier: CheckAll, Reads: Product, Load: Light,
		Run: []string{"TWOK_UPGRADE=1 " + goTest + "./testing/repo/compat -run Upgrade"}},
	{Target: "test-endpoints", Tier: CheckAll, Needs: clusters, Reads: Product, Load: Light,
		Run: []string{withAPI + onSites + "-run ^TestEndpoints"}},
	{Target: "test-clouds", Tier: CheckAll, Needs: []Need{node}, Reads: Product, Load: Light, Run: []string{
		"go run ./testing/tools/build azurite; go run ./testing/tools/build fake-gcs-server",
		"TWOK_TEST_CLOUDS=1 " + goTest + "./testing/e2e/stores -run ^TestCloud"}},
	{Target: "test-oldest", Tier: CheckAll, Reads: Product, Load: Light, Run: []string{
		"go run ./testing/tools/build etcd $(cd testing/tools && ls -d etcd-3.*.* | sed s/etcd-//)",
		"TWOK_OLDEST=1 " + goTest + "./testing/e2e -run 'OldestReleases|PromotionThatIsNotStored'",
		"TWOK_OLDEST=1 " + goTest + "./testing/e2e/assumptions -run Messages"}},
}
