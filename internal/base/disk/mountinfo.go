package disk

import (
	"iter"
	"strings"
)

// This file parses the text of /proc/self/mountinfo. It reads no file.

// Mount is one line of the text.
type Mount struct {
	Device  string   // such as "0:52"
	Root    string   // the folder of the file system that is mounted
	Point   string   // the place at which the process sees that folder
	Type    string   // such as "nfs4"
	Options []string // of the file system
}

// ParseMounts returns the mounts in a text, and skips malformed lines.
func ParseMounts(text string) iter.Seq[Mount] {
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace
	return func(yield func(Mount) bool) {
		for line := range strings.Lines(text) {
			// A line is "ID PARENT DEVICE ROOT POINT … - TYPE SOURCE OPTIONS".
			before, after, _ := strings.Cut(line, " - ")
			mountFields, fsFields := strings.Fields(before), strings.Fields(after)
			if len(mountFields) < 5 || len(fsFields) < 2 { // the source between the type and the options can be empty
				continue
			}
			options := strings.Split(fsFields[len(fsFields)-1], ",")
			mount := Mount{Device: mountFields[2], Root: unescape(mountFields[3]), Point: unescape(mountFields[4]), Type: fsFields[0], Options: options}
			if !yield(mount) {
				return
			}
		}
	}
}
