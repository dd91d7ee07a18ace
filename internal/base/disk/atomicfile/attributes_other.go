//go:build !unix

package atomicfile

import "io/fs"

// copyAttributes reports that the temporary file cannot get the rights of the old file on this
// system.
func (*File) copyAttributes(fs.FileInfo) bool { return false }
