package datafile

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/tables/glob"
	"farm/internal/tables/records"
)

// This file expands the patterns with which users select files, such as "data/**/*.csv". expand
// serves the data files that a Reader parses. Select and SelectInPlace serve --files, where each
// selected file or folder is an input of a job.

// expand replaces each pattern by the files that it selects. A file with the exact name of a
// pattern stands for itself.
func expand(streams *console.Streams, patterns []string) (paths []string, err error) {
	for _, pattern := range patterns {
		if !isPattern(pattern) {
			warnOfOtherMatches(streams, pattern)
			paths = append(paths, pattern)
			continue
		}
		files, err := matchingFiles(streams, pattern)
		if err != nil {
			return nil, err
		}
		paths = append(paths, files...)
	}
	return paths, nil
}

// matchingFiles returns the files that a pattern selects, without folders and the lock files of
// Office. It fails if there are none.
func matchingFiles(streams *console.Streams, pattern string) (files []string, err error) {
	found, err := matches(streams, pattern)
	if err != nil {
		return nil, err
	}
	firstFolder := ""
	for _, name := range found {
		switch st, err := os.Stat(name); {
		case err == nil && st.IsDir():
			firstFolder = cmp.Or(firstFolder, name)
		case isLockFile(name) && !strings.Contains(pattern, "~"): // with "~", the user asks for them
			streams.Message("%s: farm skips %s, with which Office marks an open file", pattern, name)
		case name == records.Stdin:
			files = append(files, "./"+name) // a file named "-" is not standard input
		default:
			files = append(files, name)
		}
	}
	if len(files) == 0 {
		return nil, noMatch(pattern, firstFolder)
	}
	if firstFolder != "" && !strings.Contains(pattern, "**") {
		streams.Message("%s: farm skips folders such as %s; ** in a pattern selects the files in them", pattern, firstFolder)
	}
	return files, nil
}

// noMatch returns the error for a pattern without files. folder is one that matches it, or "".
func noMatch(pattern, folder string) error {
	if folder == "" {
		return usage.Errorf("no file matches %q", pattern)
	}
	return usage.Errorf("no file matches %q, only folders such as %s; --files '%s/' makes an input of each folder", pattern, folder, strings.TrimRight(pattern, "/"))
}

// expandInputs is expand for --files, where a pattern that ends with a slash selects folders. Their
// paths lose that slash, because the placeholder {/} of a command, which is the last element of the
// path, would be empty otherwise.
func expandInputs(streams *console.Streams, patterns []string) (paths []string, err error) {
	for _, pattern := range patterns {
		var found []string
		if strings.HasSuffix(pattern, "/") {
			found, err = expandFolders(streams, pattern)
		} else {
			found, err = expandFiles(streams, pattern)
		}
		if err != nil {
			return nil, err
		}
		paths = append(paths, found...)
	}
	for _, path := range paths {
		if err := checkName(path); err != nil {
			return nil, err
		}
	}
	return paths, nil
}

func expandFiles(streams *console.Streams, pattern string) ([]string, error) {
	paths, err := expand(streams, []string{pattern})
	for i := 0; i < len(paths) && err == nil; i++ {
		err = checkFile(paths[i])
	}
	return paths, err
}

func expandFolders(streams *console.Streams, pattern string) (paths []string, err error) {
	found := []string{pattern}
	if isPattern(pattern) {
		if found, err = matches(streams, pattern); err != nil {
			return nil, err
		}
	}
	if len(found) == 0 {
		return nil, usage.Errorf("no folder matches %q", pattern)
	}
	for _, path := range found {
		if _, err := os.Stat(path); err != nil { // the final slash makes this fail for a file too
			return nil, usage.MissingFile(err)
		}
		paths = append(paths, cmp.Or(strings.TrimRight(path, "/"), "/"))
	}
	return paths, nil
}

// matches returns the files and folders that a pattern selects.
func matches(streams *console.Streams, pattern string) ([]string, error) {
	found, err := glob.Expand(pattern, func(err error) { streams.Message("%s: skipped: %v", pattern, err) })
	if err != nil {
		return nil, usage.Errorf("%s is not a usable pattern: %v", console.QuoteStart(pattern), err)
	}
	return found, nil
}

// warnOfOtherMatches warns if the name of a file would select further files as a pattern.
func warnOfOtherMatches(streams *console.Streams, name string) {
	if !glob.IsPattern(name) {
		return
	}
	found, _ := glob.Expand(name, func(error) {}) // an invalid pattern is only a name
	isOther := func(path string) bool { return filepath.Clean(path) != filepath.Clean(name) }
	if i := slices.IndexFunc(found, isOther); i >= 0 {
		streams.Message("warning: a file has the name %s, so farm takes only that one, and not others such as %s; remove it if you mean the pattern", name, found[i])
	}
}

