package named

import (
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync"
	"syscall"
	"time"
)

// Some file systems record only whole seconds, so a file can change twice without a new time. Its
// content then counts too.
const (
	// maxCoarseBytes is the size up to which such a file is read.
	maxCoarseBytes = 1 << 20
	// settleTime is the age from which any change of such a file gives it a new time, so that its
	// state can be cached.
	settleTime = time.Minute
	// maxSettled is the number of such files that a process does not read again.
	maxSettled = 1024
)

// fileState returns the state of a regular file: a hash of its metadata, and of its content if the
// file is small and has coarse times. The hash omits the device, whose number differs between the
// machines that share the file.
func fileState(path string, info fs.FileInfo) uint64 {
	inode, changed := identify(info)
	facts := fmt.Sprintln(info.Size(), uint32(info.Mode()), info.ModTime().UnixNano(), inode, changed)
	sum := sha256.New()
	_, _ = io.WriteString(sum, facts) // a hash has no errors
	// A fraction of a second shows that the file system has precise times.
	if changed%int64(time.Second) != 0 || info.Size() > maxCoarseBytes {
		return shortSum(sum)
	}
	if state, found := settled.get(facts + path); found {
		return state
	}
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // it may have become a pipe
	if err != nil {
		return shortSum(sum)
	}
	defer f.Close()
	_, err = io.Copy(sum, io.LimitReader(f, maxCoarseBytes))
	if err == nil && time.Since(time.Unix(0, changed)) > settleTime {
		settled.put(facts+path, shortSum(sum))
	}
	return shortSum(sum)
}

// settled has the states of old files with coarse times, such as the programs of a system image.
var settled stateCache

type stateCache struct {
	mu     sync.Mutex
	states map[string]uint64
}

func (c *stateCache) get(key string) (state uint64, found bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	state, found = c.states[key]
	return state, found
}

func (c *stateCache) put(key string, state uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.states == nil || len(c.states) == maxSettled {
		c.states = map[string]uint64{}
	}
	c.states[key] = state
}
