package consensus

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// CheckLogStore returns an error if Start would refuse kind as the log store of dir. It writes
// nothing.
func CheckLogStore(dir, kind string) error {
	if kind != "" && kind != LogStoreWAL && kind != LogStoreBoltDB {
		return fmt.Errorf("the log store must be %s or %s, not %q", LogStoreWAL, LogStoreBoltDB, kind)
	}
	if _, err := os.Stat(filepath.Join(dir, kindFile)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	_, err := resolveKind(dir, kind)
	return err
}
