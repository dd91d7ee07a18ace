package dashboard

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"farm/internal/base/text/present"
	"farm/tasks"
)

// This file has the list of jobs, the page of one job, and its actions. A stage is a job of a
// pipeline, which waits for earlier jobs. A fold combines the results of a job into a total.

const (
	maxJobs      = 1000 // newest jobs in the list
	chartResults = 1000 // results of a job that a page reads and draws
	maxFailures  = 1000 // failed and cancelled inputs that it reads
)

// jobRow is a job with its progress, in inputs or else in tasks.
type jobRow struct {
	*tasks.Job
	Unit          string // "input" or "task"
	Complete, All uint64 // in that unit
	Elapsed       time.Duration
	Speed         string // units per second; empty if it is not known
}

func newJobRow(j *tasks.Job, now time.Time) jobRow {
	r := jobRow{Job: j, Unit: "input", Complete: j.Done, All: j.Inputs, Elapsed: cmp.Or(j.Finished, now).Sub(j.Created)}
	if j.Inputs == 0 {
		r.Unit, r.Complete, r.All = "task", j.Succeeded, j.Total
	}
	switch {
	case j.Rate > 0:
		r.Speed = shortNumber(j.Rate)
	case r.Complete > 0 && r.Elapsed > 0: // without a rate from the farm, use the average
		r.Speed = shortNumber(float64(r.Complete) / r.Elapsed.Seconds())
	}
	return r
}

// Runs returns the command line or the function of the job.
func (r jobRow) Runs() string { return firstLine(cmp.Or(r.Command, r.Call)) }

// Look returns the state that the page shows for the job, which can be more precise than Job.State.
// A job that a failure has stopped shows as "failed" instead of "cancelled", and one that cannot
// continue as "stuck". A stage of a pipeline that only lacks the results of earlier jobs shows as
// "skipped".
func (r jobRow) Look() string {
	hasEnded := !r.Finished.IsZero()
	isTotalWrong := r.Disturbed != ""
	switch {
	case hasEnded && r.Skipped > 0 && r.FailedTasks() == 0 && !isTotalWrong:
		return "skipped"
	case r.Stopped != "" && r.State == "cancelled":
		return "failed"
	case r.Waiting.Stuck && r.Running == 0:
		return "stuck"
	}
	return r.State
}

// earlierJob is a job that a stage waits for.
type earlierJob struct {
	Use string // words before its ID
	ID  string
}

// EarlierJobs returns the jobs that a stage of a pipeline waits for.
func (r jobRow) EarlierJobs() (jobs []earlierJob) {
	add := func(use string, ids []string) {
		for _, id := range ids {
			jobs = append(jobs, earlierJob{Use: use, ID: id})
		}
	}
	from, fromAll, after := r.Earlier()
	add("from", from)
	add("from all of", fromAll)
	add("after", after)
	return jobs
}

// Pipeline returns the jobs of the job's pipeline in their order.
func (r jobRow) Pipeline() (rows []jobRow) {
	for _, j := range r.Stages() {
		rows = append(rows, newJobRow(j, time.Now()))
	}
	return rows
}

// CancelledTasks returns the number of cancelled tasks of the job and its fold.
func (r jobRow) CancelledTasks() uint64 { return r.Cancelled + r.FoldCancelled }

// overviewJobs is the number of unfinished jobs on the overview.
const overviewJobs = 10

// unfinishedJobs returns the newest jobs that have not ended. more reports that there are others.
func unfinishedJobs(ctx context.Context, v *visit) (rows []jobRow, more bool, err error) {
	for _, state := range []string{"running", "open"} {
		jobs, err := cached(ctx, v.account, "newest "+state, shortTTL, func(ctx context.Context) ([]*tasks.Job, error) {
			return v.client.Jobs(ctx, tasks.JobFilter{State: state, Limit: overviewJobs + 1})
		})
		if err != nil {
			return nil, false, err
		}
		for _, j := range jobs {
			// The two answers can differ in age, so a job can be in both.
			if !slices.ContainsFunc(rows, func(r jobRow) bool { return r.ID == j.ID }) {
				rows = append(rows, newJobRow(j, time.Now()))
			}
		}
	}
	slices.SortStableFunc(rows, func(a, b jobRow) int { return b.Created.Compare(a.Created) })
	return inStageOrder(rows[:min(len(rows), overviewJobs)]), len(rows) > overviewJobs, nil
}

// inStageOrder moves the earlier jobs of each stage in front of it. All other jobs keep their
// order.
func inStageOrder(rows []jobRow) (ordered []jobRow) {
	pending := map[string]jobRow{}
	for _, r := range rows {
		pending[r.ID] = r
	}
	var add func(id string)
	add = func(id string) {
		r, isPending := pending[id]
		if !isPending {
			return
		}
		delete(pending, id)
		for _, earlier := range r.EarlierJobs() {
			add(earlier.ID)
		}
		ordered = append(ordered, r)
	}
	for _, r := range rows {
		add(r.ID)
	}
	return ordered
}

