package sandbox

import (
	"cmp"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
)

// ssh, and with it scp, rsync and git, refuses an included file of settings unless the file belongs
// to root or to the user. In a user namespace, root's files appear to belong to the user "nobody".
// So commands there see copies of these files, which belong to the user.

const (
	systemSSHFolder = "/etc/ssh"
	// maxSettingsFiles is the greatest number of files that are examined for one command.
	maxSettingsFiles = 64
	// maxSettingsBytes is the greatest size of such a file.
	maxSettingsBytes = 64 << 10
)

// settingsFile identifies one version of a file with settings of ssh.
type settingsFile struct {
	path           string // without links
	size, modified int64
}

// settingsSearch collects the files that need a copy, by following ssh's Include directives.
type settingsSearch struct {
	owner   uint32 // root, except in tests
	home    string
	isShown func(path string) bool // false for a path that is hidden from commands
	seen    []string               // real paths of the files examined so far
	found   []settingsFile         // the files of owner that ssh would check and accept
}

// rootsSSHSettings returns the configuration files that belong to root and whose owner ssh checks.
// It follows the includes of the default configuration, and of each file that the command names
// with -F.
func (c *Commands) rootsSSHSettings(cmd Command) []settingsFile {
	s := settingsSearch{home: os.Getenv("HOME"), isShown: func(path string) bool { return c.Hides(path) == "" }}
	userFolder := filepath.Join(s.home, ".ssh")
	const ownerChecked = true // by ssh: for the user's default file, and for each included file
	s.follow(filepath.Join(systemSSHFolder, "ssh_config"), systemSSHFolder, !ownerChecked)
	s.follow(filepath.Join(userFolder, "config"), userFolder, ownerChecked)
	for _, path := range valuesOfOption(slices.Concat(cmd.Argv, cmd.Env), "-F") {
		s.follow(s.absolute(path, cmp.Or(cmd.Dir, cmd.Folders[0])), userFolder, !ownerChecked)
	}
	return s.found
}

// valuesOfOption returns the values of a short option in arguments, scripts and variables.
func valuesOfOption(texts []string, option string) (values []string) {
	if !slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(text, option) }) {
		return nil
	}
	words := wordsOf(strings.Join(texts, " "))
	for i, word := range words {
		value, ok := strings.CutPrefix(word, option)
		if !ok {
			continue
		}
		if value != "" { // "-Ffile"
			values = append(values, value)
		} else if i+1 < len(words) { // "-F file"
			values = append(values, words[i+1])
		}
	}
	return values[:min(len(values), maxSettingsFiles)]
}

// absolute expands a leading ~ in a path, and resolves a relative path in the folder.
func (s *settingsSearch) absolute(path, folder string) string {
	if rest, ok := strings.CutPrefix(path, "~/"); ok {
		return filepath.Join(s.home, rest)
	}
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(folder, path)
}

// follow examines a file and those that it includes, whose relative paths begin at folder.
// isChecked reports whether ssh checks its owner.
func (s *settingsSearch) follow(path, folder string, isChecked bool) {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() || info.Size() > maxSettingsBytes || len(s.seen) == maxSettingsFiles {
		return
	}
	path = realPath(path)
	if slices.Contains(s.seen, path) || !s.isShown(path) {
		return
	}
	s.seen = append(s.seen, path)
	const othersWrite = 0o022 // ssh refuses a file with these permissions
	if isChecked && info.Sys().(*syscall.Stat_t).Uid == s.owner && info.Mode()&othersWrite == 0 {
		s.found = append(s.found, settingsFile{path: path, size: info.Size(), modified: info.ModTime().UnixNano()})
	}
	for _, pattern := range includedBy(path, info.Size()) {
		pattern = s.absolute(pattern, folder)
		if strings.ContainsAny(filepath.Dir(pattern), "*?[") { // the search would have no limit
			continue
		}
		included, _ := filepath.Glob(pattern) // ssh finds nothing for a wrong pattern either
		for _, path := range included {
			s.follow(path, folder, true) // ssh checks the owner of each included file
		}
	}
}

var (
	includeLine = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?i)^[ \t]*include[ \t=]+(.*)`) })
	includeWord = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`"[^"]*"|\S+`) })
)

// includedBy returns the patterns of the directives Include in the first bytes of a file.
func includedBy(path string, size int64) (patterns []string) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK|syscall.O_NOCTTY, 0)
	if err != nil {
		return nil
	}
	defer f.Close()
	content := make([]byte, size)
	n, _ := io.ReadFull(f, content) // ssh reports a file that it cannot read
	directives := 0
	for line := range strings.Lines(string(content[:n])) { // several times faster than one search in the whole content
		match := includeLine().FindStringSubmatch(line)
		if match == nil || directives == maxSettingsFiles {
			continue
		}
		directives++
		for _, word := range includeWord().FindAllString(match[1], maxSettingsFiles) {
			patterns = append(patterns, strings.Trim(word, `"`))
		}
	}
	return patterns
}
