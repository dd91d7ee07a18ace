package dashboard

import (
	"context"
	"net/http"
	"slices"
	"time"

	"farm/tasks"
)

type taskListData struct {
	Filter  filterForm
	States  []tasks.State
	Problem string   // mistake in the filter
	Later   bool     // this is not the first page
	Changes []anchor // links to the bulk changes
	Page    *tasks.TaskPage
	Count   *tasks.MatchCount // nil for a text search
}

// FailedJobs returns the jobs of the failed tasks on the page.
func (d *taskListData) FailedJobs() (jobs []string) {
	for _, t := range d.Page.Tasks {
		if t.State == tasks.Failed && t.Job != "" && !slices.Contains(jobs, t.Job) {
			jobs = append(jobs, t.Job)
		}
	}
	return jobs
}

func tasksPage(ctx context.Context, v *visit) (*screen, error) {
	form := newFilterForm(v.args)
	d := &taskListData{Filter: form, States: taskStates, Later: v.arg("cursor") != "", Changes: bulkLinks(form)}
	s := &screen{Title: "Tasks", Command: command("task list", form.flags()...), Data: d}
	err := d.search(ctx, v)
	if statusOf(err) == http.StatusBadRequest { // keep the form, so that the user can correct it
		d.Problem = clip(err.Error(), maxMessage)
		return s, nil
	}
	isTextSearch := form["error"] != "" || (d.Page != nil && d.Page.Examined > 0)
	switch {
	case isTextSearch: // it reads many tasks, so only the user repeats it
		s.Every = 0
	case form["waiting"] != "" || form["state"] == string(tasks.Retrying): // the node may have to look at each queued task
		s.Every = slowRefresh
	default:
		s.Every = normalRefresh
	}
	return s, err
}

// search loads one page of the matching tasks, and counts all matches if that is cheap.
func (d *taskListData) search(ctx context.Context, v *visit) error {
	filter, err := d.Filter.parse(time.Now())
	if err != nil {
		return err
	}
	filter.Limit = PageRows
	cursor := v.arg("cursor")
	d.Page, err = cached(ctx, v.account, address(d.Filter.At("tasks"), "cursor", cursor), shortTTL, func(ctx context.Context) (*tasks.TaskPage, error) {
		return v.client.Search(ctx, filter, cursor)
	})
	if err != nil {
		return err
	}
	switch {
	case cursor == "" && d.Page.Next == "": // the page has all matches
		d.Count = &tasks.MatchCount{Tasks: len(d.Page.Tasks)}
	case filter.ErrorText == "" && d.Page.Examined == 0: // only a cheap filter is counted
		d.Count, err = cached(ctx, v.account, d.Filter.At("count"), slowRefresh, func(ctx context.Context) (*tasks.MatchCount, error) {
			return v.client.Count(ctx, filter, "")
		})
	}
	return err
}
