package record

import "farm/internal/base/wire"

// The record of a job has three sections:
//
//   - The optional fields, each behind a prefix of one byte, in a fixed order.
//   - The format, and the fixed fields that this format has.
//   - The tagged fields, each with its length.
//
// A job gets the oldest format that holds it. Do not add another prefix or format: a new field gets
// a tag.

// The formats of the fixed fields in a job's record. There are two more: RecordVersion is the basic
// format, and SpawnedVersion adds Job.Spawned.
const (
	countedVersion   = 2 // the job counts its inputs
	bothVersion      = 5 // it also has tasks that other tasks have submitted
	orderedVersion   = 6 // it is ordered; with all fields of bothVersion
	CancelledVersion = 7 // it has AtCancel or Resuming; with all fields of orderedVersion
)

// The prefixes of the optional fields in a job's record.
const (
	cancelledTasksVersion = 35 // CancelledTasks and CancelledFolds
	limitedVersion        = 36 // Concurrency
	attendedVersion       = 67 // Attendance
	ruledVersion          = 37 // Received, Stop and Begin
	discardedVersion      = 38 // Discarded
	pacedVersion          = 39 // Pace
	timedVersion          = 72 // Durations
	speculatingVersion    = 73 // Speculation
	guardedVersion        = 61 // Guard
	foldProgressVersion   = 62 // Progress
	changedLimitsVersion  = 63 // Changed
	talliedVersion        = 69 // Tallies
	raisedVersion         = 70 // LeastRetries
)

// tagStage is the tag of Job.Stage.
const tagStage = 1

// Append encodes the job.
func (j *Job) Append(b []byte) []byte {
	format := j.format()
	b = AppendOwner(b, j.By)
	if u := (AttemptUsage{j.CPUMicros, j.PeakKiB}); u.Known() {
		b = u.Append(append(b, usedVersion))
	}
	if j.Attached != nil {
		b = wire.AppendBool(j.Attached.append(append(b, AttachedVersion)), j.Released)
	}
	if j.CancelledTasks+j.CancelledFolds > 0 {
		b = wire.AppendUint(wire.AppendUint(append(b, cancelledTasksVersion), j.CancelledTasks), j.CancelledFolds)
	}
	if j.Concurrency > 0 {
		b = wire.AppendUint(append(b, limitedVersion), uint64(j.Concurrency))
	}
	if j.Attendance != 0 {
		b = append(b, attendedVersion, byte(j.Attendance))
	}
	if len(j.Received) > 0 || j.Stop != (Stop{}) || j.Begin != BeginDone {
		b = append(j.Stop.append(j.Received.append(append(b, ruledVersion))), byte(j.Begin))
	}
	b = j.Discarded.append(b, discardedVersion)
	if j.Pace != (Pace{}) {
		b = j.Pace.append(append(b, pacedVersion))
	}
	if j.Durations.count > 0 {
		b = j.Durations.append(append(b, timedVersion))
	}
	if !j.Speculation.none() {
		b = j.Speculation.append(append(b, speculatingVersion))
	}
	if j.Reuse.Asked { // a task has asked for an earlier result
		b = wire.AppendUint(append(b, ReusingVersion), j.Reuse.Inputs)
	}
	b = j.Guard.append(b)
	b = j.Progress.append(b)
	b = j.Changed.append(b)
	if len(j.Tallies) > 0 {
		b = j.Tallies.append(append(b, talliedVersion))
	}
	if j.LeastRetries > 0 {
		b = wire.AppendUint(append(b, raisedVersion), uint64(j.LeastRetries))
	}
	b = append(b, format)
	b = wire.AppendString(b, j.ID)
	b = wire.AppendBytes(b, j.Body)
	b = wire.AppendString(b, j.Fold)
	b = wire.AppendBool(b, j.Sealed)
	b = wire.AppendBool(b, j.Cancelled)
	for _, v := range [...]uint64{j.Total, j.Succeeded, j.Failed, j.Folds, j.Folded, j.FoldFailed} {
		b = wire.AppendUint(b, v)
	}
	b = wire.AppendString(b, j.LastFold)
	b = wire.AppendString(b, j.FirstError)
	b = wire.AppendInt(b, j.Created)
	b = wire.AppendInt(b, j.Finished)
	if format >= SpawnedVersion {
		b = wire.AppendUint(b, j.Spawned)
	}
	if format == countedVersion || format >= bothVersion {
		for _, v := range [...]uint64{j.Inputs, j.Done, j.Round, j.RetryUpTo} {
			b = wire.AppendUint(b, v)
		}
	}
	if format >= orderedVersion {
		b = wire.AppendUint(wire.AppendUint(b, j.FoldAt), j.Waiting)
	}
	if format == CancelledVersion {
		b = wire.AppendBool(append(wire.AppendBool(b, j.Ordered), byte(j.AtCancel)), j.Resuming)
	}
	if j.Stage != nil {
		b = wire.AppendBytes(wire.AppendUint(b, tagStage), j.Stage.append(nil))
	}
	return b
}

