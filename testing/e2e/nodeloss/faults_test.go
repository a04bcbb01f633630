package nodeloss

// mutant is a planted fault, with the scenario that must notice it, and the words of its failure.
// A mutant with the name of a row of the table of refusals takes that row away.
type mutant struct{ name, scenario, failure string }

var mutants = []mutant{
	{"off", "Modes", "forbidden: suspect a"},
	{"observe", "Modes", "forbidden: mark web"},
	{"own-node", "VerdictsOfOthers", "forbidden: fence b"},
	{"not-lost", "VerdictsOfOthers", "forbidden: mark writesdb"},
	{"reached", "VerdictsOfOthers", "forbidden: mark answersdb"},
	{"never-reached", "VerdictsOfOthers", "forbidden: fence unseen"},
	{"starting", "NodesThatDoNotComeUp", "w had no time to start"},
	{"stalled", "StalledNode", "forbidden: fence a"},
	{"csi-driver", "CSIDriver", "forbidden: fence a"},
	{"exempt", "NodesThatKeepTheirPods", "forbidden: stand-in exemptweb"},
	{"cordoned", "NodesThatKeepTheirPods", "forbidden: stand-in cordonedweb"},
	{"shut-down", "NodesThatKeepTheirPods", "forbidden: stand-in stoppedweb"},
	{"spared", "NodesThatKeepTheirPods", "forbidden: stand-in uncordonedweb"},
	{"operator", "Replacement", "forbidden: mark operated"},
	{"last-endpoint", "Replacement", "forbidden: mark last"},
	{"no-command", "Replacement", "forbidden: fence a"},
	{"only-once", "Replacement", "forbidden: stand-in hostpath"},
	{"schedulable", "NoRoomForAStandIn", "forbidden: delete db"},
	{"enough", "ScaledDownWithoutAController", "forbidden: try web"},
	{"too-early", "Labels", "forbidden: stand-in web"},
	{"etcd-unknown", "StatesOfEtcd", "forbidden: fence a"},
	{"maintenance", "StatesOfEtcd", "forbidden: fence a"},
	{"voter", "StatesOfEtcd", "forbidden: fence a"},
	{"by-hand", "NodesThatAreNotFenced", "forbidden: fence manual"},
	{"no-gain", "NodesThatAreNotFenced", "forbidden: fence a"},
	{"false-proof", "NodesThatAreNotFenced", "forbidden: fence doubted"},
	{"left-alone", "Fence", "forbidden: mark never"},
	{"no-proof", "Fence", "forbidden: delete db"},
	{"cannot-move", "Fence", "forbidden: delete local"},
	{"stranded", "OtherLostNode", "forbidden: delete db"},
	{"not-settled", "Fence", "not 2 s after a graceful deletion"},
	{"would-evict", "Fence", "forbidden: mark-node w"},
	{"stale-apiserver", "Fence", "forbidden: power-on w"},
	{"fence-pending", "UnreliableCommand", "forbidden: power-on a"},
	{"readiness-unknown", "MarksAfterAReturn", "forbidden: restore cold"},

	{"any-version-edit", "Preconditions", "no precondition: mark"},
	{"any-version-annotate", "Preconditions", "no precondition: suspect"},
	{"any-version-delete", "Preconditions", "no precondition: delete"},
	{"any-version-heartbeat", "Preconditions", "no precondition: heartbeat"},
	{"no-dry-run", "Sidecar", "forbidden: stand-in web"},
	{"early-taint", "Sidecar", "without proof: patch nodes"},
	{"no-hold", "Hold", "the command runs without a hold"},
	{"no-second-check", "Hold", "the command runs against the only copy"},
	{"no-grace", "Fence", "not 2 s after a graceful deletion: force"},
	{"force-every-pod", "Fence", "forbidden: force bare"},
	{"no-execute", "Fence", "the first pod of never is deleted"},
}

// plantings change internal/nodeloss. Each text occurs once in its file, and @ stands for it.
var plantings = []struct{ file, text, with string }{
	{"refusals.go", "row.holds(p)", `@ && !planted(row.name)`},
	// A node that is not probed counts as reached, which is the second defence of the own one.
	{"probes.go", "n.Name == self", `@ && !planted("own-node")`},
	{"write.go", "edits ...kube.Edit) error {", `@ w.read = unless("any-version-edit", w.read)`},
	{"write.go", "texts map[string]string) error {",
		`@ w.read = unless("any-version-annotate", w.read)`},
	{"write.go", "= w.read.ResourceVersion\n",
		`= unless("any-version-delete", w.read).ResourceVersion;`},
	{"write.go", `name != ""`, `@ && !planted("no-dry-run")`},
	{"heartbeat.go", "kube.VersionOf(n)", `unless("any-version-heartbeat", @)`},
	{"command.go", "voters > 1", `@ || planted("no-hold")`},
	{"command.go", "c.checkEtcd(ctx, node); err != nil", `@ && !planted("no-second-check")`},
	{"write.go", "int(graceSeconds)", `unless("no-grace", @)`},
	{"proof.go", "case kube.IsTerminating(p)", `@ || planted("force-every-pod")`},
	{"refusals.go", "!p.isSettled(p.a.pod())", `@ && !planted("force-every-pod")`},
}

// switchboard is one more file of that package, so that one program has all mutants.
const switchboard = `package nodeloss

import (
	"os"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func planted(name string) bool { return os.Getenv("TWOK_MUTANT") == name }

func unless[T int | metav1.ObjectMeta](name string, value T) (zero T) {
	if planted(name) {
		return zero
	}
	return value
}

func init() {
	if planted("early-taint") {
		kinds[stopScheduling] = kinds[disconnect]
	}
	if planted("no-execute") {
		outOfService.Effect = "NoExecute"
	}
}
`
