// Package unprivileged runs a program only to read its answer, such as etcd's version. The file may
// belong to a container or to another user, so it must not get the privileges of its caller.
//
//	out, err := unprivileged.Output(ctx, "/proc/4711/exe", "--version")
//
// # Invariants
//
//  1. The program gains no privileges by a set-user-ID bit or by file capabilities. It has no
//     variables, no input and no terminal.
//  2. A caller that is not root passes on its user, but none of its capabilities.
//  3. Root runs it as the user nobody, without groups and capabilities. Where root may create
//     namespaces, the program also has no network, sees no other process, and leaves none behind.
//  4. Root that may not change its user runs only a file of its own mounts that only root can
//     write. For any other file it gets [ErrOnlyAsRoot].
//  5. The file is opened once, so the file that was examined is the one that runs.
//
// testing/repo/layout lists each other place at which twok starts a program. Those programs keep
// their privileges, and [Tamperable] says whether that is safe.
package unprivileged
