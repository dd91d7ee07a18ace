package conn

import (
	"farm/api"
	"farm/internal/nsimport"
)

// subject is something that two submissions can have in common. One field is set.
type subject struct{ id, namespace, uniqueKey string }

// waves divides submissions for a farm that cannot keep their order, and returns their indexes. Each
// wave has the next task of every namespace, so a1 a2 b1 b2 travel as a1 b1 and then a2 b2.
//
// A task is never in an earlier wave than a task before it that concerns it. If b1 imports the
// namespace a, or has the unique key of a2, the waves are a1, then a2 b1, and then b2.
func waves(calls []*api.Call) (all [][]int) {
	nextFree := map[string]int{}                        // by namespace
	owned, used := map[subject]int{}, map[subject]int{} // the last wave with such a task
	for i, call := range calls {
		task := call.GetSubmit()
		owns, uses := subjectsOf(task)
		wave := nextFree[task.Namespace]
		for _, s := range owns {
			wave = max(wave, owned[s], used[s])
		}
		for _, s := range uses {
			wave = max(wave, owned[s])
		}

		for _, s := range owns {
			owned[s] = wave
		}
		for _, s := range uses {
			used[s] = max(used[s], wave)
		}
		if task.Namespace != "" {
			nextFree[task.Namespace] = wave + 1
		}
		if wave == len(all) {
			all = append(all, nil)
		}
		all[wave] = append(all[wave], i)
	}
	return all
}

// subjectsOf returns the ID, namespace and unique key of a task, and its dependencies and imports.
func subjectsOf(task *api.Submit) (owns, uses []subject) {
	owns = []subject{{id: task.Id}}
	if task.Namespace != "" {
		owns = append(owns, subject{namespace: task.Namespace})
	}
	if task.Unique != nil {
		owns = append(owns, subject{uniqueKey: task.Unique.Key})
	}
	for _, id := range task.After {
		uses = append(uses, subject{id: id})
	}
	for _, imported := range nsimport.List(task.Work.GetSource()) {
		uses = append(uses, subject{namespace: imported.Namespace})
	}
	return owns, uses
}
