package named

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"farm/internal/api"
	"farm/internal/command/argv"
	"farm/internal/command/shell"
)

const (
	// MaxNames is the greatest number of names of one task.
	MaxNames = 200
	// maxDoubts is the number of doubts that a Finder keeps.
	maxDoubts = 3
)

// Job describes what the commands of a job have in common.
type Job struct {
	ID     string
	Line   string   // the command line as a script, with its placeholders
	Env    []string // the variables that the client gives to the commands, as NAME=VALUE; later ones win
	Here   bool     // the commands run in the current folder; otherwise only absolute paths count
	Reuse  bool     // the job asks for earlier results
	Shared []string // with Here: paths of the files that the user has declared for all inputs
	Visit  *Visit   // can be nil
	// Compared has the columns of the inputs on which the results depend; nil stands for all.
	Compared []string

	// Only Arrive needs these fields.
	Ignored []string   // patterns of the files whose changes the user accepts
	Earlier []*api.Job // the jobs whose results it can reuse, and the job itself if it continues
	Follows []string   // for a stage of a pipeline: the IDs of its earlier jobs
	IsRetry bool       // the job has no Line, and the ledger knows its command
}

// Finder finds the named files of the commands of a job. Only Doubts, ChangedMeanwhile and
// SharedData are safe for concurrent use.
type Finder struct {
	job       Job
	host      string
	variables map[string]string
	programs  programFinder
	common    map[string]*commonName // by path
	journal   *journal
	uses      map[string]use // by path: what the tasks of a continued job do with it

	mu          sync.Mutex
	doubts      []string
	firstStates map[string]firstState // by path; only with Job.Reuse
}

// commonName is a name that all inputs have. The client looks into it only once.
type commonName struct {
	scope    api.NamedFile_Scope
	declared bool // the user has listed it with a flag such as --file
	appended bool // the line opens it with >>

	collectors []string // the earlier jobs whose output the file still has
	size       int64    // of a regular file before the job; Collectors sets it
	isCompared bool     // contentChanged has accepted its change

	scanned         bool   // scanOnce has set the other fields
	content         uint64 // hash of the files in a folder, or of the matches of a pattern
	isEmpty         bool   // it is a pattern without matches, which the commands may create
	isTooWide       bool   // it has too many files, or contains the current folder, so content is 0
	predatesLastJob bool   // an earlier job has changed the folder, and content is its hash before that job
}

// NewFinder returns the Finder for a job.
func NewFinder(job Job) *Finder {
	f := &Finder{
		job: job, host: hostName(), variables: variablesOf(job), programs: programFinder{}, journal: readJournal(job),
		common: map[string]*commonName{}, uses: map[string]use{}, firstStates: map[string]firstState{},
	}
	// job.Line still has its placeholders, so it shows the names that all inputs have.
	for _, file := range f.list(shell.ReadWords(job.Line, f.variables), nil).files {
		f.common[file.Path] = &commonName{scope: file.Scope, declared: file.Declared, appended: file.Appended}
	}
	return f
}

// privateFolder stands for a folder that each run has for itself. It lies in /dev, so nameList.add
// drops the paths below it.
const privateFolder = "/dev/null"

// variablesOf returns the variables of the commands, as far as they can be parts of names. The
// worker decides the values of FARM_CPUS, FARM_MEMORY and OMP_NUM_THREADS, so "1" stands for them.
func variablesOf(job Job) map[string]string {
	v := map[string]string{"PWD": ".", "HOME": privateFolder, "TMPDIR": privateFolder, "PATH": os.Getenv("PATH"),
		"FARM_CPUS": "1", "FARM_MEMORY": "1", "OMP_NUM_THREADS": "1"}
	if folder, err := os.Getwd(); err == nil && job.Here {
		v["PWD"] = folder
	}
	for _, text := range job.Env {
		name, value, _ := strings.Cut(text, "=")
		v[name] = value
	}
	return v
}

// scanOnce scans a common folder or pattern and sets its content, unless that has been done.
func (f *Finder) scanOnce(ctx context.Context, path string, common *commonName) (err error) {
	switch {
	case common.scanned, common.scope == api.NamedFile_ENTRY: // nothing to scan
	case common.declared:
		common.content, err = view{}.state(ctx, path, common.scope, maxDeclaredEntries)
	case common.scope == api.NamedFile_PATTERN:
		matched := view{files: map[string]uint64{}}
		common.content, err = matched.state(ctx, path, common.scope, maxCommonEntries)
		common.isEmpty = len(matched.files) == 0
		if err == nil {
			f.job.Visit.Follow(slices.Collect(maps.Keys(matched.files))...)
		}
	case containsCurrentFolder(path):
		common.isTooWide = true
	default:
		common.content, common.predatesLastJob, err = f.journal.begin(ctx, path)
		if common.predatesLastJob {
			f.doubtWriter(path, f.journal.earlierJob())
		}
	}
	common.scanned = true
	if errors.Is(err, errTooLarge) {
		common.content, common.isTooWide = 0, true
		err = nil
	}
	if common.isTooWide {
		f.doubtFolder(path)
	}
	return err
}