type jobListData struct {
	State  string
	States []string
	List   paged[jobRow]
	More   bool // the farm can have older jobs
}

func jobsPage(ctx context.Context, v *visit) (*screen, error) {
	d := &jobListData{State: v.arg("state"), States: []string{"open", "running", "succeeded", "failed", "cancelled"}}
	here := address("jobs", "state", d.State)
	jobs, err := cached(ctx, v.account, here, shortTTL, func(ctx context.Context) ([]*tasks.Job, error) {
		return v.client.Jobs(ctx, tasks.JobFilter{State: d.State, Limit: maxJobs})
	})
	if err != nil {
		return nil, err
	}
	rows := make([]jobRow, len(jobs))
	for i, j := range jobs {
		rows[i] = newJobRow(j, time.Now())
	}
	d.More = len(jobs) == maxJobs
	d.List, err = paginate(v, here, inStageOrder(rows))
	return &screen{Title: "Jobs", Command: command("job list", filterForm{"state": d.State}.flags()...), Every: refreshFor(len(jobs)), Data: d}, err
}

type jobData struct {
	jobRow
	Options  *tasks.Task // of the job's first task; can be nil
	Failures *jobFailures
	Output   []taskOutput
	Results  *jobResults // nil if the job is not a map, or farm no longer keeps its tasks
	Sum      *display    // value of the newest fold task; nil if there is none, or if it is wrong
}

// Line returns the command line of a job of commands.
func (d *jobData) Line() string { return clip(d.Command, maxText) }

// Attachments returns what all tasks of the job receive.
func (d *jobData) Attachments() []attachment {
	return attachmentsOf(attachment{"Program", d.ProgramBytes}, attachment{"Shared files", d.SharedBytes})
}

func jobPage(ctx context.Context, v *visit) (*screen, error) {
	from, err := v.number("from")
	if err != nil {
		return nil, err
	}
	job, err := v.client.InspectJob(ctx, v.arg("id"))
	if err != nil {
		return nil, err
	}
	data := &jobData{jobRow: newJobRow(job, time.Now())}
	// The cache keys change with the state of the job, so the parts of a finished job can be kept
	// for long.
	key := address("", "id", job.ID, "state", job.State, "retries", job.Retries, "created", job.Created.UnixNano())
	lifetime := longTTL
	if job.Finished.IsZero() {
		lifetime = refreshFor(int(job.Total))
	}
	failures := func() (err error) {
		if job.Failed+job.FoldFailed > 0 {
			data.Failures, err = cached(ctx, v.account, "failures"+key, lifetime, func(ctx context.Context) (*jobFailures, error) {
				return loadFailures(ctx, v.client, job.ID)
			})
		}
		return err
	}
	results := func() (err error) {
		data.Results, err = cached(ctx, v.account, address("results"+key, "cursor", v.arg("cursor"), "from", from), lifetime, func(ctx context.Context) (*jobResults, error) {
			return loadResults(ctx, v.client, job, v.arg("cursor"), from)
		})
		return err
	}
	output := func() (err error) {
		data.Output, err = v.outputOfJob(ctx, job)
		return err
	}
	options := func() (err error) {
		data.Options, err = cached(ctx, v.account, "options"+key, lifetime, func(ctx context.Context) (*tasks.Task, error) {
			return v.client.MapOptions(ctx, job.ID)
		})
		return err
	}
	total := func() (err error) {
		// Disturbed is set if the total of the fold is wrong.
		if job.LastFold != "" && job.Disturbed == "" {
			data.Sum, err = cached(ctx, v.account, "total"+key, lifetime, func(ctx context.Context) (*display, error) {
				return loadTotal(ctx, v.client, job)
			})
		}
		return err
	}
	err = loadInParallel(failures, results, output, options, total)
	return &screen{Title: "Job " + job.ID, Command: command("job show", job.ID), Every: normalRefresh, Data: data}, err
}

// loadTotal returns the value of a fold task, or nil if the farm no longer keeps that task.
func loadTotal(ctx context.Context, c *tasks.Client, j *tasks.Job) (*display, error) {
	t, err := c.Get(ctx, j.LastFold)
	if err != nil || t.Job != j.ID { // a later job can use the ID of the task
		return nil, ignoreNotFound(err)
	}
	return resultDisplay(t, maxText), nil
}

// jobFailures has the first inputs that have no result.
type jobFailures struct {
	Failed    []failedInput
	Skipped   []failedInput // an earlier job of the pipeline has no result for them
	Cancelled []failedInput // such as the rest of a job that has stopped early
	More      bool          // the lists are not complete
}

type failedInput struct {
	Position           uint64
	Fold, Joined       bool
	Task, Input, Error string
}

func loadFailures(ctx context.Context, c *tasks.Client, job string) (*jobFailures, error) {
	list := &jobFailures{}
	readCount := 0
	for failure, err := range c.JobHandle(job).Failures(ctx) {
		switch {
		case errors.Is(err, tasks.ErrIncomplete): // the page says so at its top
			return list, nil
		case errors.Is(err, tasks.ErrNotFound), readCount == maxFailures:
			list.More = true
			return list, nil
		case err != nil:
			return nil, err
		}
		readCount++
		list.add(failure)
	}
	return list, nil
}

