package argv

import (
	"encoding/json"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// pathEnds are the characters that separate a path from other text, in a script or in an argument
// such as --out=a/b.
const pathEnds = "\t\n `;&|<>()=,:"

// MaxFolders is the greatest number of folders that a worker creates for a command.
const MaxFolders = 100

// folderOption matches the options after which programs expect a folder for their output.
var folderOption = regexp.MustCompile(`^-[oOdCP]$|^-.*(out|dir|dest|folder)`)

// token is a part of a command line that can be a path: the text between two of pathEnds. A value
// of the input is never split, even if it contains such characters.
type token struct {
	text     string
	hasValue bool // a part of the text comes from the input
}

// Folder is a folder that a command line names.
type Folder struct {
	Name     string
	IsParent bool // the line names only paths in it, and never the folder itself
}

// Folders returns the relative folders that the line for an input expects to exist. These are the
// part of a path before its last slash, and a fixed word after a folderOption, as in "-o reports".
// No other word counts as a folder, because the command may want to create it. A line with mkdir
// expects no folders.
func (t *Template) Folders(input json.RawMessage, number int64) ([]Folder, error) {
	if IsFailing(input) {
		return nil, nil
	}
	line, err := t.fill(input, number)
	if err != nil {
		return nil, err
	}
	var folders []Folder
	previous := "" // the text of the token before
	namedPaths := map[string]bool{}
	for _, tok := range tokens(line) {
		namedPaths[path.Clean(tok.text)] = true
		if !tok.hasValue && path.Base(tok.text) == "mkdir" {
			return nil, nil
		}
		folder, _ := path.Split(tok.text)
		if !tok.hasValue && folderOption.MatchString(previous) {
			folder = tok.text
		}
		folder = path.Clean(folder)
		// Keep only the folders below the one in which the command runs.
		if folder != "." && filepath.IsLocal(folder) {
			folders = append(folders, Folder{Name: folder})
		}
		previous = tok.text
	}
	for i, f := range folders {
		folders[i].IsParent = !namedPaths[f.Name]
	}
	slices.SortFunc(folders, func(a, b Folder) int { return strings.Compare(a.Name, b.Name) })
	return slices.Compact(folders), nil
}

// tokens splits a filled line at pathEnds, between its arguments, and between the values of a row.
func tokens(line [][]word) []token {
	all := []token{{}}
	// add continues the last token with the first part, and begins a token with each further part.
	add := func(parts []string, isValue bool) {
		for i, part := range parts {
			if i > 0 {
				all = append(all, token{})
			}
			last := &all[len(all)-1]
			last.text += part
			last.hasValue = last.hasValue || isValue
		}
	}
	for _, arg := range line {
		for _, w := range arg {
			parts := w.values
			if !w.isValue {
				parts = strings.Split(pathEndsToSpaces.Replace(w.text), " ")
			}
			add(parts, w.isValue)
		}
		all = append(all, token{})
	}
	return slices.DeleteFunc(all, func(t token) bool { return t.text == "" })
}

// pathEndsToSpaces replaces each of pathEnds by a space. Quotes vanish, because a path goes on
// after them.
var pathEndsToSpaces = func() *strings.Replacer {
	pairs := []string{`"`, "", "'", ""}
	for _, c := range pathEnds {
		pairs = append(pairs, string(c), " ")
	}
	return strings.NewReplacer(pairs...)
}()

// IsWithin reports whether name, which comes from a Folder, is folder or lies below it. folder is a
// path in the notation of this machine.
func IsWithin(name, folder string) bool {
	return strings.HasPrefix(name+"/", filepath.ToSlash(filepath.Clean(folder))+"/")
}
