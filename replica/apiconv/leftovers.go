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
//
// Two fields of api.Work hold this choice. KeepFiles is set if the request asks to keep the files.
// Otherwise Leftovers is LEFTOVERS_KEEP if they are kept by default. The method KeepsFiles is true
// in both cases.

// sameFileChoice reports whether two requests agree about the created files. The default suits both
// other choices.
func sameFileChoice(a, b *api.Work) bool {
	if a.KeepFailedFiles != b.KeepFailedFiles {
		return false
	}
	bothOrNeitherAsk := a.KeepFiles == b.KeepFiles // the default agrees with discarding
	bothKeep := a.KeepsFiles() && b.KeepsFiles()   // the default agrees with a request to keep
	return bothOrNeitherAsk || bothKeep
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
	// Lent has the fields of Work that a message inherits from its step or loop. Concatenated
	// protobuf messages decode as one, in which the later fields win.
	merged := slices.Concat(s.WorkingCopyOf(t).Lent, t.ReadBody())
	var work api.Work
	if proto.Unmarshal(merged, &work) == nil && !work.KeepFiles {
		c.DefaultSpace = space
	}
}

// AskForDefaultFiles returns the body of a task for a worker of release 0.11, which keeps files
// only on request. It turns the default into such a request, except for a task in a namespace and
// for a batch of several inputs. A batch cannot have KeepFiles.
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
	// The worker decodes the two concatenated messages as one.
	return slices.Concat(body, request)
}
