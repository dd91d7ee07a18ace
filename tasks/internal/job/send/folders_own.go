package send

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"farm/internal/base/disk"
)

// Some tools need their output folder, and others create it and refuse an existing one. After the
// first job, ResultOptions.OutDir has that folder in both cases. So the user's cache folder
// remembers which folders a program has created itself. If that memo is lost, the command finds the
// folder already created. If the command then fails, its worker explains why.

// maxFolderMemos is the number of memos in the cache.
const maxFolderMemos = 1024

func folderMemos() disk.UserCache { return disk.UserCache{Name: "folders", Files: maxFolderMemos} }

// selfCreatedFolders is the memo about one program and one ResultOptions.OutDir. Its errors do not
// matter.
type selfCreatedFolders struct {
	path  string // empty if there is no cache
	names map[string]bool
}

// codeOption matches the options of shells and of Python that precede the code or the script, as in
// sh -c or python -m.
var codeOption = regexp.MustCompile(`^-([elux]*c|m|u)$`)

// programOf returns the words of a command that say what runs: the first, and a script or
// subcommand after it.
func programOf(command []string) string {
	words := strings.Fields(strings.Join(command, " "))
	if len(words) > 2 && codeOption.MatchString(words[1]) {
		words = slices.Delete(words, 1, 2) // the option itself
	}
	switch {
	case len(words) == 0:
		return ""
	case len(words) == 1 || strings.HasPrefix(words[1], "-"):
		return words[0]
	}
	return words[0] + " " + words[1]
}

// readSelfCreatedFolders reads a memo, which is a sequence of JSON strings with the names of
// folders.
func readSelfCreatedFolders(outDir, program string) *selfCreatedFolders {
	o := &selfCreatedFolders{names: map[string]bool{}}
	dir, err := filepath.Abs(outDir)
	if err != nil {
		return o
	}
	key := sha256.Sum256(fmt.Appendf(nil, "%q %q", dir, program))
	o.path = folderMemos().Path(hex.EncodeToString(key[:]))
	memo, err := os.Open(o.path)
	if err != nil {
		return o
	}
	defer memo.Close()
	for d := json.NewDecoder(memo); ; {
		var name string
		if d.Decode(&name) != nil {
			return o
		}
		o.names[name] = true
	}
}

// add records that a folder is missing at the start of the program, which must therefore create it.
// add writes the memo at once, because a client can die after it has received the first files.
func (o *selfCreatedFolders) add(name string) {
	if o.path == "" || o.names[name] || len(o.names) >= maxKnownFolders {
		return
	}
	if len(o.names) == 0 { // a new memo needs space in the cache
		folderMemos().Prune()
	}
	o.names[name] = true
	if memo, err := os.OpenFile(o.path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600); err == nil {
		_ = json.NewEncoder(memo).Encode(name)
		_ = memo.Close()
	}
}

// keep forgets the folders that wanted does not select.
func (o *selfCreatedFolders) keep(wanted func(name string) bool) {
	var kept []string
	for name := range o.names {
		if wanted(name) {
			kept = append(kept, name)
		}
	}
	if len(kept) == len(o.names) {
		return
	}
	// Write the memo anew.
	_ = os.Remove(o.path)
	clear(o.names)
	for _, name := range kept {
		o.add(name)
	}
}
