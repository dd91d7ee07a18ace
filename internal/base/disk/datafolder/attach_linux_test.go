package datafolder

import (
	"path/filepath"
	"syscall"
	"testing"

	"farm/internal/base/disk"
)

// A child process has a copy of each descriptor until it calls exec.
func TestUnlockWhileAChildStarts(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lock")
	f, err := Lock(path, disk.ExclusiveLock)
	if err != nil {
		t.Fatal(err)
	}
	inherited, err := syscall.Dup(int(f.Fd()))
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(inherited)
	Unlock(f)
	f, err = Lock(path, disk.ExclusiveLock)
	if err != nil {
		t.Fatal(err)
	}
	Unlock(f)
}