// format returns the record format of the job.
func (j *Job) format() byte {
	counts := j.Counted() || j.Round > 0 // a job can be cancelled and resumed before its first input
	switch {
	case j.AtCancel != EndUnknown || j.Resuming || j.Waiting > 0 && !j.Ordered:
		// orderedVersion would imply Ordered.
		return CancelledVersion
	case j.Ordered:
		return orderedVersion
	case counts && j.Spawned > 0:
		return bothVersion
	case counts:
		return countedVersion
	case j.Spawned > 0:
		return SpawnedVersion
	}
	return RecordVersion
}

// DecodeJob reads the record of a job.
func DecodeJob(b []byte) (*Job, error) {
	r := wire.NewReader(b)
	by, usage, _, v := ReadRecordHead(r) // v is always the next prefix, and at last the format
	var attached *Attachments
	var released bool
	if v == AttachedVersion {
		attached, released, v = ReadAttachments(r), r.Bool(), r.Byte()
	}
	var cancelledTasks, cancelledFolds uint64
	if v == cancelledTasksVersion {
		cancelledTasks, cancelledFolds, v = r.Uint(), r.Uint(), r.Byte()
	}
	var concurrency uint32
	if v == limitedVersion {
		concurrency, v = uint32(r.Uint()), r.Byte()
	}
	var attendance Attendance
	if v == attendedVersion {
		attendance, v = Attendance(r.Byte()), r.Byte()
	}
	var received Spans
	var stop Stop
	var begin BeginState
	if v == ruledVersion {
		received, stop, begin, v = readSpans(r), readStop(r), BeginState(r.Byte()), r.Byte()
	}
	var discarded DiscardedFiles
	if v == discardedVersion {
		discarded, v = ReadDiscarded(r), r.Byte()
	}
	var pace Pace
	if v == pacedVersion {
		pace, v = readPace(r), r.Byte()
	}
	var durations RecentDurations
	if v == timedVersion {
		durations, v = readRecentDurations(r), r.Byte()
	}
	var speculation JobSpeculation
	if v == speculatingVersion {
		speculation, v = readJobSpeculation(r), r.Byte()
	}
	var reuse JobReuse
	if v == ReusingVersion {
		reuse, v = JobReuse{Asked: true, Inputs: r.Uint()}, r.Byte()
	}
	var guard *FoldGuard
	if v == guardedVersion {
		guard, v = readFoldGuard(r), r.Byte()
	}
	var progress FoldProgress
	if v == foldProgressVersion {
		progress, v = readFoldProgress(r), r.Byte()
	}
	var changed ChangedLimits
	if v == changedLimitsVersion {
		changed, v = readChangedLimits(r), r.Byte()
	}
	var tallies Tallies
	if v == talliedVersion {
		tallies, v = readTallies(r), r.Byte()
	}
	var leastRetries uint32
	if v == raisedVersion {
		leastRetries, v = uint32(r.Uint()), r.Byte()
	}
	if (v != RecordVersion && (v < countedVersion || v > CancelledVersion)) || v == 3 {
		// No job has the format 3.
		return nil, &VersionError{What: "job record", Got: v, Want: CancelledVersion}
	}
	j := &Job{By: by, ID: r.String(), Body: r.Bytes(), Fold: r.String(), Sealed: r.Bool(), Cancelled: r.Bool(), Total: r.Uint(), Succeeded: r.Uint(),
		Failed: r.Uint(), Folds: r.Uint(), Folded: r.Uint(), FoldFailed: r.Uint(), LastFold: r.String(), FirstError: r.String(), Created: r.Int(), Finished: r.Int()}
	j.CPUMicros, j.PeakKiB = usage.CPUMicros, usage.PeakKiB
	j.Attached, j.Released = attached, released
	j.Concurrency, j.Attendance = concurrency, attendance
	j.Received, j.Stop, j.Begin = received, stop, begin
	j.Discarded = discarded
	j.Pace = pace
	j.Durations, j.Speculation = durations, speculation
	j.Reuse = reuse
	j.Guard, j.Progress, j.Changed = guard, progress, changed
	j.Tallies, j.LeastRetries = tallies, leastRetries
	j.CancelledTasks, j.CancelledFolds = cancelledTasks, cancelledFolds
	if v >= SpawnedVersion {
		j.Spawned = r.Uint()
	}
	if v == countedVersion || v >= bothVersion {
		j.Inputs, j.Done, j.Round, j.RetryUpTo = r.Uint(), r.Uint(), r.Uint(), r.Uint()
	}
	if v >= orderedVersion {
		j.Ordered, j.FoldAt, j.Waiting = true, r.Uint(), r.Uint()
	}
	if v == CancelledVersion {
		j.Ordered, j.AtCancel, j.Resuming = r.Bool(), InputEnd(r.Byte()), r.Bool()
	}
	if err := j.readTagged(r); err != nil {
		return nil, err
	}
	return j, r.Done()
}

// readTagged reads the fields at the end of the record.
func (j *Job) readTagged(r *wire.Reader) error {
	for len(r.Rest()) > 0 && r.Err() == nil {
		tag, value := r.Uint(), wire.NewReader(r.Bytes())
		if tag != tagStage {
			return &VersionError{What: "field of a job", Got: byte(min(tag, 255)), Want: tagStage}
		}
		j.Stage = readStage(value)
		if err := value.Done(); err != nil {
			return err
		}
	}
	return nil
}
