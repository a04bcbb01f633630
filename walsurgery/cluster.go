package walsurgery

import "fmt"

// CopyForCluster copies a log that nobody uses into the new directory to, with another cluster ID.
// The copy is synced and verified.
//
// Errors: ErrNoWAL, ErrCorrupt, ErrUnexpectedFormat, or of the file system.
func CopyForCluster(walDir, to string, cluster uint64) (err error) {
	defer guard("copy WAL", walDir, &err)
	md, err := ReadMetadata(walDir)
	if err != nil {
		return err
	}
	if cluster == 0 {
		return fmt.Errorf("copy WAL %s: the new cluster ID is 0", walDir)
	}
	return stage(walDir, to, copier{newID: md.MemberID, cluster: cluster, step: stepRewriteSegment})
}
