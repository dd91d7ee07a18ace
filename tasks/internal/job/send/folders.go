package send

import (
	"encoding/json"
	"os"
	"path"
	"path/filepath"
	"slices"
	"unicode/utf8"

	"farm/internal/api"
	"farm/internal/chunk/bundle"
	"farm/internal/command/argv"
	"farm/tasks/internal/conn"
)

// A command such as "convert a.png out/a.jpg" expects the folder out, but it runs in an empty
// private folder. So the worker creates each folder that the command line names and that the user's
// output folder has.
//
// Other tools create their folder themselves, and refuse an existing one. A memo in the user's
// cache (selfCreatedFolders) remembers these folders for later jobs, and the worker leaves them
// out.

// maxKnownFolders is the number of folders whose existence an outFolders remembers.
const maxKnownFolders = 10_000

// outFolders finds the folders of ResultOptions.OutDir that commands name. They are no part of a
// bundle, because a job creates some of them itself, and must still be the same job when it is
// continued.
type outFolders struct {
	dir         string
	program     string              // the words that say what runs, such as "python train.py"
	exists      map[string]bool     // what existsInOutDir has found first, so that the files of early inputs do not change later runs
	selfCreated *selfCreatedFolders // nil before a command has named a folder itself
}

// addTo lets the worker create the folders that the command of a submission names.
func (o *outFolders) addTo(msg *api.Submit, line *argv.Template, input json.RawMessage) error {
	// A command line numbers its inputs from 1.
	mentioned, err := line.Folders(input, int64(msg.Work.First)+1)
	if err != nil {
		return conn.Invalid(err)
	}
	var folders []string
	for _, folder := range mentioned {
		name := folder.Name
		if o.isLeftToCommand(folder) {
			name = path.Dir(name)
		}
		for name != "." && !o.existsInOutDir(name) { // find the nearest ancestor that exists
			name = path.Dir(name)
		}
		if name != "." && !slices.Contains(folders, name) && len(folders) < argv.MaxFolders {
			folders = append(folders, name)
		}
	}
	msg.Work.Folders = folders
	return nil
}

// isLeftToCommand reports whether a command must create a folder itself, because it is missing or
// because an earlier job of the same program has created it. An empty folder is always the user's
// preparation.
func (o *outFolders) isLeftToCommand(folder argv.Folder) bool {
	if folder.IsParent { // the command names only a path inside this folder
		return false
	}
	if o.selfCreated == nil {
		// A folder of the memo that is empty now has been prepared by the user.
		o.selfCreated = readSelfCreatedFolders(o.dir, o.program)
		o.selfCreated.keep(o.isFilled)
	}
	if !o.existsInOutDir(folder.Name) {
		o.selfCreated.add(folder.Name)
	}
	return o.selfCreated.names[folder.Name]
}

// finish forgets the folders that the commands have not created. The user may yet prepare them.
func (o *outFolders) finish() {
	if o.selfCreated != nil {
		o.selfCreated.keep(o.isFilled)
	}
}

// isFilled reports whether a folder has an entry now.
func (o *outFolders) isFilled(name string) bool {
	folder, err := os.Open(o.dir + string(filepath.Separator) + name)
	if err != nil {
		return false
	}
	defer folder.Close()
	_, err = folder.Readdirnames(1)
	return err == nil
}

// existsInOutDir reports whether the output folder has a folder with a name that a task can carry.
func (o *outFolders) existsInOutDir(name string) bool {
	exists, known := o.exists[name]
	if known {
		return exists
	}
	info, err := os.Stat(o.dir + string(filepath.Separator) + name)
	if err != nil && argv.IsWithin(name, o.dir) { // the command names the folder as its user sees it
		info, err = os.Stat(name)
	}
	exists = err == nil && info.IsDir() && utf8.ValidString(name) && bundle.CheckName(name) == nil
	if len(o.exists) < maxKnownFolders {
		o.exists[name] = exists
	}
	return exists
}
