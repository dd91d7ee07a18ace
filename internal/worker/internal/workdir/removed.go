package workdir

import (
	"errors"

	"golang.org/x/sys/unix"
)

// maxExamined is the number of input files, and of shared files, that Removed examines.
const maxExamined = 16

// Removed returns the name of one attached file or folder that the call has removed, or "" if it
// finds none.
func (f *Folder) Removed() string {
	for _, files := range []map[string]*placedFile{f.input, f.shared} {
		examined := 0
		for name, p := range files {
			if p.origin != nil || name == stdinName { // the user has not attached it
				continue
			}
			if _, err := stampAt(unix.AT_FDCWD, f.path+"/"+name); errors.Is(err, unix.ENOENT) {
				return name
			}
			examined++
			if examined == maxExamined {
				break
			}
		}
	}
	return ""
}
