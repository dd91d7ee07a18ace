package program

import (
	"errors"

	"farm/internal/work/mapjob"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/workdir"
)

// A warm process serves many tasks, and each can leave something behind: files, a larger heap or
// running goroutines. These remains can make an innocent task fail. If they could explain a
// failure, the worker does not report it, but runs the task again in a new process.
//
// For example, input 7 of a job leaks a goroutine that keeps allocating, and input 8 then exceeds
// the memory limit. Input 8 runs again in a new process, and only a failure there counts. If input
// 8 returns an error instead, the worker reports that error at once.

// foreignOutput follows output that may not belong to its task.
const foreignOutput = "farm: goroutines of earlier calls were still running in this process, so some of this output may be theirs"

// remains lists what the earlier tasks of a job, or the calls in other namespaces, may have left in
// a process. hiddenTemp means that the process hides the temporary files of earlier calls, as only
// programs of release 0.5 do, so a call can miss a cache there. otherObjects means that the process
// has served other namespaces.
type remains struct{ files, memory, goroutines, hiddenTemp, otherObjects bool }

func (p *process) remains() remains {
	return remains{files: p.requests > 0, memory: p.hasGrown, goroutines: p.hasGoroutines, hiddenTemp: p.hidesTemp, otherObjects: p.servedOthers}
}

// mayReuse reports whether a process can serve another task with its remains. A goroutine could
// still change the files that the worker is about to collect. A process that has grown stays only
// for a job or a namespace.
func (x *execution) mayReuse(p *process) bool {
	if p.hasGoroutines && x.attempt.Work.KeepFiles {
		return false
	}
	return !p.hasGrown || x.request.Job != "" || x.method != nil
}

// mayBlameRemains reports whether remains can be the cause of the failure or the error with which
// an exchange has ended.
func (x *execution) mayBlameRemains(before remains, failure *outcome.Failure, err error) bool {
	if x.ctx.Err() != nil {
		return false
	}
	// If the worker has killed the process because of its folder, files of earlier tasks may have
	// filled that folder.
	if exceeded := x.process.folderError.Load(); exceeded != nil {
		_, tooLarge := errors.AsType[*workdir.TaskError](*exceeded)
		return tooLarge && before.files
	}
	if x.method != nil && x.process.hasGoroutines { // a timer of another object can have started the goroutine
		return before.otherObjects
	}
	if failure == nil || err != nil {
		return false
	}
	switch failure.Kind {
	case outcome.Memory:
		return before.memory || before.goroutines || before.otherObjects
	case outcome.Crash, outcome.Exit: // a timer of another object can end the process
		return before.goroutines || before.hiddenTemp || before.otherObjects
	case outcome.Timeout: // the farm divides a batch that times out in its trial, which runs it again
		return before.goroutines && !mapjob.IsTrial(x.attempt.Work, x.attempt.Number)
	}
	return false
}
