//go:build !unix

package disk

import "io/fs"

// This system has no numbers for users. os.Geteuid returns -1 there, so no file changes, and none
// belongs to the caller.

func userOf(fs.FileInfo) Owner { return Owner{} }

func hasSeveralNames(fs.FileInfo) bool { return false }
