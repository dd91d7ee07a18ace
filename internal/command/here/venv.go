package here

import (
	"os"
	"path"
	"strings"
)

// This file recognizes the virtual environments of Python and conda on this machine.

// VirtualEnvOf returns the folder of a virtual environment if program is its interpreter or its
// activate script, and otherwise "". On a worker without that folder, such a file would silently
// use other packages.
func VirtualEnvOf(program string) string {
	base := path.Base(program)
	isInterpreter := strings.HasPrefix(base, "python") || strings.HasPrefix(base, "pypy") || base == "R" || base == "Rscript"
	if !isInterpreter && base != "activate" {
		return ""
	}
	folder := path.Join(path.Dir(program), "..")
	for _, sign := range []string{"pyvenv.cfg", "conda-meta"} {
		if _, err := os.Stat(path.Join(folder, sign)); err == nil {
			return folder
		}
	}
	return ""
}
