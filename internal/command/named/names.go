package named

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"farm/internal/api"
	"farm/internal/command/shell"
)

// This file turns the words of a command line into names: the paths and patterns that the command
// may use. Only the program knows which arguments are files, so each plausible path counts.

// maxPathBytes is the length of the longest word that farm takes for a path.
const maxPathBytes = 1024

// nameList is the names of one command line, in the order of their first use.
type nameList struct {
	relative bool // relative paths count, because the command runs in the folder of the client
	files    []*api.NamedFile
	byPath   map[string]*api.NamedFile
	replaced map[string]bool // paths that the line has opened with >, so that a later >> keeps no old content
}

func newNameList(relative bool) *nameList {
	return &nameList{relative: relative, byPath: map[string]*api.NamedFile{}, replaced: map[string]bool{}}
}

// add returns the entry for a path, or nil if the path cannot be a file outside the private folders
// of a run.
func (l *nameList) add(name string, scope api.NamedFile_Scope) *api.NamedFile {
	name = cleanPath(name)
	cannotBePath := len(name) > maxPathBytes || !utf8.ValidString(name) || strings.Contains(name, "\x00")
	isPrivate := !l.relative && !path.IsAbs(name)
	if name == "" || name == "/" || cannotBePath || isOfSystem(name) || isPrivate {
		return nil
	}
	file := l.byPath[name]
	if file == nil {
		file = &api.NamedFile{Path: name, Scope: scope}
		l.files = append(l.files, file)
		l.byPath[name] = file
	}
	// A path that the line names several times gets the widest scope.
	if file.Scope == api.NamedFile_ENTRY || scope == api.NamedFile_PATTERN {
		file.Scope = scope
	}
	return file
}

// cleanPath is like path.Clean, but keeps "" and a path with "..", whose meaning depends on links.
func cleanPath(name string) string {
	if name == "" || strings.Contains(name, "..") {
		return name
	}
	return path.Clean(name)
}

// isOfSystem reports whether a path means something else in each process.
func isOfSystem(name string) bool {
	within := func(folder string) bool { return strings.HasPrefix(name+"/", folder) }
	isDevice := within("/dev/") && !within("/dev/shm/")
	return within("/proc/") || within("/sys/") || isDevice
}

// addWord adds the paths that a word can mean.
func (l *nameList) addWord(w shell.Word) {
	if w.Text == "" {
		return
	}
	for _, folder := range w.Folders {
		name := shell.Join(folder, w.Text)
		switch w.Use {
		case shell.Glob:
			l.add(shell.Join(escape.Replace(folder), w.Text), api.NamedFile_PATTERN)
		case shell.Place, shell.Entered:
			l.add(name, api.NamedFile_ENTRY)
		case shell.Command:
			if strings.Contains(w.Text, "/") {
				l.add(name, api.NamedFile_ENTRY)
			}
		case shell.Input, shell.Output, shell.Appending:
			if file := l.add(name, api.NamedFile_ENTRY); file != nil {
				file.Appended = file.Appended || (w.Use == shell.Appending && !l.replaced[file.Path])
				l.replaced[file.Path] = l.replaced[file.Path] || w.Use == shell.Output
			}
		case shell.Argument:
			for _, part := range pathsIn(w.Text, folder) {
				l.add(shell.Join(folder, part), api.NamedFile_TREE)
				if isQuotedPattern(part, folder) {
					l.add(shell.Join(escape.Replace(folder), part), api.NamedFile_PATTERN)
				}
			}
		}
	}
}

// isQuotedPattern reports whether a text is a pattern for the files of an existing folder, which a
// program can expand itself.
func isQuotedPattern(text, folder string) bool {
	start, _, isPattern := strings.Cut(text, "*")
	within, _ := path.Split(start)
	return isPattern && strings.Trim(within, "/") != "" && isFolder(shell.Join(folder, within))
}

// isModule reports whether a text can be the name of a Python module.
func isModule(text string) bool {
	return !strings.Contains(text, "/") && !slices.Contains(strings.Split(text, "."), "")
}

// addModule adds the files that an argument after -m means to Python.
func (l *nameList) addModule(w shell.Word) {
	for _, folder := range w.Folders {
		name := shell.Join(folder, strings.ReplaceAll(w.Text, ".", "/"))
		for _, file := range []string{name + ".py", name} {
			if exists(file) {
				l.add(file, api.NamedFile_TREE)
			}
		}
	}
}

