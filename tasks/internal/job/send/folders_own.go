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

	"farm/internal/base/sys/usercache"
)

// Some tools need their output folder, and others create it and refuse an existing one. After the first job, ResultOptions.OutDir
// has that folder in both cases. So the user's cache folder remembers which folders a program has created itself.
// Without that note a run gets the folder, and its worker explains a failure.

// maxFolderNotes is the number of notes in the cache.
const maxFolderNotes = 1024

func folderNotes() usercache.Folder { return usercache.Folder{Name: "folders", Files: maxFolderNotes} }

// ownFolders is the note about one program and one ResultOptions.OutDir. Its errors do not matter.
type ownFolders struct {
	path  string // empty if there is no cache
	names map[string]bool
}

// codeOption matches the options of shells and of Python after which the code comes, as in sh -c or python -m.
var codeOption = regexp.MustCompile(`^-([elux]*c|m|u)$`)

// programOf returns the words of a command that say what runs: the first, and a script or subcommand after it.
func programOf(command []string) string {
	words := strings.Fields(strings.Join(command, " "))
	if len(words) > 2 && codeOption.MatchString(words[1]) {
		words = slices.Delete(words, 1, 2)
	}
	if len(words) > 1 && !strings.HasPrefix(words[1], "-") {
		return words[0] + " " + words[1]
	}
	return strings.Join(words[:min(len(words), 1)], "")
}

func readOwnFolders(outDir, program string) *ownFolders {
	o := &ownFolders{names: map[string]bool{}}
	dir, err := filepath.Abs(outDir)
	if err != nil {
		return o
	}
	key := sha256.Sum256(fmt.Appendf(nil, "%q %q", dir, program))
	o.path = folderNotes().Path(hex.EncodeToString(key[:]))
	note, err := os.Open(o.path)
	if err != nil {
		return o
	}
	defer note.Close()
	for d := json.NewDecoder(note); ; {
		var name string
		if d.Decode(&name) != nil {
			return o
		}
		o.names[name] = true
	}
}

// add notes that the program runs without a folder. It writes at once, because a client can die after the first files.
func (o *ownFolders) add(name string) {
	if o.path == "" || o.names[name] || len(o.names) >= maxKnownFolders {
		return
	}
	if len(o.names) == 0 {
		folderNotes().MakeRoom()
	}
	o.names[name] = true
	if note, err := os.OpenFile(o.path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600); err == nil {
		_ = json.NewEncoder(note).Encode(name)
		_ = note.Close()
	}
}

// keep forgets the folders that wanted does not select.
func (o *ownFolders) keep(wanted func(name string) bool) {
	var kept []string
	for name := range o.names {
		if wanted(name) {
			kept = append(kept, name)
		}
	}
	if len(kept) == len(o.names) {
		return
	}
	_ = os.Remove(o.path)
	clear(o.names)
	for _, name := range kept {
		o.add(name)
	}
}
