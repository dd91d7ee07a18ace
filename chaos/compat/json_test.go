package compat

import (
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"farm/internal/released"
)

// promises is a set of sentences on which users of a version can rely.
type promises map[string]bool

// checkKeptIn reports each promise of the last release that this version lacks.
func (p promises) checkKeptIn(t *testing.T, now promises) {
	t.Helper()
	if len(p) == 0 {
		t.Fatal("the test has found nothing in the file of the release")
	}
	for _, promise := range slices.Sorted(maps.Keys(p)) {
		if !now[promise] {
			t.Errorf("this holds in release %s, but no longer: %s", released.Last.Version, promise)
		}
	}
}

// fieldsFile lists the fields of --json and -o. It is generated from the structs that the commands
// print.
const fieldsFile = "docs/reference/json.md"

// Each command prints the JSON fields of the last release, with the same types.
func TestReleasedJSONFields(t *testing.T) {
	describeFields(releaseFile(t, fieldsFile)).checkKeptIn(t, describeFields(readFile(t, filepath.Join("../..", fieldsFile))))
}

// The lines of fieldsFile: the heading with the commands, the names of the objects that the next
// table describes, and a row of a table.
var (
	commandsLine = regexp.MustCompile("^## farm (.*)")
	objectsLine  = regexp.MustCompile("^`(.*)`:")
	fieldLine    = regexp.MustCompile("^\\| `(.+?)` \\| (.+?)(, optional)? \\|")
)

func describeFields(page []byte) promises {
	p := promises{}
	var commands, objects []string
	for line := range strings.Lines(string(page)) {
		if match := commandsLine.FindStringSubmatch(line); match != nil {
			commands, objects = strings.Split(match[1], ", "), []string{"the output"}
		}
		if match := objectsLine.FindStringSubmatch(line); match != nil {
			objects = strings.Split(match[1], "`, `")
		}
		match := fieldLine.FindStringSubmatch(line)
		if match == nil {
			continue
		}
		for _, command := range commands {
			for _, object := range objects {
				field := "farm " + command + ": the field " + match[1] + " of " + object
				p[field+" has the type "+match[2]] = true
				if match[3] == "" {
					p[field+" is always present"] = true
				}
			}
		}
	}
	return p
}
