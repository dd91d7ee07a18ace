package zones

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// A confined child process cannot open the time zone database of the system. So its parent packs
// the database into a file in memory (Share), and the child maps that file (Adopt).

// sharedVariable tells a child process the descriptor of the database.
const sharedVariable = "FARM_ZONES_FD"

// Share prepares cmd so that its process can use the database of the system without opening a file.
// The process must call Adopt. The caller must call release after it has started the process.
func Share(cmd *exec.Cmd) (release func(), err error) {
	var packed []byte
	var reading sync.WaitGroup
	// Read in another goroutine, because the caller's thread may be confined, and unable to open
	// files.
	reading.Go(func() { packed, err = packedSystem() })
	reading.Wait()
	if err != nil || packed == nil {
		return func() {}, err
	}
	fd, err := unix.MemfdCreate("zones", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("pass on the time zones: %w", err)
	}
	f := os.NewFile(uintptr(fd), "time zones")
	if _, err := f.Write(packed); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	cmd.ExtraFiles = append(cmd.ExtraFiles, f)
	// ExtraFiles get the descriptors after standard error.
	cmd.Env = append(cmd.Env, fmt.Sprint(sharedVariable, "=", unix.Stderr+len(cmd.ExtraFiles)))
	return func() { _ = f.Close() }, nil // the file is only in memory
}

// lastPacked is the newest result of packedSystem.
var lastPacked struct {
	sync.Mutex
	path, version string
	changed       time.Time
	zip           []byte
}

// packedSystem returns the database of the system as a zip file, or nil if the built-in one
// applies. It reads the zones again after an update.
func packedSystem() ([]byte, error) {
	db := systemDatabase()
	if db == nil {
		return nil, nil
	}
	last := &lastPacked
	last.Lock()
	defer last.Unlock()
	if last.path != db.path || last.version != db.version || !last.changed.Equal(db.changed) {
		packed, err := Pack(db.files, db.version)
		if err != nil {
			return nil, fmt.Errorf("read the time zones in %s: %w", db.path, err)
		}
		last.path, last.version, last.changed = db.path, db.version, db.changed
		last.zip = packed
	}
	return last.zip, nil
}

// Adopt makes time.LoadLocation fall back to the database that the parent process has passed with
// Share, and then to the built-in one. It leaves no open descriptor.
func Adopt() error {
	if err := checkLastResort(setLastResort); err != nil {
		return err
	}
	text, shared := os.LookupEnv(sharedVariable)
	if !shared {
		fallBackTo(builtIn) // the program may also import time/tzdata
		return nil
	}
	fd, err := strconv.Atoi(text)
	var stat unix.Stat_t
	if err := errors.Join(err, os.Unsetenv(sharedVariable), unix.Fstat(fd, &stat)); err != nil {
		return fmt.Errorf("time zones: %w", err)
	}
	packed, err := unix.Mmap(fd, 0, int(stat.Size), unix.PROT_READ, unix.MAP_SHARED)
	if err := errors.Join(err, unix.Close(fd)); err != nil {
		return fmt.Errorf("time zones: %w", err)
	}
	fallBackTo(sync.OnceValue(func() fs.FS {
		r, err := zip.NewReader(bytes.NewReader(packed), stat.Size)
		if err != nil {
			panic(err) // Pack has written it
		}
		return r
	}), builtIn)
	return nil
}
