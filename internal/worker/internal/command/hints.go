package command

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"unicode"

	"farm/internal/worker/internal/workdir"
)

// This file explains failures that the folders of a run, or the missing shell function "module",
// may have caused. The only trace of such a cause is the message of the command, so these are
// guesses, and they change nothing but standard error and the notice.

// maxHintWords is the greatest number of words of the messages that are examined as paths.
const maxHintWords = 200

// maxHarmlessTempLen is the length of TMPDIR up to which it is hardly the cause of a socket's path
// that is too long.
const maxHarmlessTempLen = 50

// longSocketPathMessages has the messages of common tools about that error, in lower case.
var longSocketPathMessages = []string{"af_unix path", "too long for unix domain socket", "socket path", "socket name too long", "sun_path", "sun_len"}

// runFolders are the folders of one run.
type runFolders struct {
	private, home, temp string   // the working folder, HOME and TMPDIR; home is empty with --here
	created             []string // names of the folders that the worker has created because --out-dir has them
	isReadOnly          func(name string) bool
}

func (ex *execution) runFolders(folder *workdir.Folder) runFolders {
	return runFolders{private: folder.Path(), home: ex.home, temp: folder.Scratch(), created: ex.attempt.Work.Folders, isReadOnly: folder.IsReadOnly}
}

// hint returns a sentence about the messages of a command, or "".
func (r runFolders) hint(messages string) string {
	words := strings.FieldsFunc(messages, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune("'\"`‘’:,()", r) })
	words = words[max(len(words)-maxHintWords, 0):]
	lower := strings.ToLower(messages)
	isDenied := strings.Contains(lower, syscall.EACCES.Error())
	blamesSocket := slices.ContainsFunc(longSocketPathMessages, func(text string) bool { return strings.Contains(lower, text) })
	if blamesSocket && len(r.temp) > maxHarmlessTempLen {
		return fmt.Sprintf("TMPDIR has %d characters, and the path of a socket can have 107; give the worker a shorter --work-dir, or add --env TMPDIR=/tmp", len(r.temp))
	}
	if strings.Contains(lower, "module: command not found") {
		return `only "farm run --slurm --here" passes on the function "module"; elsewhere, let the script source the file that defines it, such as /etc/profile`
	}
	saysExists := strings.Contains(lower, "exists") || strings.Contains(lower, "already")
	for _, word := range slices.Backward(words) {
		name := filepath.Clean(strings.TrimPrefix(word, r.private+"/"))
		switch {
		case isDenied && r.isReadOnly(name):
			return fmt.Sprintf("%s is read-only, like your own file; if the command must change it, use chmod u+w", name)
		case saysExists && slices.Contains(r.created, name):
			return fmt.Sprintf("the run has begun with the folder %s, because --out-dir has it; remove it there if the command must create it", name)
		case r.home != "" && (isOnlyIn(r.home, r.temp, word) || isOnlyIn(r.temp, r.home, word)):
			return fmt.Sprintf("HOME and TMPDIR are two folders, and %s is in the other one", filepath.Base(word))
		}
	}
	return ""
}

// unusedFolderNotice returns a sentence about a created folder that is still empty after a
// successful command, or "". A tool that skips its work if its output folder exists would otherwise
// leave the files of an earlier job in --out-dir without a word.
func (r runFolders) unusedFolderNotice() string {
	for _, name := range r.created {
		if isEmptyFolder(filepath.Join(r.private, name)) {
			return fmt.Sprintf("a run has begun with the folder %.200q, because --out-dir has it, and has written nothing into it; "+
				"if the command skips its work for an existing folder, remove it there", name)
		}
	}
	return ""
}

func isEmptyFolder(path string) bool {
	folder, err := os.OpenFile(path, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return false
	}
	defer folder.Close()
	_, err = folder.Readdirnames(1)
	return errors.Is(err, io.EOF)
}

// isOnlyIn reports whether a command has looked for a file in the wrong folder: the path is below
// namedFolder, where the file is missing, but actualFolder has a file of that name.
func isOnlyIn(actualFolder, namedFolder, path string) bool {
	name, ok := strings.CutPrefix(path, namedFolder+"/")
	if !ok || !filepath.IsLocal(name) {
		return false
	}
	_, pathErr := os.Lstat(path)
	_, err := os.Lstat(filepath.Join(actualFolder, name))
	return pathErr != nil && err == nil
}
