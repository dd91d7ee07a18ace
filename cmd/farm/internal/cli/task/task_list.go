package task

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/internal/base/text/present"
	"farm/internal/work/warning/caution"
	"farm/tasks"
)

// Limits of the search in olderTasks.
const (
	searchedPages = 10
	tasksPerPage  = 1000
)

// showTasks prints a list as a table, or as JSON. The table has some columns only if a task needs
// them. Each row inserts these columns in the same order as the head, so their indexes agree.
func (a *actions) showTasks(list []*tasks.Info, asJSON bool) error {
	head := []string{"ID", "STATE", "NAMESPACE", "QUEUE", "ATTEMPT", "WORKER", "SUBMITTED", "TOOK", "RESULT"}
	methodColumn := len(head) // in a pipe, new columns come last, because scripts count them
	if a.io.OutTerm {
		methodColumn = slices.Index(head, "QUEUE")
	}
	showsMethods := slices.ContainsFunc(list, func(info *tasks.Info) bool { return info.Method != "" })
	if showsMethods {
		head = slices.Insert(head, methodColumn, "METHOD")
	}
	handlerColumn := slices.Index(head, "QUEUE")
	showsHandlers := a.io.OutTerm && slices.ContainsFunc(list, func(info *tasks.Info) bool { return info.Handler != "" })
	if showsHandlers {
		head = slices.Insert(head, handlerColumn, "HANDLER")
	}
	sourceColumn := slices.Index(head, "NAMESPACE")
	showsSources := a.io.OutTerm && slices.ContainsFunc(list, func(info *tasks.Info) bool { return info.Source != "" })
	if showsSources {
		head = slices.Insert(head, sourceColumn, "SOURCE")
	}
	showsCautions := slices.ContainsFunc(list, func(info *tasks.Info) bool { return len(info.Cautions) > 0 })
	cautionColumn := len(head)
	if a.io.OutTerm {
		cautionColumn = slices.Index(head, "STATE") + 1
	}
	if showsCautions {
		head = slices.Insert(head, cautionColumn, "CAUTIONS")
	}
	table := a.io.Table(head...).KeepReadable("RESULT", "WORKER", "ATTEMPT", "QUEUE", "TOOK", "SOURCE", "NAMESPACE", "SUBMITTED")
	for _, info := range list {
		if asJSON {
			if err := a.io.PrintJSON(view.Task(info)); err != nil {
				return err
			}
			continue
		}
		row := []any{info.ID, info.State, info.Namespace, info.Queue, info.Attempt, info.Worker, a.io.TimeText(info.Submitted), taskDuration(info), a.resultText(info)}
		if showsMethods {
			row = slices.Insert(row, methodColumn, any(view.MethodText(info)))
		}
		if showsHandlers {
			row = slices.Insert(row, handlerColumn, any(info.Handler))
		}
		if showsSources {
			row = slices.Insert(row, sourceColumn, any(info.Source))
		}
		if showsCautions {
			row = slices.Insert(row, cautionColumn, any(strings.Join(info.Cautions, ",")))
		}
		table.Row(row...)
	}
	if !asJSON && (len(list) > 0 || !a.io.OutTerm) {
		table.Print()
	}
	if !asJSON && showsCautions {
		a.explainCautions(list)
	}
	return nil
}

// explainCautions prints the meaning of each caution code in a table.
func (a *actions) explainCautions(list []*tasks.Info) {
	var listed caution.Tally
	for _, info := range list {
		listed.Add(info.Cautions)
	}
	a.io.Message("listed %v", &listed)
}

func succeededInJob(info *tasks.Info) bool { return info.Job != "" && info.State == tasks.Succeeded }

// showWithoutBatches prints an unfiltered list without the succeeded tasks of jobs. One job can
// fill the whole list with such tasks, so it fetches older tasks in their place.
func (a *actions) showWithoutBatches(ctx context.Context, conn *connect.Connection, list []*tasks.Info, limit int) error {
	rows := slices.DeleteFunc(slices.Clone(list), succeededInJob)
	const asJSON = false
	if len(rows) == len(list) {
		return a.showTasks(list, asJSON)
	}
	examined := len(list)
	if len(list) == limit { // the farm can have older tasks
		older, n, err := olderTasks(ctx, conn, list, limit-len(rows))
		if err != nil {
			return err
		}
		rows = append(rows, older...)
		examined += n
	}
	if err := a.showTasks(rows, asJSON); err != nil {
		return err
	}
	a.io.Message(`left out the succeeded tasks of jobs (%d of the newest %d %s): see "farm job list", or add --job or --limit`,
		examined-len(rows), examined, present.Noun(examined, "task"))
	return nil
}

// olderTasks returns up to wanted tasks that follow a list, whose last task has finished. It skips
// the succeeded tasks of jobs, which examined includes. It uses a search, which does not download
// the results of the skipped tasks.
func olderTasks(ctx context.Context, conn *connect.Connection, list []*tasks.Info, wanted int) (found []*tasks.Info, examined int, err error) {
	listed := map[string]bool{}
	for _, info := range list {
		listed[info.ID] = true
	}
	// Until is exclusive, and several tasks can end at the same time.
	filter := tasks.Filter{Until: list[len(list)-1].Finished.Add(time.Nanosecond), Limit: tasksPerPage}
	page := &tasks.TaskPage{}
	for range searchedPages {
		if page, err = conn.Search(ctx, filter, page.Next); err != nil {
			return nil, 0, err
		}
		for _, info := range page.Tasks {
			if listed[info.ID] {
				continue
			}
			if succeededInJob(info) {
				examined++
				continue
			}
			whole, err := conn.Get(ctx, info.ID)
			if errors.Is(err, tasks.ErrNotFound) { // its retention has just ended
				continue
			}
			if err != nil {
				return nil, 0, err
			}
			examined++
			found = append(found, whole)
			if len(found) == wanted {
				return found, examined, nil
			}
		}
		if page.Next == "" {
			break
		}
	}
	return found, examined, nil
}
