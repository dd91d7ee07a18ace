//go:build !unix

package owner

import "io/fs"

// This system has no numbers for users. os.Geteuid returns -1 there, so no file changes, and none belongs to the caller.

func userOf(fs.FileInfo) User { return User{} }

func hasSeveralNames(fs.FileInfo) bool { return false }
