package consensus

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// CheckLogStore returns an error if Start would refuse kind as the Config.LogStore for the folder
// dir. It writes nothing.
func CheckLogStore(dir, kind string) error {
	if kind != anyKind && kind != LogStoreWAL && kind != LogStoreBoltDB {
		return fmt.Errorf("the log store must be %s or %s, not %q", LogStoreWAL, LogStoreBoltDB, kind)
	}
	if _, err := os.Stat(filepath.Join(dir, kindFile)); errors.Is(err, fs.ErrNotExist) {
		return nil // a new folder accepts each kind, and resolveKind would write to it
	}
	_, err := resolveKind(dir, kind)
	return err
}