// isLockFile reports whether a path is that of the hidden file that Excel, Word and PowerPoint
// keep beside an open document.
func isLockFile(path string) bool {
	ext := strings.ToLower(filepath.Ext(path))
	isOffice := strings.HasPrefix(ext, ".xl") || strings.HasPrefix(ext, ".doc") || strings.HasPrefix(ext, ".ppt")
	return isOffice && strings.HasPrefix(filepath.Base(path), "~$")
}

// isPattern reports whether a text is a pattern, and not the name of an existing file.
func isPattern(text string) bool {
	_, err := os.Lstat(text)
	return err != nil && glob.IsPattern(text)
}

// Select returns the files and folders that patterns select, each once, as paths relative to the
// folder base. Usually base is "", which means the current folder. If a pattern is absolute or
// begins with .., base is the deepest folder that contains the fixed beginnings of all patterns.
// For "/data/a/*.csv" and "/data/b/*.csv" it is /data.
func Select(streams *console.Streams, patterns []string) (base string, names []string, err error) {
	absolute := func(path string) string { return path } // paths stay relative if base is ""
	if slices.ContainsFunc(patterns, func(p string) bool { return !filepath.IsLocal(p) }) {
		workDir, err := os.Getwd()
		if err == nil {
			workDir, err = filepath.EvalSymlinks(workDir) // .. is the real parent
		}
		if err != nil {
			return "", nil, err
		}
		absolute = func(path string) string {
			if filepath.IsAbs(path) {
				return filepath.Clean(path)
			}
			return filepath.Join(workDir, path)
		}
		for _, p := range patterns {
			base = commonFolder(base, absolute(fixedFolder(p)))
		}
	}
	paths, err := expandInputs(streams, patterns)
	if err != nil {
		return "", nil, err
	}
	seen := map[string]bool{}
	for _, path := range paths {
		name, err := filepath.Rel(base, absolute(path))
		if err != nil || !filepath.IsLocal(name) {
			return "", nil, usage.Errorf("%s is outside the folder at which its pattern begins; give it a pattern of its own", path)
		}
		if !seen[name] {
			seen[name] = true
			names = append(names, name)
		}
	}
	return base, names, nil
}

// SelectInPlace is like Select for files that are not sent to workers, as with --here. It returns
// the paths as a shell would expand them.
func SelectInPlace(streams *console.Streams, patterns []string) ([]string, error) {
	paths, err := expandInputs(streams, patterns)
	if err != nil {
		return nil, err
	}
	var names []string
	seen := map[string]bool{}
	for _, path := range paths {
		if clean := filepath.Clean(path); !seen[clean] {
			seen[clean] = true
			names = append(names, path)
		}
	}
	return names, nil
}

// fixedFolder returns the folders of a pattern before its first wildcard.
func fixedFolder(pattern string) string {
	folder := filepath.Dir(cmp.Or(strings.TrimRight(pattern, "/"), "/"))
	for isPattern(pattern) && glob.IsPattern(folder) {
		folder = filepath.Dir(folder)
	}
	return folder
}

// commonFolder returns the deepest folder that contains two absolute ones. a can be "".
func commonFolder(a, b string) string {
	if a == "" {
		return b
	}
	for {
		if rel, err := filepath.Rel(a, b); err == nil && filepath.IsLocal(rel) {
			return a
		}
		a = filepath.Dir(a)
	}
}

// innerDots matches a path with .. after a name. If that name is a symbolic link, the path leads
// elsewhere than its cleaned text.
var innerDots = regexp.MustCompile(`(^|/)([^/.][^/]*|\.[^/.][^/]*|\.\.[^/]+)/(.*/)?\.\./`)

// checkFile returns an error unless a path names a regular file.
func checkFile(path string) error {
	st, err := os.Stat(path)
	switch {
	case err != nil:
		return usage.MissingFile(err)
	case st.IsDir():
		return usage.Errorf("%s is a folder; '%s' selects the files in it, and '%[1]s/' the folder itself", path, filepath.Join(glob.Escape(path), "**"))
	case !st.Mode().IsRegular():
		return usage.Errorf("%s is not a regular file, so it cannot travel to a worker", path)
	}
	return nil
}

// checkName returns an error if a path cannot be an input.
func checkName(path string) error {
	switch {
	case !utf8.ValidString(path):
		return usage.Errorf("the name %q is not valid UTF-8, which an input needs; rename the file", path)
	case innerDots.MatchString(path):
		return usage.Errorf("%s has .. after a name; a pattern can have .. only at its beginning", path)
	}
	return nil
}