// escape makes a pattern that matches only the given path.
var escape = strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`)

// isSeparator reports whether a character ends a path within an argument.
func isSeparator(r rune) bool {
	return unicode.IsSpace(r) || strings.ContainsRune("=,:;@|&<>(){}[]'\"`", r)
}

// AbsolutePaths returns the absolute paths in some arguments or scripts. It looks at no file.
func AbsolutePaths(args []string) (paths []string) {
	for _, arg := range args {
		for _, part := range strings.FieldsFunc(arg, isSeparator) {
			isOfURL := strings.HasPrefix(part, "//")
			if path.IsAbs(part) && part != "/" && !isOfURL && !isOfSystem(part) {
				paths = append(paths, part)
			}
		}
	}
	return paths
}

// Programs returns the programs that a script leaves to the search path. unknown has the words
// whose values only a run can tell. It looks at no file.
func Programs(script string, env map[string]string) (names, unknown []string) {
	words := shell.ReadWords(script, env)
	for _, w := range words.Known {
		if isSearched(w) {
			names = append(names, w.Text)
		}
	}
	return names, words.Unknown
}

// isSearched reports whether the shell looks for a word in PATH.
func isSearched(w shell.Word) bool {
	return w.Use == shell.Command && w.Text != "" && !strings.Contains(w.Text, "/")
}

// pathsIn returns an argument, and each part of it that a program may take for a path, as in
// --in=a, -Ia, a,b or open("a").
func pathsIn(arg, folder string) []string {
	paths := []string{arg}
	if _, value, ok := strings.Cut(arg, "="); ok {
		paths = append(paths, value)
	}
	isShortOptionWithValue := len(arg) > len("-I") && arg[0] == '-' && arg[1] != '-'
	if isShortOptionWithValue {
		paths = append(paths, arg[len("-I"):])
	}
	parts := strings.FieldsFunc(arg, isSeparator)
	quoted := strings.FieldsFunc(arg, func(r rune) bool { return r == '\'' || r == '"' })
	for _, part := range slices.Concat(parts, quoted) {
		if part == arg || strings.Trim(part, "./") == "" {
			continue
		}
		if looksLikePath(part) || exists(shell.Join(folder, part)) {
			paths = append(paths, part)
		}
	}
	return slices.DeleteFunc(paths, func(p string) bool {
		isOptionOrCode := strings.HasPrefix(p, "-") || strings.Contains(p, "\n")
		return p == "" || (isOptionOrCode && !exists(shell.Join(folder, p)))
	})
}

// looksLikePath reports whether a text has a slash, or an extension with a letter.
func looksLikePath(text string) bool {
	return strings.Contains(text, "/") || strings.ContainsFunc(path.Ext(text), unicode.IsLetter)
}

func exists(name string) bool {
	_, err := os.Lstat(name)
	return err == nil
}

// maxListedFolders is the number of folders whose entries a programFinder remembers.
const maxListedFolders = 256

// programFinder has the entries of the folders in search paths, so that looking up a word needs no
// system calls.
type programFinder map[string]map[string]bool // by folder; nil for a folder that cannot be listed

// find returns the files with a name in a search path, up to the first executable one. A shell can
// source the others.
func (p programFinder) find(name, searchPath string) (files []string) {
	for _, folder := range filepath.SplitList(searchPath) {
		if folder == "" {
			folder = "."
		}
		if !p.mayHave(folder, name) {
			continue
		}
		file := shell.Join(folder, name)
		info, err := os.Stat(file)
		if err != nil || !info.Mode().IsRegular() {
			continue
		}
		files = append(files, file)
		if info.Mode()&executableBits != 0 {
			break
		}
	}
	return files
}

// mayHave reports false only if the listing of a folder is known, and lacks the name.
func (p programFinder) mayHave(folder, name string) bool {
	names, listed := p[folder]
	if !listed && len(p) < maxListedFolders {
		if entries, err := os.ReadDir(folder); err == nil || os.IsNotExist(err) {
			names = make(map[string]bool, len(entries))
			for _, e := range entries {
				names[e.Name()] = true
			}
		}
		p[folder] = names
	}
	return names == nil || names[name]
}