func (l *jobFailures) add(f *tasks.InputError) {
	rows := &l.Failed
	switch {
	case errors.Is(f.Err, tasks.ErrCancelled):
		rows = &l.Cancelled
	case errors.Is(f.Err, tasks.ErrSkipped):
		rows = &l.Skipped
	}
	if len(*rows) == PageRows {
		l.More = true
		return
	}
	*rows = append(*rows, failedInput{
		Position: f.Position, Fold: f.Fold, Joined: f.Joined, Task: f.Task,
		Input: inputText(f.Input), Error: failureLine(f.Err.Error()),
	})
}

// inputText returns an input for a table. A job that runs once has the input null, which is no news.
func inputText(input json.RawMessage) string {
	if string(input) == "null" {
		return ""
	}
	return clip(string(input), maxLine)
}

type jobResults struct {
	Value display
	Pager pager
	Files *jobFiles // nil if the job has none
}

// maxListedFiles is the number of inputs whose files the page of a job counts, and of the names that
// it shows.
const maxListedFiles = 20

// jobFiles describes the files of a job's first inputs.
type jobFiles struct {
	Names []string
	Count int
	Bytes int64
	More  bool // more inputs can have files
}

// loadFiles describes the files of a page of results. isWhole means that the page has all results of
// its job. The result is nil if the job has no files.
func loadFiles(ctx context.Context, c *tasks.Client, results []tasks.InputResult, isWhole bool) *jobFiles {
	withFiles := slices.DeleteFunc(slices.Clone(results), func(r tasks.InputResult) bool { return !r.HasFiles() })
	if len(withFiles) == 0 && isWhole {
		return nil
	}
	list, err := c.ListFiles(ctx, withFiles[:min(len(withFiles), maxListedFiles)])
	files := &jobFiles{Count: len(list), More: !isWhole || len(withFiles) > maxListedFiles}
	for _, file := range list {
		files.Bytes += file.Size
		if len(files.Names) < maxListedFiles {
			files.Names = append(files.Names, clip(file.Path, maxLine))
		}
	}
	if err != nil { // the download reports the cause, and the page must still show the results
		files.More = true
	}
	return files
}

// loadResults reads the results that begin at a cursor. The charts show all of them. The table
// shows one page of them, and from is the offset of its first row.
func loadResults(ctx context.Context, c *tasks.Client, job *tasks.Job, cursor string, from int) (*jobResults, error) {
	page, err := c.JobResultPage(ctx, job.ID, cursor, chartResults)
	if err != nil || len(page.Results) == 0 {
		return nil, ignoreNotFound(err)
	}
	values := make([]json.RawMessage, len(page.Results))
	for i, r := range page.Results {
		values[i] = r.Value
	}
	firstPosition := int(page.Results[0].Position)
	rowPager := newPager(address("job", "id", job.ID, "cursor", cursor), from, PageRows, len(values))
	start, end := rowPager.First-1, rowPager.Last
	table := newGrid(firstPosition+from, present.NewTable(values[start:end]))
	table.Columns = append([]string{"input"}, table.Columns...)
	for i, r := range page.Results[start:end] {
		row := &table.Rows[i]
		row.Task, row.State = r.Task, r.State
		row.Cells = append([]string{inputText(r.Input)}, row.Cells...)
		if r.Error != nil && errors.Is(r.Error, tasks.ErrSkipped) {
			row.State = "skipped"
		}
	}
	// The pager has counted within the results that were read. The user pages through the whole
	// job.
	if rowPager.Next == "" && page.Next != "" {
		rowPager.Next = address("job", "id", job.ID, "cursor", page.Next)
	}
	rowPager.First += firstPosition
	rowPager.Last += firstPosition
	rowPager.Total = max(int(job.Inputs), firstPosition+rowPager.Total)
	results := &jobResults{Value: display{Charts: chartsOf(firstPosition, values, chartHeight), Grid: table}, Pager: rowPager}
	if job.KeepFiles {
		results.Files = loadFiles(ctx, c, page.Results, cursor == "" && page.Next == "")
	}
	return results, nil
}

func retryJob(ctx context.Context, v *visit) (next, message string, err error) {
	_, err = v.client.JobHandle(v.arg("id")).Retry(ctx)
	return address("job", "id", v.arg("id")), "The failed inputs run again.", err
}

func cancelJob(ctx context.Context, v *visit) (next, message string, err error) {
	_, err = v.client.JobHandle(v.arg("id")).Cancel(ctx)
	return address("job", "id", v.arg("id")), "The unfinished tasks of the job are cancelled.", err
}

func removeJob(ctx context.Context, v *visit) (next, message string, err error) {
	if err = v.client.RemoveJob(ctx, v.arg("id")); err != nil {
		return address("job", "id", v.arg("id")), "", err
	}
	return "jobs", "The job is removed, with its results and files.", nil
}
