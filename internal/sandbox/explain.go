package sandbox

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"unicode"

	"golang.org/x/sys/unix"

	"farm/internal/sandbox/confine"
)

// This file tells users where the sandbox has changed what a command does. The broker, which
// answers some system calls for the command, records where it deviates from the kernel. But the
// kernel reports a denial of Landlock only to the command, so the only trace of that is the
// command's message.

// deviationTexts describes the bits of confine.Deviations that Explain always reports. The
// remaining bit, OtherOwner, matters only in a user namespace.
var deviationTexts = []struct {
	deviation confine.Deviations
	text      string
}{
	{confine.RefusedChange, "the sandbox has refused to change the mode, owner, times or attributes of a hidden or read-only file"},
	{confine.RefusedOwner, "the sandbox has refused to give a file another owner or group, because it takes root's privileges"},
	{confine.KeptOwner, "the sandbox has left root as the owner and group of files in the private folder"},
	{confine.DroppedSetID, "the sandbox has left out the bits setuid and setgid from the mode of a file"},
	{confine.UnreadCall, "the sandbox has refused to change the mode, owner, times or attributes of a file, because this system does not let it " +
		"read the call, as with kernel.yama.ptrace_scope 2 or 3: lower that, or start the worker with --no-sandbox"},
}

// denials are the texts with which tools report the errors that the sandbox causes.
var denials = []string{
	syscall.EACCES.Error(), syscall.EPERM.Error(), syscall.EROFS.Error(), syscall.EXDEV.Error(), syscall.EBUSY.Error(), syscall.ENOSYS.Error(),
	"no new privileges", // sudo
}

// ownerWords occur in the messages of tools that distrust a file of the user nobody.
var ownerWords = []string{"owner", "owned", "nobody", "nogroup", "65534"}

const (
	mayBeCause = "the sandbox may be the cause: "
	// maxSuspects is the greatest number of words of a message that are examined as paths.
	maxSuspects = 32
)

// confinement describes the sandbox of one command.
type confinement struct {
	protection
	access confine.Access
	dir    string // working directory
}

// Explain returns a sentence for each way in which the sandbox has, or may have, changed what the
// command does. messages is the end of its standard error. Wait must have returned, and the
// command's folders must still exist.
func (t *Tree) Explain(messages string) (notes []string) {
	if t.sandbox.Plain {
		return nil
	}
	for _, row := range deviationTexts {
		if t.last.Deviations&row.deviation != 0 {
			notes = append(notes, row.text)
		}
	}
	// The seccomp filter kills a process with SIGSYS at a call of another architecture.
	const shellSignalBase = 128 // a shell exits with this code plus the signal that killed its child
	if t.exit.Signal == syscall.SIGSYS || t.exit.Code == shellSignalBase+int(syscall.SIGSYS) {
		notes = append(notes, mayBeCause+"it runs no 32-bit executables; a worker with --no-sandbox does")
	}
	blamesOwner := t.exit.Code != 0 && containsAny(messages, ownerWords)
	if t.sandbox.hasUserNamespace() && (blamesOwner || t.last.Deviations&confine.OtherOwner != 0) {
		notes = append(notes, mayBeCause+"other users and groups appear as nobody in it, and files cannot get them; a worker with --no-sandbox keeps them")
	}
	line := lastDenial(messages)
	if line == "" {
		return notes
	}
	if rule := t.sandbox.ruleFor(line); rule != "" {
		return append(notes, mayBeCause+rule)
	}
	if len(notes) > 0 {
		return notes
	}
	return []string{mayBeCause + generalRules()}
}

// Outdated returns an error if a file system was mounted on a folder while the command ran, and the
// command has failed or reported a denial. Such a mount ends the folder's Landlock rule, so the
// command lost its access. The next command gets a new rule. As for Explain, messages is the end of
// the command's standard error, and Wait must have returned.
func (t *Tree) Outdated(messages string) error {
	if t.last.Remounted == "" {
		return nil
	}
	if t.exit.Code == 0 && lastDenial(messages) == "" { // the mount has done no harm
		return nil
	}
	return fmt.Errorf("the sandbox has denied %s, which was mounted while the command ran", t.last.Remounted)
}

// lastDenial returns the last line that reports a denial, or "".
func lastDenial(messages string) string {
	for _, line := range slices.Backward(strings.Split(messages, "\n")) {
		if containsAny(line, denials) {
			return line
		}
	}
	return ""
}

// containsAny reports whether the output of a tool contains one of the texts, which are in lower
// case.
func containsAny(output string, texts []string) bool {
	lower := strings.ToLower(output)
	return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(lower, text) })
}

// ruleFor describes the rule for a path that the line mentions, or returns "".
func (c confinement) ruleFor(line string) string {
	words := strings.FieldsFunc(line, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune("'\"`‘’:,()", r) })
	words = words[1:min(len(words), maxSuspects)] // the first one names the tool
	for _, path := range slices.Backward(words) {
		// A word such as "denied" would pass for a new entry of the working directory.
		if isDenialWord(path) {
			continue
		}
		if !filepath.IsAbs(path) {
			path = filepath.Join(c.dir, path)
		}
		if rule := c.ruleAt(realPath(path)); rule != "" {
			return rule
		}
	}
	return ""
}

// isDenialWord reports whether a word occurs in one of the denials.
func isDenialWord(word string) bool {
	word = strings.ToLower(word)
	return slices.ContainsFunc(denials, func(denial string) bool { return slices.Contains(strings.Fields(denial), word) })
}

// ruleAt describes the rule for a real path, or returns "".
func (c confinement) ruleAt(path string) string {
	if confine.WithinAny(path, c.access.Own) || confine.WithinAny(path, c.access.Writable) {
		return ""
	}
	for _, hidden := range slices.Concat(c.Hidden, c.CoveredHidden) {
		if confine.Within(path, hidden) {
			return "it hides " + hidden + " from commands"
		}
	}
	for _, readOnly := range slices.Concat(c.ReadOnly, c.CoveredReadOnly, c.access.ReadOnly) {
		if confine.Within(path, readOnly) {
			return "it keeps " + readOnly + " read-only"
		}
	}
	folder := filepath.Dir(path)
	byLandlock := slices.Concat(c.access.ReadOnly, c.ReadOnly, c.Hidden)
	// Landlock needs a rule for each entry of a folder above a protected path, and the sandbox can
	// make none if it cannot list that folder.
	for _, ancestor := range confine.Ways(byLandlock) {
		if confine.Within(folder, ancestor) && unix.Access(ancestor, unix.R_OK) != nil && unix.Access(path, unix.R_OK) == nil {
			return "it cannot list " + ancestor + ", so commands reach only granted folders there: use --grant and --use"
		}
	}
	// Such a folder has no rule of its own, so its list of entries cannot change.
	for _, protected := range byLandlock {
		if confine.Within(protected, folder) && unix.Access(folder, unix.W_OK) == nil {
			return fmt.Sprintf("it protects %s, so commands cannot create, rename or remove entries directly in %s: use a subfolder that exists, or --out-dir", protected, folder)
		}
	}
	return ""
}

// generalRules describes the sandbox for a denial that names no protected path.
func generalRules() string {
	privileges := "it gives commands no privileges"
	if os.Geteuid() == 0 {
		privileges = "it takes root's privileges from commands"
	}
	return privileges + ", and keeps them from mounts, other processes, farm's files and new entries in the folders above those; a worker with --no-sandbox does not"
}
