package active

import (
	"encoding/binary"

	"farm/scheduler/record"
)

// A job can stop after a number of failed inputs. Job.Stop has that limit (After), the failures so
// far (Failed), and once the limit is Reached, the position of the last input to run (At).
//
// What counts is the order of the inputs, and not the order of the reports. So an open job has a
// record for each failed input that counts. The key has the position with inverted bits, so a scan
// finds the last failed input first:
//
//	x/<job>/<position>
//
// For example, the limit is 2, and the inputs 40 and 70 fail. The job stops at 70. If input 10
// fails afterwards, the record of 70 goes, and the job stops at 40.

// CountFailure counts the failure of an input, and reports whether it is a new one.
func (js *Jobs) CountFailure(job *record.Job, position uint64) bool {
	key := failureKey(job.ID, position)
	if js.rec.Get(key) != nil {
		return false
	}
	js.rec.Put(key, []byte{record.RecordVersion})
	job.Stop.Failed++
	return true
}

// StopAtLimit reports whether a job has enough failed inputs to stop. If so, it sets the position
// of the stop, and forgets the failures behind that position.
func (js *Jobs) StopAtLimit(job *record.Job) bool {
	hasLimit := job.Stop.After != 0
	if !hasLimit || job.Stop.Failed < job.Stop.After {
		return false
	}
	for ; job.Stop.Failed > job.Stop.After; job.Stop.Failed-- {
		js.rec.Delete(failureKey(job.ID, js.lastFailure(job.ID)))
	}
	job.Stop.Reached = true
	job.Stop.At = js.lastFailure(job.ID)
	return true
}

// lastFailure returns the greatest position of a failed input that counts. There must be one.
func (js *Jobs) lastFailure(jobID string) (position uint64) {
	js.rec.Scan(failurePrefix(jobID), "", func(key string, _ []byte) bool {
		position = ^trailingNumber(key)
		return false
	})
	return position
}

// UncountFailedTask takes back CountFailure for the inputs of a task that runs again.
func (js *Jobs) UncountFailedTask(job *record.Job, task *record.Task) {
	inputs := task.InputSpan()
	for position := inputs.First; position < inputs.End() && job.Stop.Failed > 0; position++ {
		if key := failureKey(job.ID, position); js.rec.Get(key) != nil {
			js.rec.Delete(key)
			job.Stop.Failed--
		}
	}
}

// ForgetFailures lets a job count its failed inputs from 0. It keeps the limit, and the number of
// live tasks that replace failed inputs.
func (js *Jobs) ForgetFailures(job *record.Job) {
	js.removeFailures(job)
	job.Stop = record.Stop{After: job.Stop.After, Retried: job.Stop.Retried}
}

// EndFailures removes the records of the failed inputs of a job that ends. A job that has reached
// its limit keeps their number, as the reason for its stop.
func (js *Jobs) EndFailures(job *record.Job) {
	js.removeFailures(job)
	job.Stop.SweepFrom = 0 // no live task is left to cancel
	if !job.Stop.Reached {
		job.Stop.Failed = 0
	}
}

// removeFailures removes the records of a job's failed inputs.
func (js *Jobs) removeFailures(job *record.Job) {
	if job.Stop.Failed == 0 {
		return
	}
	var keys []string
	js.rec.Scan(failurePrefix(job.ID), "", func(key string, _ []byte) bool {
		keys = append(keys, key)
		return true
	})
	for _, key := range keys {
		js.rec.Delete(key)
	}
}

func failurePrefix(jobID string) string { return "x/" + jobID + "/" }

func failureKey(jobID string, position uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(failurePrefix(jobID)), ^position))
}

// AwaitsSweep reports whether a later log entry will cancel a task, because its job is cancelled or
// has stopped before its inputs.
func (js *Jobs) AwaitsSweep(task *record.Task) bool {
	job := js.open[task.Job]
	// SweepFrom is not 0 while live tasks of the job may still have to be cancelled.
	return job != nil && job.Stop.SweepFrom != 0 && job.CutsOff(task)
}

// RefuseRetryWhileStopping refuses a retry in a job that has reached its limit, but has not ended.
func RefuseRetryWhileStopping(job *record.Job) record.Result {
	return record.Refuse(record.Conflict, "job %s has reached its limit of failed inputs: wait for its end, and retry it then", job.ID)
}

// SealStopped applies the SealJob of a job that has ended already, by which the client says that it
// has submitted all inputs. A job can reach its limit and end before that command arrives. The job
// then learns that it lacks no inputs, so that it can be retried.
func (js *Jobs) SealStopped(cmd *record.SealJob) {
	job := js.Find(cmd.ID)
	if job.Stop.Reached && job.AtCancel == record.EndMissing && cmd.Inputs == job.Inputs {
		job.AtCancel = record.EndReceived
		js.rec.Put(finishedJobPrefix+job.ID, job.Append(nil))
	}
}
