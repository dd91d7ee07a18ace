//go:build !linux && !darwin

package here

import (
	"errors"
	"os"

	"farm/internal/api"
)

const openSafely = 0

var errSystem = errors.New("--here needs Linux or macOS")

func identify(string) (*api.FileID, error) { return nil, errSystem }

func umask() *uint32 { return nil }

func storageOf(string) storage { return unsharedLocks }

func tryLock(*os.File, int64, int64) (bool, error) { return false, errSystem }

func lockByteAndTestRange(*os.File, int64, int64, int64) (bool, error) { return false, errSystem }
