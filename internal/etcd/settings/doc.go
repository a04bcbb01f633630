// Package settings works out a command's settings from those of the local etcd.
//
//	local, err := etcdprocess.FindLocal(ctx, "")
//	s := etcdsettings.Take(etcdsettings.Of(local), given) // given is what the user has set
//	url := s.Complete(given).Client.URL
//
// [Take] reads etcd's certificates to choose among its URLs and files. It dials nothing. A
// [Follower] does all of this for a running agent: it finds etcd, and says when etcd has started
// with other settings.
//
// Invariants:
//
//  1. A setting that was given wins. A certificate and its key count as one setting.
//  2. Where the agent's default leads to etcd, the default stays.
//  3. What cannot be taken is a [Problem] that names the setting to give. It does not keep the
//     agent from starting, because a supervised etcd would then not start either.
//  4. The agent verifies a certificate wherever etcd does.
package settings
