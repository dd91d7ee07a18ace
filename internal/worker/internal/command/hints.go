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

// This file explains failures that the folders of a run may have caused. The only trace of such a
// cause is the message of the command, so these are guesses, and they change nothing but standard
// error and the notice.

// maxHintWords is the greatest number of words of the messages that are examined as paths.
const maxHintWords = 200

// shortTemp is the length of TMPDIR up to which it is hardly the cause of a socket's path that is
// too long.
const shortTemp = 50

// longSocketPath has the messages of common tools for such a path, in lower case.
var longSocketPath = []string{"af_unix path", "too long for unix domain socket", "socket path", "socket name too long", "sun_path", "sun_len"}

// places are the folders of one run.
type places struct {
	private, home, temp string   // home is empty in the folder of a client
	created             []string // names of the folders that the worker has created because --out-dir has them
	isReadOnly          func(name string) bool
}

func (x *execution) places(folder *workdir.Folder) places {
	return places{private: folder.Path(), home: x.home, temp: folder.Scratch(), created: x.attempt.Work.Folders, isReadOnly: folder.IsReadOnly}
}

// hint returns a sentence about the messages of a command, or "".
func (p places) hint(messages string) string {
	words := strings.FieldsFunc(messages, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune("'\"`‘’:,()", r) })
	words = words[max(len(words)-maxHintWords, 0):]
	lower := strings.ToLower(messages)
	isDenied := strings.Contains(lower, syscall.EACCES.Error())
	blamesSocket := slices.ContainsFunc(longSocketPath, func(text string) bool { return strings.Contains(lower, text) })
	if blamesSocket && len(p.temp) > shortTemp {
		return fmt.Sprintf("TMPDIR has %d characters, and the path of a socket can have 107; give the worker a shorter --work-dir, or add --env TMPDIR=/tmp", len(p.temp))
	}
	if strings.Contains(lower, "module: command not found") {
		return `only "farm run --slurm --here" passes on the function "module"; elsewhere, let the script source the file that defines it, such as /etc/profile`
	}
	isRefused := strings.Contains(lower, "exists") || strings.Contains(lower, "already")
	for _, word := range slices.Backward(words) {
		name := filepath.Clean(strings.TrimPrefix(word, p.private+"/"))
		switch {
		case isDenied && p.isReadOnly(name):
			return fmt.Sprintf("%s is read-only, like your own file; if the command must change it, use chmod u+w", name)
		case isRefused && slices.Contains(p.created, name):
			return fmt.Sprintf("the run has begun with the folder %s, because --out-dir has it; remove it there if the command must create it", name)
		case p.home != "" && (isOnlyIn(p.home, p.temp, word) || isOnlyIn(p.temp, p.home, word)):
			return fmt.Sprintf("HOME and TMPDIR are two folders, and %s is in the other one", filepath.Base(word))
		}
	}
	return ""
}

// unusedFolderNotice returns a sentence about a created folder that is still empty after a
// successful command, or "". A tool that skips its work if its output folder exists would otherwise
// leave the files of an earlier job in --out-dir without a word.
func (p places) unusedFolderNotice() string {
	for _, name := range p.created {
		if isEmptyFolder(filepath.Join(p.private, name)) {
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
// the second folder, where the file is missing, but the first folder has a file of that name.
func isOnlyIn(actual, named, path string) bool {
	name, ok := strings.CutPrefix(path, named+"/")
	if !ok || !filepath.IsLocal(name) {
		return false
	}
	_, missing := os.Lstat(path)
	_, err := os.Lstat(filepath.Join(actual, name))
	return missing != nil && err == nil
}
