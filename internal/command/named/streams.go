package named

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// The client's own streams can be files in its folder, as in "farm run … >out.txt". This file finds
// their paths, so that a Visit does not take their changes for the user's.

// pathsOf returns the paths under which a look has found the file of a stream.
func (s *survey) pathsOf(stream *os.File) (paths []string) {
	streamInfo, err := stream.Stat()
	if err != nil || !streamInfo.Mode().IsRegular() {
		return nil
	}
	for name, info := range s.files {
		if os.SameFile(streamInfo, info) {
			paths = append(paths, name)
		}
	}
	return paths
}

// pipedFiles returns the files that the other commands of this process's pipeline write, as in
// "farm run … | tee out". It follows the pipe of a stream from process to process. It finds nothing
// on systems without /proc.
func pipedFiles(stream *os.File) (paths []string) {
	first, _ := os.Readlink("/proc/self/fd/" + strconv.Itoa(int(stream.Fd()))) // a closed stream leads nowhere
	if !strings.HasPrefix(first, "pipe:") {
		return nil
	}
	readers := map[string]string{} // /proc/PID/fd of each process, by its standard input
	processes, _ := os.ReadDir("/proc")
	for _, p := range processes {
		folder := filepath.Join("/proc", p.Name(), "fd")
		if input, err := os.Readlink(folder + "/0"); err == nil {
			readers[input] = folder
		}
	}
	for pipe := first; strings.HasPrefix(pipe, "pipe:") && readers[pipe] != ""; {
		folder := readers[pipe]
		delete(readers, pipe)                // so that a cycle of pipes ends
		descriptors, _ := os.ReadDir(folder) // the process may have ended
		for _, d := range descriptors {
			target, _ := os.Readlink(filepath.Join(folder, d.Name()))
			// In /proc, the link has the owner's write bit if the descriptor is open for writing.
			if info, err := d.Info(); err == nil && info.Mode()&0o200 != 0 && filepath.IsAbs(target) {
				paths = append(paths, target)
			}
		}
		pipe, _ = os.Readlink(folder + "/1") // its standard output
	}
	return paths
}
