//go:build !linux && !darwin

package named

import (
	"context"
	"io/fs"
)

func lockLedger(context.Context) (unlock func()) { return func() {} }

func identify(info fs.FileInfo) (inode uint64, changed int64) { return 0, info.ModTime().UnixNano() }
