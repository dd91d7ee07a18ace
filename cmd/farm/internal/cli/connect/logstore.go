package connect

import (
	"os"
	"path/filepath"
	"strings"

	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
)

// logStoreVariable is the environment variable that chooses the log store of a new local farm.
const logStoreVariable = "FARM_LOG_STORE"

// LogStoreArgs returns the arguments that give the nodes of the local farm in dir the log store of
// the environment. An existing farm keeps its log store, and the user gets a message.
func LogStoreArgs(streams *console.Streams, dir string) ([]string, error) {
	kind := os.Getenv(logStoreVariable)
	if kind == "" {
		return nil, nil
	}
	if kind != "wal" && kind != "boltdb" {
		return nil, usage.Errorf("%s=%.100q is unknown: the log stores are wal and boltdb", logStoreVariable, kind)
	}
	entries, _ := os.ReadDir(dir) // a new farm has no folder, and its start reports other errors
	for _, node := range entries {
		// Each node records its log store in this file.
		stored, err := os.ReadFile(filepath.Join(dir, node.Name(), "raft", "log-store"))
		if err == nil && strings.TrimSpace(string(stored)) != kind {
			const text = `the farm in %s keeps its log store, because %s=%s applies only to a new farm; to start a new farm, ` +
				`use "farm dev --dir FOLDER", or stop this farm and remove %[1]s with all its data`
			streams.Message(text, dir, logStoreVariable, kind)
			return nil, nil
		}
	}
	return []string{"--log-store", kind}, nil
}
