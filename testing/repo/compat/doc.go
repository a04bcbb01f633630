// Package compat has no code, only the tests that nothing released breaks. Additions pass without
// any change here. A deliberate break needs a row in breaks_test.go, and its step in the changelog.
//
//	go test ./testing/repo/compat                               # against the files in testdata
//	TWOK_UPGRADE=1 go test ./testing/repo/compat -run Upgrade   # with the released programs
//
// The first command needs no git history. With -short it leaves out the real pair and the node of
// `twok kubeadm`, which needs root. The second one builds the release from git into the cache of
// tools.
//
// # What is checked
//
// Each directory of testdata is a released commit. Only that of 0.5.0 has api and surface.txt:
//
//   - api: the exported declarations of arbiter/..., rejoin and walsurgery, as Go source without
//     bodies. apidiff compares them with today's packages. Each internal type that a caller can
//     reach, by an alias, a field or a signature, is there with its fields and methods, under a
//     name such as api_Dialer.
//   - surface.txt: one fact a line. Commands, flags, defaults, variables, cuts and exit codes are
//     read from --help, and make targets from the Makefile. Routes, metrics and JSON fields with
//     their types are those of a tour: a real pair under the program fails over, is paused, drained
//     and forced, and each command runs with --json. Beside it a second pair gets a proxy and a
//     hand-over, three members get `twok leader`, and `twok endpoints` gets a fake of the API.
//     `twok service install` needs root and systemd, so its files and JSON fields are those that
//     its help names. `twok kubeadm` runs on a node that is made of namespaces, with stand-ins for
//     systemd, the kubelet and the API. The tour also notes the names of the agent's files.
//   - stored: records, tokens, twok-memory.json and the arbiter server's directory, as that
//     commit's program wrote them on the tour. Each must open and be written again with every
//     field. (long-reason is from that commit's arbiter.Fit and arbiter.Encode.) Each
//     service must start on the settings that the installer printed, `twok leader` must read the
//     stored weights, and `twok endpoints` the stored slices.
//   - stored/*/reports.json and stored/digest: the keys below /twok/agent/, and /twok/digest in
//     each state, with the database of its digest. Each must be read and written again with every
//     field, and that database must have the same digest.
//   - stored/forced/forced.json: /twok/forced. It must be read and written again with every field.
//   - stored/lost-writes: a member's note of lost writes, before and after its acknowledgement,
//     and its report with lost_writes. An agent must report the note until it is acknowledged.
//   - stored/watcher: what that commit's code writes for a watcher. The key below /twok/hold/ must
//     keep the token from being written, and the one below /twok/preferred/ must prefer its member.
//     A test of internal/nodeloss must read the annotations of the Nodes with every field, go on
//     from each state of a loss, and put the released pod back as it was.
//   - stored/join: a join token, with the URL, the CA and the token of an arbiter that no longer
//     exists. A test of internal/install must read those from it, and write the same bytes again.
//   - stored/kubeadm: the node's files and the cluster's objects, in each phase of --endpoints.
//     Today's program must run the stored units, read the annotations, write the state file again
//     with every field, and take every change back. The node's etcd is external.
//
// A JSON field that is left out when empty may not show on one tour. Then a struct anywhere in the
// program must still declare it, beside one of its released neighbours. The test logs those fields.
// An internal type in the Go API may move and change its name, because no caller can write that.
// What a flag does and what a field means is for the tests of each command.
//
// # Adding a release
//
//	go test ./testing/repo/compat -run Record -record COMMIT
//
// This builds the commit, takes it on the tour, and writes testdata/COMMIT. Read the files and
// commit them. Before that, give each new command with --json and each new route a step in
// tour_test.go, tour_side_test.go or kubeadm_test.go. Record as root, on a machine without
// /etc/twok and /etc/twok-arbiter. With -run Record/api it writes only the API, and with
// -run Record/watcher only stored/watcher. Also name the commit in released_test.go of
// testing/kubernetes/kubeadm, and in tools.go of testing/bench/experiment.
// Never take anything out of a release's stored files.
package compat
