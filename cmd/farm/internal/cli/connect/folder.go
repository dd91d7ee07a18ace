package connect

import (
	"fmt"
	"os"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/localfarm"
)

// LocalDir is the name of the folder with the data of a local farm.
const LocalDir = ".farm"

// IsFolder reports whether path names a folder.
func IsFolder(path string) bool {
	st, err := os.Stat(path)
	return err == nil && st.IsDir()
}

// ErrNoFarm is the error of a verb that only reads when there is no farm.
var ErrNoFarm = fmt.Errorf("%w: neither this folder nor one above it has a local farm (\"farm dev\" starts one; --addr or %s selects another farm)", localfarm.ErrNotRunning, cmdline.AddrEnv)
