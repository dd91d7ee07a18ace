package remote

import (
	"debug/elf"
	"io"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
)

// Hosts run a copy of this binary, which may be linked with the C library of this machine. This
// file finds the version that the binary needs, so that farm can tell why a host cannot run it.

// staticBuild is the command that builds a farm which needs no C library.
const staticBuild = `"CGO_ENABLED=0 go install ./cmd/farm"`

// glibc is a version of the GNU C library, such as {2, 28}. It is nil if it is unknown, or not
// needed.
type glibc []int

func parseGlibc(text string) (version glibc) {
	for part := range strings.SplitSeq(text, ".") {
		n, err := strconv.Atoi(part)
		if err != nil {
			return nil
		}
		version = append(version, n)
	}
	return version
}

func (v glibc) String() string {
	var parts []string
	for _, n := range v {
		parts = append(parts, strconv.Itoa(n))
	}
	return strings.Join(parts, ".")
}

func (v glibc) before(other glibc) bool { return slices.Compare(v, other) < 0 }

// neededGlibc returns the oldest version with which an executable starts.
func neededGlibc(executable io.ReaderAt) (needed glibc) {
	file, err := elf.NewFile(executable)
	if err != nil {
		return nil
	}
	libraries, _ := file.DynamicVersionNeeds() // a static executable has no such section
	for _, library := range libraries {
		for _, need := range library.Needs {
			if version := parseGlibc(strings.TrimPrefix(need.Dep, "GLIBC_")); needed.before(version) {
				needed = version
			}
		}
	}
	return needed
}

// libraryAdvice returns a remedy for a binary that does not start on a host, or "".
func libraryAdvice() string {
	info, ok := debug.ReadBuildInfo()
	if !ok || !slices.Contains(info.Settings, debug.BuildSetting{Key: "CGO_ENABLED", Value: "1"}) {
		return ""
	}
	return "; if that host has another C library than this machine, build farm with " + staticBuild
}
