package named

import (
	"slices"

	"farm/api"
)

// In "cat {} >>all.csv", each input changes the file after the end of the earlier ones. That is no reason to run them again. So
// while only jobs have changed such a file, the client states it for each input as the earlier run of that input has left it.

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
func (f *Finder) collectors(path string) (jobs []string) {
	v, c := f.job.Visit, f.common[path]
	if v == nil || c == nil || c.declared {
		return nil
	}
	e := v.ledger.Files[v.key(path)]
	if e == nil || e.Job == "" {
		return nil
	}
	for _, job := range v.ledger.Visits {
		hasAppended := c.appended && job.Start >= e.Reset
		if job.Command == v.record.Command && job.Job != f.job.ID && (hasAppended || job.Job == e.Job) {
			jobs = append(jobs, job.Job)
		}
	}
	if last := v.ledger.Steps[v.record.Command].LastJob; last != "" && len(jobs) > 0 { // it has copies of results that can have expired
		jobs = append(jobs, last)
	}
	return jobs
}

// Collectors returns the earlier jobs whose tasks Restate needs.
func (f *Finder) Collectors() (jobs []string) {
	for path, c := range f.common {
		c.collectors = f.collectors(path)
		for _, job := range c.collectors {
			if !slices.Contains(jobs, job) {
				jobs = append(jobs, job)
			}
		}
	}
	return jobs
}

// Restate hides the command's own changes of common files in the work of an input. earlier is the last task with that input,
// or nil. Call Collectors first.
func (f *Finder) Restate(w *api.Work, earlier *api.Task) {
	left := earlier.GetLeft()
	for i, file := range w.Named {
		c := f.common[file.Path]
		if c == nil || len(c.collectors) == 0 {
			continue
		}
		v := f.job.Visit
		if e := v.ledger.Files[v.key(file.Path)]; e != nil && !e.Handmade {
			file.Appended = true // it is no script that somebody can edit during the run
		}
		switch {
		case !slices.Contains(c.collectors, earlier.GetJob()), i >= len(left.GetWritten()):
		case left.Unsteady == file.Path:
			f.doubt("runs inputs again, because %.200q has changed after their last runs had read it", file.Path)
		case c.appended, left.Written[i]:
			file.State = left.States[i]
		}
	}
}
