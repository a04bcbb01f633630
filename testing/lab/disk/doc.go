// Package disk is a real file system, ext4 or xfs, on a loop device that can lose its power or
// fail. It needs root, and a mount namespace that ends with the program: that of network.Enter,
// cluster.Main or lab.InMountNamespace.
//
//	err := disk.Prepare(ctx, os.Stderr)       // gets mkfs; may need the machine's network
//	d, err := disk.New(ctx, disk.XFS, dir)    // mounted at dir, and empty
//	defer d.Close()
//
// Each fault has its way back:
//
//	PowerLoss   what was not synced is gone        the disk is mounted again at once
//	Freeze      writes to the device hang          Thaw
//	ReadOnly    changes fail with EROFS            Repair
//	FailWrites  writes to the device fail (EIO)    Repair
//
// PowerLoss, Repair and Close unmount, so end the processes that use the disk first. A process
// that waits for a frozen disk does not end before Thaw. A Disk is not safe for concurrent use.
//
// The device has no cache of its own. So a power loss takes what the kernel had not written yet,
// and never tears or reorders what it had.
//
// Invariants:
//
//  1. Only a loop device that this package has attached is used, and only its mount is changed.
//  2. Nothing outlasts a killed program. The image is in memory, the device detaches itself at its
//     last close, the mount ends with its namespace, and a freeze ends with the thread that holds
//     it.
//  3. PowerLoss returns an error unless it has lost a write that was not synced.
package disk
