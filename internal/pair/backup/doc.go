// Package backup is the format of a pair's backups: encrypted snapshots, and the segments of a lone
// member's log. Package keeper decides when they are written, and logcopy writes and applies the
// segments.
//
//	repo := backup.Repository{Store: store, Keys: keys}
//	items, err := repo.List(ctx, backup.Snapshots)
//	err = repo.Fetch(ctx, items[len(items)-1], file)
//
// # Format
//
// An object's name says all that a listing needs ([Item]), so there is no index that could disagree
// with the objects. Its content is compressed with zstd and encrypted with age. For a snapshot,
// "age -d -i KEY | zstd -d" yields the file that etcdctl would have saved.
//
// The zstd stream begins with a skippable frame, which holds an HMAC of the name. age alone would
// let anybody who knows the public key write a backup, and would not notice a renamed one.
//
// # Invariants
//
//  1. No name is written twice, so nothing is overwritten.
//  2. Only what was written with the key, under this very name, is read without an error.
//  3. Memory does not grow with the size of a snapshot.
//  4. [Expired] names only objects of one record, and never that record's newest whole snapshot.
package backup
