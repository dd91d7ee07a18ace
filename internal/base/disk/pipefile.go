package disk

import (
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
)

// This file reads small files with secrets or settings that may be pipes, as in
// --secret <(command). A pipe has its content only once, so the process remembers it.

// pipe is a file that is not regular, and the result of reading it.
type pipe struct {
	info os.FileInfo
	read func() ([]byte, error)
}

var (
	pipesMu sync.Mutex
	pipes   []pipe
)

// ReadFileOrPipe returns the content of a file, or an error if it has more than limit bytes. It
// reads a regular file at each call. The caller must not change the result.
func ReadFileOrPipe(path string, limit int) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil || info.Mode().IsRegular() || info.IsDir() {
		return readFile(path, limit)
	}
	pipesMu.Lock()
	i := slices.IndexFunc(pipes, func(p pipe) bool { return os.SameFile(p.info, info) })
	if i < 0 {
		i = len(pipes)
		readOnce := sync.OnceValues(func() ([]byte, error) { return readFile(path, limit) })
		pipes = append(pipes, pipe{info: info, read: readOnce})
	}
	read := pipes[i].read
	pipesMu.Unlock()
	return read()
}

func readFile(path string, limit int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, int64(limit)+1))
	if len(b) > limit {
		return nil, fmt.Errorf("%s has more than %d bytes", path, limit)
	}
	return b, err
}
