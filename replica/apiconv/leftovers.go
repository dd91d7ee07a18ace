package apiconv

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Leftovers are the files that a task creates. A request can ask to keep them, ask to discard them,
// or leave that to the default. Files that are kept only by default get limited space.
//
// Two fields of api.Work hold this choice. KeepFiles is set if the request asks to keep the files.
// Otherwise Leftovers is LEFTOVERS_KEEP if they are kept by default. The method KeepsFiles is true
// in both cases.

// sameFileChoice reports whether two requests agree about keeping the created files. The default
// agrees with both explicit choices.
func sameFileChoice(a, b *api.Work) bool {
	if a.KeepFailedFiles != b.KeepFailedFiles {
		return false
	}
	bothOrNeitherAsk := a.KeepFiles == b.KeepFiles // the default agrees with discarding
	bothKeep := a.KeepsFiles() && b.KeepsFiles()   // the default agrees with a request to keep
	return bothOrNeitherAsk || bothKeep
}

// differsOnlyInDefault reports whether two encoded Work messages are equal, except that one of them
// may leave the choice of keeping files to the default.
func differsOnlyInDefault(oldBody, askedBody []byte) bool {
	var old, asked api.Work
	if proto.Unmarshal(oldBody, &old) != nil || proto.Unmarshal(askedBody, &asked) != nil || !sameFileChoice(&old, &asked) {
		return false
	}
	asked.KeepFiles, asked.Leftovers = old.KeepFiles, old.Leftovers
	return proto.Equal(&old, &asked)
}

// MarkDefaultFiles records in a report that its files are kept only by default, and how much space
// such files may take. It does nothing if the task has asked to keep its files.
func MarkDefaultFiles(s *scheduler.State, report *record.Complete, space uint64) {
	task := s.Task(report.Task)
	if task == nil || task.State != record.Running {
		return
	}
	// A message can inherit the choice. Lent has the fields of Work that it gets from its step or
	// loop. Concatenated protobuf messages decode as one, in which the later fields win.
	merged := slices.Concat(s.WorkingCopyOf(task).Lent, task.ReadBody())
	var work api.Work
	if proto.Unmarshal(merged, &work) == nil && !work.KeepFiles {
		report.DefaultSpace = space
	}
}

// DiscardsFiles reports whether the user has told a job not to keep its created files.
func DiscardsFiles(job *record.Job) bool {
	_, spec := jobWithSpec(job)
	return spec.DiscardsFiles()
}
