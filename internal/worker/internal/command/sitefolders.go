package command

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"farm/internal/command/batch"
	"farm/internal/sandbox"
)

// Many Slurm clusters (sites) create scratch folders for each job, and name them in variables such
// as SLURM_TMPDIR. A script under sbatch has these folders to itself. In farm, several inputs share
// one allocation, so this file gives each input its own copy of the folders. It also notices when
// inputs may have shared a folder nevertheless.

const (
	// maxSiteEntries is the number of entries up to which an input gets a copy of a folder that the
	// site has filled.
	maxSiteEntries = 256
	// maxSiteFileBytes is the size up to which a file is copied. A larger file gets a symbolic
	// link.
	maxSiteFileBytes = 64 << 10
	// copiesName is the subfolder for the copies, so that they do not change the folder of the
	// site.
	copiesName = "farm-inputs"
	// farm warns of the files that it keeps if less than 1/fullDiskDivisor of their disk is free.
	fullDiskDivisor = 10
)

const ownFolderAdvice = "use $TMPDIR, or a subfolder with the name $FARM_TASK"

// siteFolders describes the folders that the site has made for an allocation. findSiteFolders reads
// them once, copyFor gives an input its copies, and warning tells whether the originals have
// changed.
type siteFolders struct {
	roots        []siteFolder      // none contains another one
	variables    map[string]string // paths in or below roots, by the names of their variables
	originals    []watchedPath     // the roots and their entries, which no input should change
	uncopied     []watchedPath     // the folders that have no copies
	fixedWarning string            // a warning that holds for all inputs, or empty
}

// siteFolder is a folder of the job, as the site has left it.
type siteFolder struct {
	path    string
	missing bool // the script must create it
	entries []siteEntry
}

// siteEntry is a folder, a small file with its data, or a link to anything else.
type siteEntry struct {
	name string
	mode fs.FileMode
	data []byte
}

// watchedPath is a path that all inputs reach, although batch jobs may not share it.
type watchedPath struct {
	path     string
	modified time.Time // before the first input
	warning  string    // for a change
}

// findSiteFolders looks at the paths that the site has set, and at the places where it has mounted
// folders of the job.
func findSiteFolders(paths []batch.SitePath, mounts []string) *siteFolders {
	s := &siteFolders{variables: map[string]string{}}
	paths = slices.Clone(paths)
	if i := slices.IndexFunc(paths, func(site batch.SitePath) bool { return site.Name == batch.ScratchVariable }); i >= 0 {
		paths[i] = makeScratch(paths[i])
	}
	slices.SortStableFunc(paths, func(a, b batch.SitePath) int { return cmp.Compare(filepath.Clean(a.Value), filepath.Clean(b.Value)) }) // parents first
	for _, site := range paths {
		if site.Name != "TMPDIR" { // each attempt has its own
			s.add(site)
		}
	}
	for _, path := range mounts {
		warning := fmt.Sprintf("the inputs in an allocation have written to %.150s, which a job of sbatch has to itself; %s", path, ownFolderAdvice)
		s.uncopied = append(s.uncopied, newWatchedPath(path, warning))
	}
	return s
}

// makeScratch returns a folder of the job for SLURM_TMPDIR. The site's value can be a folder such
// as /tmp, with the files of other jobs.
func makeScratch(site batch.SitePath) batch.SitePath {
	_ = os.MkdirAll(site.Value, 0o700) // some sites leave that to the script, which would get the same error
	if site.OfJob {                    // the path has the ID of the job, so no other job uses it
		return site
	}
	path, err := os.MkdirTemp(site.Value, "farm-job-")
	if err != nil { // a script could not write there either
		return site
	}
	return batch.SitePath{Name: site.Name, Value: path, OfJob: true}
}

// add records the folder that a variable of the site names, as a root to copy or as a path to
// watch.
func (s *siteFolders) add(site batch.SitePath) {
	path := filepath.Clean(site.Value)
	info, err := os.Stat(path)
	isList := strings.Contains(path, ":") // a list of paths, like PATH
	isMissing := errors.Is(err, fs.ErrNotExist) && !isList
	isWritable := err == nil && info.IsDir() && unix.Access(path, unix.W_OK) == nil
	if !isMissing && !isWritable { // inputs cannot keep files there
		return
	}
	switch {
	case slices.ContainsFunc(s.roots, func(root siteFolder) bool { return isWithin(path, root.path) }):
		s.variables[site.Name] = path
	case !site.OfJob: // other jobs may use it too, so it is only watched
		warning := fmt.Sprintf("the inputs in an allocation share $%s (%.150s), which has changed; if your site gives each job its own, %s", site.Name, path, ownFolderAdvice)
		s.uncopied = append(s.uncopied, newWatchedPath(path, warning))
	case isMissing:
		s.roots = append(s.roots, siteFolder{path: path, missing: true})
		s.variables[site.Name] = path
	default:
		if err := s.addRoot(site.Name, path); err != nil {
			s.fixedWarning = fmt.Sprintf("the inputs in an allocation share $%s, because farm cannot copy it (%.200v); if they write to it, %s", site.Name, err, ownFolderAdvice)
		}
	}
}

