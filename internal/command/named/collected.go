package named

import (
	"bufio"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"

	"farm/internal/api"
)

// In "cat {} >>all.csv", each input changes the file after the earlier inputs have ended. That is
// no reason to run them again. So as long as such a file has lost nothing, the client does not
// submit its true state. For each input it submits the state in which the earlier run of that input
// has left the file, and the scheduler then sees no change. The earlier jobs whose output the file
// still has are its collectors. A common file is a file that all inputs name.

// appendedByAll returns the files to which all inputs append.
func (f *Finder) appendedByAll() (paths []string) {
	for path, c := range f.common {
		if c.appended {
			paths = append(paths, path)
		}
	}
	return paths
}

// collectors returns the jobs of this command whose output a common file still has.
func (f *Finder) collectors(path string, info os.FileInfo) (jobs []string) {
	visit, common := f.job.Visit, f.common[path]
	if visit == nil || common.declared {
		return nil
	}
	e := visit.ledger.Files[visit.key(path)]
	isGrowing := e != nil && common.appended && info.Size() > e.Size // another job can be appending
	if !e.describes(info) && !isGrowing {                            // the scan of the folder has not reached the file
		return nil
	}
	for _, job := range visit.ledger.Visits {
		hasAppended := common.appended && job.Start >= e.Reset
		isOtherRun := job.Job != f.job.ID && !job.isIdle()
		hasWritten := hasAppended || job.Job == e.Job
		if job.Command == visit.record.Command && isOtherRun && hasWritten {
			jobs = append(jobs, job.Job)
		}
	}
	// The command's last job has copies of the results, even if the earlier jobs have expired.
	if last := visit.ledger.Steps[visit.record.Command].LastJob; last != "" && len(jobs) > 0 {
		jobs = append(jobs, last)
	}
	return jobs
}

// Collectors returns the earlier jobs whose tasks Restate needs. It also records the present size
// and the collectors of each common file.
func (f *Finder) Collectors() (jobs []string) {
	for path, common := range f.common {
		info, err := os.Stat(path)
		if err != nil || !info.Mode().IsRegular() {
			continue
		}
		common.size, common.collectors = info.Size(), f.collectors(path, info)
		for _, job := range common.collectors {
			if !slices.Contains(jobs, job) {
				jobs = append(jobs, job)
			}
		}
	}
	return jobs
}

// Restate replaces the states of the common files in the work of an input, to hide the changes that
// the command itself has made. earlier is the last task with that input, or nil. Call Collectors
// first.
func (f *Finder) Restate(work *api.Work, earlier *api.Task) {
	left := earlier.GetLeft() // the states in which that task has left its named files
	for i, file := range work.Named {
		common := f.common[file.Path]
		if common == nil || len(common.collectors) == 0 {
			continue
		}
		visit := f.job.Visit
		e := visit.ledger.Files[visit.key(file.Path)]
		if e != nil && !e.Handmade {
			// A job has created the file, so it is no script that somebody may edit during the run.
			file.Appended = true
		}
		if !slices.Contains(common.collectors, earlier.GetJob()) || i >= len(left.GetWritten()) {
			// The file lacks the output of the earlier task, or that task has no record of it. Keep
			// the true state.
			continue
		}
		switch {
		// Unsteady names a file that has changed after the run may have read it.
		case left.Unsteady == file.Path:
			f.doubt("runs inputs again, because %.200q has changed after their last runs had read it", file.Path)
		case common.appended, left.Written[i]:
			changedOutsideJobs := e != nil && e.Job == ""
			if changedOutsideJobs && file.State != left.States[i] {
				f.doubt("assumes that the edited file %.200q still has its rows; remove it to run all inputs again", file.Path)
			}
			file.State = left.States[i]
		}
	}
}

// GrowingCommonFile returns the path of a common file that had rows at the call of Collectors, and
// to which the job adds more, or "". With allowHeader, the first line is no row.
func (f *Finder) GrowingCommonFile(job *api.Job, allowHeader bool) string {
	isRunning := job.Succeeded+job.Failed < job.Total
	for _, path := range slices.Sorted(maps.Keys(f.common)) {
		common := f.common[path]
		mayBeOwnOutput := !common.appended && job.Inputs == 1
		if common.size == 0 || mayBeOwnOutput {
			continue
		}
		info, err := os.Stat(path)
		grows := (err == nil && info.Size() > common.size) || (common.appended && isRunning)
		if grows && (!allowHeader || firstLineBytes(path) < common.size) {
			return path
		}
	}
	return ""
}

// maxHeaderBytes is the length from which a first line is no header.
const maxHeaderBytes = 64 << 10

func firstLineBytes(path string) int64 {
	file, err := os.Open(path)
	if err != nil {
		return 0
	}
	defer file.Close()
	// After an error the line is too short, so the caller counts the unread bytes as rows.
	line, _ := bufio.NewReader(io.LimitReader(file, maxHeaderBytes)).ReadBytes('\n')
	return int64(len(line))
}

// FilledTable returns a file to which all inputs append their output, and into which jobs have written
// more than a first line, or "". Call Collectors first.
func (f *Finder) FilledTable() string {
	visit := f.job.Visit
	for _, path := range slices.Sorted(maps.Keys(f.common)) {
		common, e := f.common[path], visit.ledger.Files[visit.key(path)]
		if !common.appended || common.size == 0 || e == nil || len(e.Owners) == 0 || visit.ignored.match(visit.key(path)) {
			continue
		}
		getsMessages := regexp.MustCompile(`2>>\s*['"]?(\./)?` + regexp.QuoteMeta(path)).MatchString(f.job.Line)
		if hasRows := len(common.collectors) > 0 || firstLineBytes(path) < common.size; hasRows && !getsMessages {
			return path
		}
	}
	return ""
}
