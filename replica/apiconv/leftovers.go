package apiconv

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/scheduler"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Leftovers are the files that a task creates. A request can ask to keep them, ask to discard them,
// or leave that to the default. Files that are kept only by default get limited space.

// sameFileChoice reports whether two requests agree about the created files. The default suits both
// other choices.
func sameFileChoice(a, b *api.Work) bool {
	if a.KeepFailedFiles != b.KeepFailedFiles {
		return false
	}
	return a.KeepFiles == b.KeepFiles || (a.KeepsFiles() && b.KeepsFiles())
}

// differsOnlyInDefault reports whether two encoded Work messages are equal, except that one has the
// default for files.
func differsOnlyInDefault(old, asked []byte) bool {
	var a, b api.Work
	if proto.Unmarshal(old, &a) != nil || proto.Unmarshal(asked, &b) != nil || !sameFileChoice(&a, &b) {
		return false
	}
	b.KeepFiles, b.Leftovers = a.KeepFiles, a.Leftovers
	return proto.Equal(&a, &b)
}

// MarkDefaultFiles records in a report that its files are kept only by default, and how much space
// such files may take. It does nothing if the task has asked to keep its files.
func MarkDefaultFiles(s *scheduler.State, c *record.Complete, space uint64) {
	t := s.Task(c.Task)
	if t == nil || t.State != record.Running || s.Level < since.DefaultFiles {
		return
	}
	var work api.Work
	if proto.Unmarshal(slices.Concat(s.WorkingCopyOf(t).Lent, t.ReadBody()), &work) == nil && !work.KeepFiles {
		c.DefaultSpace = space
	}
}

// AskForDefaultFiles returns the body of a task for a worker of release 0.11, which keeps files
// only on request.
func AskForDefaultFiles(s *scheduler.State, t *record.Task, body []byte) []byte {
	var work api.Work
	if t.Namespace != "" || proto.Unmarshal(body, &work) != nil || len(work.Inputs) > 1 {
		return body
	}
	var spec api.JobSpec
	if j := s.Job(t.Job); j != nil && work.Leftovers == api.Leftovers_LEFTOVERS_UNSTATED {
		_ = proto.Unmarshal(j.Body, &spec) // the worker reports a job that cannot be read
	}
	if !work.KeepsFiles() && !spec.KeepsFiles() {
		return body
	}
	request, _ := proto.Marshal(&api.Work{KeepFiles: true}) // a bool always has an encoding
	return slices.Concat(body, request)
}