// addRoot adds a folder of the job that exists.
func (s *siteFolders) addRoot(variable, path string) error {
	root := siteFolder{path: path}
	// farm's own subfolders are not copied. Copies can remain because Slurm has started the job
	// again, and a worker without /var/tmp keeps its tasks in the site's TMPDIR.
	farmFolders := []string{copiesName, filepath.Base(sandbox.WorkRoot(path))}
	err := fs.WalkDir(os.DirFS(path), ".", func(name string, e fs.DirEntry, err error) error {
		switch {
		case err != nil, name == ".":
			return err
		case e.IsDir() && slices.Contains(farmFolders, e.Name()):
			return fs.SkipDir
		case len(root.entries) == maxSiteEntries:
			return fmt.Errorf("it has more than %d entries", maxSiteEntries)
		}
		entry, err := readSiteEntry(path, name)
		root.entries = append(root.entries, entry)
		return err
	})
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(path, copiesName), 0o777); err != nil {
		return err
	}
	s.roots = append(s.roots, root)
	s.variables[variable] = path
	warning := fmt.Sprintf("an input has changed the folder of its whole allocation, %.150s, so the results can be wrong; "+
		"use only the value of $%s with which the script starts, and change no large file that the site has put there", path, variable)
	s.originals = append(s.originals, newWatchedPath(path, warning))
	for _, e := range root.entries {
		s.originals = append(s.originals, newWatchedPath(filepath.Join(path, e.name), warning))
	}
	return nil
}

func readSiteEntry(root, name string) (siteEntry, error) {
	path := filepath.Join(root, name)
	info, err := os.Lstat(path)
	switch {
	case err != nil:
		return siteEntry{}, err
	case info.IsDir():
		return siteEntry{name: name, mode: info.Mode()}, nil
	case info.Mode().IsRegular() && info.Size() <= maxSiteFileBytes:
		if data, err := os.ReadFile(path); err == nil { // an unreadable file gets a link too
			return siteEntry{name: name, mode: info.Mode(), data: data}, nil
		}
	}
	return siteEntry{name: name, mode: fs.ModeSymlink}, nil
}

func newWatchedPath(path, warning string) watchedPath {
	return watchedPath{path: path, modified: modifiedAt(path), warning: warning}
}

// modifiedAt returns the zero time for a path that does not exist.
func modifiedAt(path string) time.Time {
	info, err := os.Stat(path)
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}

// warning returns a sentence if inputs may have shared a folder, or "". It ignores the folders that
// contain the client's folder, because all inputs are meant to work there.
func (s *siteFolders) warning(clientFolder string) string {
	for _, p := range slices.Concat(s.originals, s.uncopied) {
		if !isWithin(clientFolder, p.path) && !modifiedAt(p.path).Equal(p.modified) {
			return p.warning
		}
	}
	return s.fixedWarning
}

// isWithin reports whether a clean path is a folder or lies below it.
func isWithin(path, folder string) bool { return strings.HasPrefix(path+"/", folder+"/") }

// inputFolders are the copies that one attempt has.
type inputFolders struct {
	roots     []string
	variables map[string]string
}

// copyFor makes the copies for the input at a position. The caller must release them, also after an
// error.
func (s *siteFolders) copyFor(input uint64) (inputFolders, error) {
	copies := inputFolders{variables: map[string]string{}}
	name := fmt.Sprintf("%d-%.8s", input, rand.Text())
	for _, root := range s.roots {
		path := filepath.Join(root.path, copiesName, name)
		// The script must create the folder. A path beside it lets "mkdir" without -p succeed, and
		// can also become a file.
		if root.missing {
			path = root.path + "-" + name
		}
		copies.roots = append(copies.roots, path)
		for variable, value := range s.variables {
			if isWithin(value, root.path) {
				copies.variables[variable] = path + strings.TrimPrefix(value, root.path)
			}
		}
		if err := root.copyTo(path); err != nil {
			return copies, fmt.Errorf("give the input a folder in %s: %w", root.path, err)
		}
	}
	return copies, nil
}

func (f siteFolder) copyTo(folder string) error {
	if f.missing {
		return nil
	}
	if err := os.MkdirAll(folder, 0o777); err != nil {
		return err
	}
	for _, e := range f.entries {
		var err error
		switch path := filepath.Join(folder, e.name); e.mode.Type() {
		case fs.ModeDir:
			err = os.Mkdir(path, e.mode.Perm()|0o700)
		case fs.ModeSymlink:
			err = os.Symlink(filepath.Join(f.path, e.name), path)
		default:
			err = os.WriteFile(path, e.data, e.mode.Perm()|0o600)
		}
		if err != nil && !errors.Is(err, fs.ErrExist) { // a link can give a folder two paths, and so two copies in one place
			return err
		}
	}
	return nil
}

// release removes SLURM_TMPDIR and the empty copies. Any other folder can outlive the job, and have
// results.
func (f inputFolders) release() {
	_ = os.RemoveAll(f.variables[batch.ScratchVariable]) // the site removes the rest with the job
	for _, path := range f.roots {
		_ = unix.Rmdir(path) // fails unless the folder is empty
	}
}

// warning returns a sentence if the files that earlier inputs have left may have filled a disk, or
// "".
func (f inputFolders) warning() string {
	for _, path := range f.roots {
		var disk unix.Statfs_t
		isKept := path != f.variables[batch.ScratchVariable] && !isEmptyFolder(path)
		if isKept && unix.Statfs(path, &disk) == nil && disk.Bavail < disk.Blocks/fullDiskDivisor {
			return fmt.Sprintf("farm keeps the files that the inputs leave in %.150s, and that disk is nearly full; let the script remove its files", filepath.Dir(path))
		}
	}
	return ""
}
