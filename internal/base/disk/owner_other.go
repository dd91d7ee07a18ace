//go:build !unix

package disk

import "io/fs"

// This system has no numbers for users. os.Geteuid returns -1 there, so no file changes, and none
// belongs to the caller.

func ownerFromInfo(fs.FileInfo) Owner { return Owner{} }

func hasHardLinks(fs.FileInfo) bool { return false }
