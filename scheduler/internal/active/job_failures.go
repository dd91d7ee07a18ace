package active

import (
	"encoding/binary"

	"farm/scheduler/record"
)

// A job can stop after a number of failed inputs, which [record.Stop] holds. What counts is the
// order of the inputs, and not the order of the reports. So an open job has a record for each
// failed input that counts. The key has the position with inverted bits, so a scan finds the last
// failed input first:
//
//	x/<job>/<position>
//
// For example, the limit is 2, and the inputs 40 and 70 fail. The job stops at 70. If input 10
// fails afterwards, the record of 70 goes, and the job stops at 40.

// CountFailure counts the failure of an input, and reports whether it is a new one.
func (l *Jobs) CountFailure(j *record.Job, position uint64) bool {
	key := failureKey(j.ID, position)
	if l.rec.Get(key) != nil {
		return false
	}
	l.rec.Put(key, []byte{record.RecordVersion})
	j.Stop.Failed++
	return true
}

// StopAtLimit reports whether a job has enough failed inputs to stop. If so, it sets the position
// of the stop, and forgets the failures behind that position.
func (l *Jobs) StopAtLimit(j *record.Job) bool {
	if j.Stop.After == 0 || j.Stop.Failed < j.Stop.After {
		return false
	}
	for ; j.Stop.Failed > j.Stop.After; j.Stop.Failed-- {
		l.rec.Delete(failureKey(j.ID, l.lastFailure(j.ID)))
	}
	j.Stop.Reached, j.Stop.At = true, l.lastFailure(j.ID)
	return true
}

// lastFailure returns the greatest position of a failed input that counts. There must be one.
func (l *Jobs) lastFailure(job string) (position uint64) {
	l.rec.Scan(failurePrefix(job), "", func(key string, _ []byte) bool {
		position = ^binary.BigEndian.Uint64([]byte(key[len(key)-8:]))
		return false
	})
	return position
}

// UncountFailedTask no longer counts the inputs of a task that runs again.
func (l *Jobs) UncountFailedTask(j *record.Job, t *record.Task) {
	p := t.InputSpan()
	for position := p.First; position < p.End() && j.Stop.Failed > 0; position++ {
		if key := failureKey(j.ID, position); l.rec.Get(key) != nil {
			l.rec.Delete(key)
			j.Stop.Failed--
		}
	}
}

// ForgetFailures lets a job count its failed inputs from 0.
func (l *Jobs) ForgetFailures(j *record.Job) {
	l.removeFailures(j)
	j.Stop = record.Stop{After: j.Stop.After, Retried: j.Stop.Retried}
}

// EndFailures removes the records of the failed inputs of a job that ends. A job that has reached
// its limit keeps their number, as the reason for its stop.
func (l *Jobs) EndFailures(j *record.Job) {
	l.removeFailures(j)
	j.Stop.SweepFrom = 0
	if !j.Stop.Reached {
		j.Stop.Failed = 0
	}
}

// removeFailures removes the records of a job's failed inputs.
func (l *Jobs) removeFailures(j *record.Job) {
	if j.Stop.Failed == 0 {
		return
	}
	var keys []string
	l.rec.Scan(failurePrefix(j.ID), "", func(key string, _ []byte) bool {
		keys = append(keys, key)
		return true
	})
	for _, key := range keys {
		l.rec.Delete(key)
	}
}

func failurePrefix(job string) string { return "x/" + job + "/" }

func failureKey(job string, position uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(failurePrefix(job)), ^position))
}

// AwaitsSweep reports whether a later log entry will cancel a task, because its job is cancelled or
// has stopped before its inputs.
func (l *Jobs) AwaitsSweep(t *record.Task) bool {
	j := l.open[t.Job]
	// SweepFrom is not 0 while live tasks of the job may still have to be cancelled.
	return j != nil && j.Stop.SweepFrom != 0 && j.CutsOff(t)
}

// StillStopping refuses a retry in a job that has reached its limit, but has not ended.
func StillStopping(j *record.Job) record.Result {
	return record.Refuse(record.Conflict, "job %s has reached its limit of failed inputs: wait for its end, and retry it then", j.ID)
}

// SealStopped records that a job which has ended at its limit has all its inputs. The job can reach
// its limit and end before the client's SealJob arrives.
func (l *Jobs) SealStopped(c *record.SealJob) {
	j := l.Find(c.ID)
	if j.Stop.Reached && j.AtCancel == record.EndMissing && c.Inputs == j.Inputs {
		j.AtCancel = record.EndReceived
		l.rec.Put("h/"+j.ID, j.Append(nil))
	}
}
