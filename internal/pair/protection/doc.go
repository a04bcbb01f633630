// Package protection says whether a pair is protected, from the reports of its two agents.
// `twok status`, the notifications, the watcher's check and `twok pair join` all ask [Gap], so they
// cannot disagree.
package protection
