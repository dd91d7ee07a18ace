package host

import (
	"math"
	"os"
	"slices"
	"time"

	"farm/internal/program/protocol"
)

// This file decides whether a process can go on after what its calls have left behind.
//
// Goroutines and open files may outlast a call within a job. But the worker restores the private
// folder for each input, and attributes files, checkpoints and subtasks to the running call. So a
// process ends if the restoring would remove a file that it needs. And if a goroutine of an earlier
// call (a lingering one) may have acted in the name of the present call, the process abandons the
// present call, which then runs again in a new process.

// filesInterval is the number of calls after which the process looks for leaked descriptors.
const filesInterval = 16

// enterFolder records the state of the private folder at the start of a request. It ends the
// process if the worker has removed files that it needs, or if a goroutine has already written into
// the prepared folder.
func (s *server) enterFolder(req *protocol.Request) {
	s.forOneCall = req.Folder == protocol.FolderForOneCall
	if req.Folder == protocol.FolderUnchanged {
		return
	}
	s.preparedAt = time.Now()
	// Preparing the folder has removed files of the init functions.
	if s.calls > 0 && s.files.changedByInit {
		os.Exit(exitProtocol)
	}
	// The snapshot shows whether a call changes the folder. That does not matter if the worker
	// prepares the folder again after this request anyway.
	if s.forOneCall && s.calls > 0 && !s.goroutines.lingering {
		s.folderSnapshot = nil
		returnHome()
		return
	}
	s.folderSnapshot = takeSnapshot()
	isWritten := func(e entry) bool { return e.stamp.writtenSince(s.preparedAt) }
	if s.goroutines.lingering && slices.ContainsFunc(s.folderSnapshot.entries, isWritten) {
		os.Exit(exitProtocol)
	}
}

// abandoner returns the function that abandons the next call, or nil if no goroutine of an earlier
// call still runs. Its caller must hold callMu.
func (s *server) abandoner(resp *protocol.Response) func() {
	if !s.goroutines.lingering {
		return nil
	}
	earlier := *resp
	return func() { abandon(&earlier) }
}

// abandon sends the results before the present call, so that a new process makes that call again.
// If there are none, it exits, and the worker repeats the whole request. It does not return. Its
// caller must hold callMu.
func abandon(resp *protocol.Response) {
	if len(resp.Results) == 0 {
		os.Exit(exitProtocol)
	}
	earlier := &protocol.Response{Number: resp.Number, Type: resp.Type, Results: resp.Results, Spent: true}
	worker.send(protocol.FrameResponse, earlier.Append)
	time.Sleep(math.MaxInt64) // until the worker ends the process
}

// checkFolder reports whether the private folder may have changed during a call. It abandons the
// call if a goroutine of an earlier one may be the cause.
func (s *server) checkFolder(task *Task, isLast bool) (dirty bool) {
	// Code that only computes is checked only after its last call.
	if (onlyComputes && !isLast) || !s.folderSnapshot.changed() {
		return false
	}
	if task.abandon != nil {
		worker.callMu.Lock()
		task.abandon() // does not return, so the lock stays
	}
	return true
}

// mustEnd reports whether the process must end after a call. dirty is the result of checkFolder,
// and isLast is true at the end of a request.
func (s *server) mustEnd(dirty, isLast bool) bool {
	s.calls++
	if (dirty && s.files.changedByInit) || s.temp.needNewProcess() {
		return true
	}
	// Outside a job and without objects, the next task may have nothing to do with this one.
	if isLast && !s.isInJob && s.objects == nil {
		return s.goroutines.remain() || s.files.remain()
	}
	willRestoreFolder := dirty || (isLast && s.forOneCall)
	s.goroutines.update(willRestoreFolder /* exact */)
	checksFiles := isLast || s.calls%filesInterval == 0
	if s.goroutines.leak() || (checksFiles && s.files.leak()) {
		return true
	}
	if dirty && s.folderSnapshot != nil && s.goroutines.lingering { // the next call would probably be abandoned
		return true
	}
	return dirty && s.files.holdsWritten(s.preparedAt)
}
