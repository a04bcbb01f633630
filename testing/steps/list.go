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

// List has every step, in the order in which they run. docs/running-tests.md says what each checks.
var List = []Step{
	{Target: "test", Tier: Test},

	{Target: "test-proxy", Tier: Gate, Needs: namespaces, Reads: Product},
	{Target: "test-leader", Tier: Gate, Needs: namespaces, Reads: Product},
	{Target: "test-compat", Tier: Gate, Needs: namespaces},
	{Target: "test-pods", Tier: Gate, Needs: clusters, Reads: Product},
	{Target: "test-scenarios", Tier: Gate, Needs: namespaces, Reads: Product},
	{Target: "test-regressions", Tier: Gate, Reads: Product},
	{Target: "test-nodeloss", Tier: Gate, Needs: []Need{kubernetes}, Reads: Product},
	{Target: "test-watch", Tier: Gate, Needs: clusters, Reads: Product},
	{Target: "test-steer", Tier: Gate, Needs: namespaces, Reads: Product},
	{Target: "test-chart", Tier: Gate, Needs: []Need{kubernetes, helm}, Reads: Product},
	{Target: "test-routine", Tier: Gate, Needs: machines, Reads: Product},
	{Target: "test-platforms", Tier: Gate, Needs: machines, Reads: Product},
	{Target: "test-grow", Tier: Gate, Needs: machines},
	{Target: "lint", Tier: Gate, Idle: true},
	{Target: "lint-workflows", Tier: Gate, Needs: []Need{actionlint}, Idle: true},
	{Target: "test-failpoints", Tier: Gate, Reads: Product, Idle: true},
	{Target: "test-models", Tier: Gate, Reads: Models, Idle: true},

	{Target: "gate-new-home", Tier: Nightly, Needs: nodes},
	{Target: "test-versions", Tier: Nightly, Needs: servers, Reads: Product},
	{Target: "test-stores", Tier: Nightly, Needs: []Need{apt, node, kubernetes}, Reads: Product},
	{Target: "test-race", Tier: Nightly, Needs: []Need{compiler}, Reads: Product},
	{Target: "test-stories", Tier: Nightly, Needs: everything, Reads: Product,
		PartSetting: "STORIES=^Test[%s]", Parts: []string{"A-E", "F", "G-L", "M-Q", "R", "S-Z"}},
	{Target: "test-safety", Tier: Nightly, Needs: namespaces, Reads: Product},
	{Target: "test-safety-live", Tier: Nightly, Needs: namespaces, Reads: Product},
	{Target: "test-cgroup2", Tier: Nightly, Needs: nodes, Reads: Product,
		PartSetting: "GUEST=%s", Parts: []string{"StaticPod", "Docker", "Podman", "Quadlet"}},
	{Target: "test-wal-long", Tier: Nightly, Needs: servers, Reads: Models},
	{Target: "test-nodeloss-race", Tier: Nightly, Needs: []Need{kubernetes, compiler}, Reads: Product},
	{Target: "mutants-nodeloss", Tier: Nightly, Needs: []Need{kubernetes}, Reads: Product},
	{Target: "proof", Tier: Nightly, Reads: Models}, // not idle, because it has a budget of time
	{Target: "fuzz", Tier: Nightly, Reads: Models},  // Go takes a starved worker for one that hangs
	{Target: "rules", Tier: Nightly, Reads: Models, Idle: true},
	{Target: "mutants", Tier: Nightly, Reads: Models, Idle: true,
		PartSetting: "MUTANTS=-part %s", Parts: []string{"1-of-4", "2-of-4", "3-of-4", "4-of-4"}},

	{Target: "test-full", Tier: CheckAll, Needs: everything},
	{Target: "test-packages", Tier: CheckAll, Needs: machines},
	{Target: "test-platforms-full", Tier: CheckAll, Needs: nodes, Reads: Product},
	{Target: "test-routine-full", Tier: CheckAll, Needs: machines, Reads: Product},
	{Target: "test-remedies", Tier: CheckAll, Needs: machines, Reads: Product},
	{Target: "test-grow-full", Tier: CheckAll, Needs: machines},
	{Target: "test-oldest", Tier: CheckAll, Reads: Product},
	{Target: "test-upgrade", Tier: CheckAll, Reads: Product},
	{Target: "test-proxy-full", Tier: CheckAll, Needs: clusters, Reads: Product},
	{Target: "test-endpoints", Tier: CheckAll, Needs: clusters, Reads: Product},
	{Target: "test-leader-full", Tier: CheckAll, Needs: namespaces, Reads: Product},
	{Target: "test-links", Tier: CheckAll, Needs: clusters, Reads: Product},
	{Target: "test-kubernetes-full", Tier: CheckAll, Needs: clusters, Reads: Product},
	{Target: "test-clouds", Tier: CheckAll, Needs: []Need{node}, Reads: Product},
	{Target: "test-patroni", Tier: CheckAll, Needs: machines, Reads: Product},
	{Target: "test-kubeadm", Tier: CheckAll, Needs: nodes, Reads: Product,
		PartSetting: "KUBERNETES_FLAGS=-run '^Test%s$$'",
		Parts: []string{"TwoSites", "KubeadmCommands", "IPv6", "Kubespray", "Applications",
			"ApplicationsOnThreeSites", "PassingFaults", "UnseenLosses", "BesideLastRelease",
			"FromLastRelease", "FromOneNode", "WithoutKubeProxy", "LikeTalos"}},
	{Target: "bench-database", Tier: CheckAll, Needs: nodes, Reads: Product,
		PartSetting: "PLAYS=%s", // by fault, so that one run measures twok and its control
		Parts:       []string{"power-loss", "reboot", "partition-20s", "partition-45s", "partition-180s"}},
}