// containsCurrentFolder reports whether a path is the current folder or one above it, in which
// something always changes.
func containsCurrentFolder(path string) bool {
	info, err := os.Stat(path)
	if err != nil || !info.IsDir() {
		return false
	}
	folder, err := os.Getwd()
	for ; err == nil && folder != filepath.Dir(folder); folder = filepath.Dir(folder) {
		if outer, err := os.Stat(folder); err == nil && os.SameFile(outer, info) {
			return true
		}
	}
	return false
}

// list returns the declared files, and then the names in the words of a line.
func (f *Finder) list(words shell.Words, declared []string) *nameList {
	list := newNameList(f.job.Here)
	for _, path := range slices.Concat(f.job.Shared, declared) {
		if file := list.add(filepath.ToSlash(path), api.NamedFile_TREE); file != nil {
			file.Declared = true
		}
	}
	for i, w := range words.Known {
		list.addWord(w)
		if i > 0 && words.Known[i-1].Text == "-m" && isModule(w.Text) { // as in "python -m pkg.tool"
			list.addModule(w)
		}
		for _, program := range f.programsOf(w, words.SearchPaths) {
			list.add(program, api.NamedFile_ENTRY)
		}
	}
	return list
}

// programsOf returns the files in the search paths that a word can mean. Any argument can be a
// program, as after nice.
func (f *Finder) programsOf(w shell.Word, searchPaths []string) (files []string) {
	mayBeProgram := w.Use == shell.Command || w.Use == shell.Argument
	if !mayBeProgram || strings.Contains(w.Text, "/") {
		return nil
	}
	for _, searchPath := range append([]string{f.variables["PATH"]}, searchPaths...) {
		files = append(files, f.programs.find(w.Text, searchPath)...)
	}
	return files
}

// Describe adds the named files of one input to its submission. line is its command line as a
// script, and declared has the paths of its declared files. The only error is the cause of ctx.
func (f *Finder) Describe(ctx context.Context, submit *api.Submit, line string, declared []string) error {
	words := shell.ReadWords(line, f.variables)
	f.doubtWords(words)
	list := f.list(words, declared)
	f.addOwnFolders(list, words, submit.Work.Input)
	files := list.files
	for _, file := range files {
		if err := f.setState(ctx, file); err != nil {
			return err
		}
	}
	if f.job.Reuse {
		f.recordFirstStates(files)
	}
	files = shorten(files)
	if len(files) == 0 && !f.job.Here {
		return nil
	}
	work := submit.Work
	// The hash has no states, because the scheduler compares those separately.
	const withStates = false
	work.Declared = digest(files, withStates)
	work.Named, work.Host = files, f.host
	submit.ReuseJob = f.journal.earlierJob()
	if f.job.Here {
		work.Purpose = purpose(argv.Select(work.Input, f.job.Compared), words)
	}
	return nil
}

// addOwnFolders adds the whole tree of each folder that only this input enters, as with "cd {} &&
// make". It leaves out a folder above the input, as with "cd {//}", which enters the input's parent
// folder, because other inputs use that folder too.
func (f *Finder) addOwnFolders(list *nameList, words shell.Words, input []byte) {
	for _, w := range words.Known {
		if w.Use != shell.Entered || filepath.Base(w.Text) == ".." {
			continue
		}
		for _, from := range w.Folders {
			folder := cleanPath(shell.Join(from, w.Text))
			if f.common[folder] == nil && !leadsInto(input, folder) {
				list.add(folder, api.NamedFile_TREE)
			}
		}
	}
}

// leadsInto reports whether a text in the JSON of an input is a path below a folder.
func leadsInto(input []byte, folder string) bool {
	d := json.NewDecoder(bytes.NewReader(input))
	for {
		token, err := d.Token()
		if err != nil {
			return false
		}
		if text, ok := token.(string); ok && strings.HasPrefix(cleanPath(text), folder+"/") {
			return true
		}
	}
}

