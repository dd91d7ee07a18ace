//go:build !linux && !darwin

package named

import "io/fs"

func identify(info fs.FileInfo) (inode uint64, changed int64) { return 0, info.ModTime().UnixNano() }