// setState sets the present state of a name, and narrows its scope to what the worker must look at.
func (f *Finder) setState(ctx context.Context, file *api.NamedFile) (err error) {
	common := f.common[file.Path]
	file.Common = common != nil
	if file.Common {
		if err := f.scanOnce(ctx, file.Path, common); err != nil {
			return err
		}
	}
	// followsTree means that a change of any file below the path makes the input run again.
	followsTree := file.Scope == api.NamedFile_TREE
	switch {
	// The client has scanned the name once for all inputs, so workers need not.
	case file.Common && common.scope == file.Scope && !common.isEmpty:
		file.Scope, file.Content = api.NamedFile_ENTRY, common.content
		followsTree = followsTree && !common.isTooWide && !common.predatesLastJob
	case !file.Declared && file.Scope == api.NamedFile_TREE && containsCurrentFolder(file.Path):
		file.Scope, followsTree = api.NamedFile_ENTRY, false
		f.doubtFolder(file.Path)
	}
	seen := view{files: map[string]uint64{}}
	file.State, err = seen.state(ctx, file.Path, file.Scope, limitOf(file))
	if errors.Is(err, errTooLarge) {
		f.doubtFolder(file.Path)
		file.Scope = api.NamedFile_ENTRY
		file.State, err = entryState(ctx, file.Path)
		return err
	}
	isInput := !file.Common
	f.job.Visit.follow(file.Path, followsTree, isInput)
	if file.Scope == api.NamedFile_PATTERN {
		f.job.Visit.FollowInputs(slices.Collect(maps.Keys(seen.files))...)
	}
	return err
}

// shorten returns at most MaxNames files. The present states of the others become the content of
// the last one, so that the input runs again if they ever change, even during its own run.
func shorten(files []*api.NamedFile) []*api.NamedFile {
	if len(files) <= MaxNames {
		return files
	}
	sum := sha256.New()
	const withStates = true
	_, _ = sum.Write(digest(files[MaxNames-1:], withStates)) // a hash has no errors
	last := files[MaxNames-1]
	last.Content, last.Common = shortSum(sum), false
	return files[:MaxNames]
}

// digest returns a hash of the paths, scopes and contents of some names. withStates adds their
// states.
func digest(files []*api.NamedFile, withStates bool) []byte {
	sum := sha256.New()
	for _, file := range files {
		_, _ = fmt.Fprintf(sum, "%q %d %d\n", file.Path, file.Scope, file.Content) // a hash has no errors
		if withStates {
			_, _ = fmt.Fprintln(sum, file.State)
		}
	}
	return sum.Sum(nil)
}

// purpose returns a hash of an input and of the programs and paths in its line. Runs with the same
// hash may write the same files without naming them, so only the last of them counts. A wrong guess
// makes an input run again.
func purpose(input []byte, words shell.Words) []byte {
	sum := sha256.New()
	_, _ = fmt.Fprintf(sum, "%q", input) // a hash has no errors
	for _, w := range words.Known {
		if w.Use != shell.Argument || looksLikePath(w.Text) {
			_, _ = fmt.Fprintf(sum, " %q", w.Text)
		}
	}
	return sum.Sum(nil)
}

// doubtWords records the words whose files the client cannot know.
func (f *Finder) doubtWords(words shell.Words) {
	for _, source := range words.Unknown {
		if !f.job.Here { // otherwise the Visit finds the changed files
			f.doubt("cannot follow %.200q, whose value only a run can tell", source)
		}
	}
	for _, w := range words.Known {
		if isSearched(w) && len(f.programsOf(w, words.SearchPaths)) == 0 {
			f.doubt("cannot follow the program %.200q, which is not in your PATH", w.Text)
		}
	}
}

// doubtFolder records a folder or pattern that is too wide to follow, unless the Visit looks there.
func (f *Finder) doubtFolder(path string) {
	if f.job.Visit.covers(path) {
		f.job.Visit.followWide(path)
	} else {
		f.doubt("does not look into %.200q, which has too many files or contains your folder", path)
	}
}

// doubtWriter records a named folder that has changed during a job, unless the Visit can tell its
// inputs from its outputs.
func (f *Finder) doubtWriter(path, job string) {
	if !f.job.Visit.covers(path) {
		f.doubt("takes the changes in %.200q during job %s for its outputs; declare an input folder with --file", path, job)
	}
}

// doubt records a warning that a change can go unnoticed. It puts "farm " before the text.
func (f *Finder) doubt(format string, args ...any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.doubts) == maxDoubts {
		return
	}
	if text := "farm " + fmt.Sprintf(format, args...); !slices.Contains(f.doubts, text) {
		f.doubts = append(f.doubts, text)
	}
}

// Doubts returns a sentence for each of the first few names whose changes can go unnoticed.
func (f *Finder) Doubts() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.doubts)
}

// HasFolders reports whether Finish has anything to record.
func (f *Finder) HasFolders() bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(f.journal.next.Folders)), isFolder)
}

// Finish records the folders that all inputs name, after the client has stopped waiting for
// results. complete means that no input can run again.
func (f *Finder) Finish(ctx context.Context, complete bool) { f.journal.end(ctx, complete) }
