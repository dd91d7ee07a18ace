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

// The formats of the fixed fields in a job's record. RecordVersion is the basic format.
const (
	formatCounted        = 2 // the job counts its inputs
	formatUnused         = 3 // no job has this format
	SpawnedVersion       = 4 // it has tasks that other tasks have submitted
	formatCountedSpawned = 5 // it has both
	formatOrdered        = 6 // it is ordered; with all fields of formatCountedSpawned
	CancelledVersion     = 7 // it has AtCancel or Resuming; with all fields of formatOrdered
)

// The prefixes of the optional fields in a job's record.
const (
	prefixCancelledTasks = 35 // CancelledTasks and CancelledFolds
	prefixConcurrency    = 36 // Concurrency
	prefixAttendance     = 67 // Attendance
	prefixJobRules       = 37 // Received, Stop and Begin
	prefixDiscarded      = 38 // Discarded
	prefixPace           = 39 // Pace
	prefixDurations      = 72 // Durations
	prefixSpeculation    = 73 // Speculation
	prefixGuard          = 61 // Guard
	prefixFoldProgress   = 62 // Progress
	prefixChangedLimits  = 63 // Changed
	prefixTallies        = 69 // Tallies
	prefixLeastRetries   = 70 // LeastRetries
)

// The tags of a job's fields.
const (
	tagStage = 1 // Stage
	tagPlan  = 2 // Plan
)

// Append encodes the job.
func (j *Job) Append(b []byte) []byte {
	b = j.appendOptional(b)
	b = j.appendFixed(b, j.format())
	if j.Stage != nil {
		b = wire.AppendBytes(wire.AppendUint(b, tagStage), j.Stage.append(nil))
	}
	if j.Plan != nil {
		b = wire.AppendBytes(wire.AppendUint(b, tagPlan), j.Plan.append(nil))
	}
	return b
}

// appendOptional appends the optional fields that are set, each behind its prefix.
func (j *Job) appendOptional(b []byte) []byte {
	b = AppendOwner(b, j.By)
	if usage := (AttemptUsage{CPUMicros: j.CPUMicros, PeakKiB: j.PeakKiB}); usage.Known() {
		b = usage.Append(append(b, prefixUsage))
	}
	if j.Attached != nil {
		b = append(b, AttachedVersion)
		b = j.Attached.append(b)
		b = wire.AppendBool(b, j.Released)
	}
	if j.CancelledTasks+j.CancelledFolds > 0 {
		b = append(b, prefixCancelledTasks)
		b = wire.AppendUint(b, j.CancelledTasks)
		b = wire.AppendUint(b, j.CancelledFolds)
	}
	if j.Concurrency > 0 {
		b = wire.AppendUint(append(b, prefixConcurrency), uint64(j.Concurrency))
	}
	if j.Attendance != 0 {
		b = append(b, prefixAttendance, byte(j.Attendance))
	}
	if len(j.Received) > 0 || j.Stop != (Stop{}) || j.Begin != BeginDone {
		b = append(b, prefixJobRules)
		b = j.Received.append(b)
		b = j.Stop.append(b)
		b = append(b, byte(j.Begin))
	}
	b = j.Discarded.append(b, prefixDiscarded)
	if j.Pace != (Pace{}) {
		b = j.Pace.append(append(b, prefixPace))
	}
	if j.Durations.count > 0 {
		b = j.Durations.append(append(b, prefixDurations))
	}
	if !j.Speculation.none() {
		b = j.Speculation.append(append(b, prefixSpeculation))
	}
	if j.Reuse.Asked { // a task has asked for an earlier result
		b = wire.AppendUint(append(b, ReusingVersion), j.Reuse.Inputs)
	}
	// These three write their own prefixes, and nothing if they are not set.
	b = j.Guard.append(b)
	b = j.Progress.append(b)
	b = j.Changed.append(b)
	if len(j.Tallies) > 0 {
		b = j.Tallies.append(append(b, prefixTallies))
	}
	if j.LeastRetries > 0 {
		b = wire.AppendUint(append(b, prefixLeastRetries), uint64(j.LeastRetries))
	}
	return b
}

// appendFixed appends the format, and the fields that this format has.
func (j *Job) appendFixed(b []byte, format byte) []byte {
	b = append(b, format)
	b = wire.AppendString(b, j.ID)
	b = wire.AppendBytes(b, j.Body)
	b = wire.AppendString(b, j.Fold)
	b = wire.AppendBool(b, j.Sealed)
	b = wire.AppendBool(b, j.Cancelled)
	for _, n := range [...]uint64{j.Total, j.Succeeded, j.Failed, j.Folds, j.Folded, j.FoldFailed} {
		b = wire.AppendUint(b, n)
	}
	b = wire.AppendString(b, j.LastFold)
	b = wire.AppendString(b, j.FirstError)
	b = wire.AppendInt(b, j.Created)
	b = wire.AppendInt(b, j.Finished)
	if format >= SpawnedVersion {
		b = wire.AppendUint(b, j.Spawned)
	}
	if format == formatCounted || format >= formatCountedSpawned {
		for _, n := range [...]uint64{j.Inputs, j.Done, j.Round, j.RetryUpTo} {
			b = wire.AppendUint(b, n)
		}
	}
	if format >= formatOrdered {
		b = wire.AppendUint(wire.AppendUint(b, j.FoldAt), j.Waiting)
	}
	if format == CancelledVersion {
		b = wire.AppendBool(b, j.Ordered)
		b = append(b, byte(j.AtCancel))
		b = wire.AppendBool(b, j.Resuming)
	}
	return b
}

// format returns the oldest format that holds the job.
func (j *Job) format() byte {
	counts := j.Counted() || j.Round > 0 // a job can be cancelled and resumed before its first input
	switch {
	case j.AtCancel != EndUnknown || j.Resuming:
		return CancelledVersion
	case j.Waiting > 0 && !j.Ordered: // formatOrdered has Waiting too, but implies Ordered
		return CancelledVersion
	case j.Ordered:
		return formatOrdered
	case counts && j.Spawned > 0:
		return formatCountedSpawned
	case counts:
		return formatCounted
	case j.Spawned > 0:
		return SpawnedVersion
	}
	return RecordVersion
}

// DecodeJob reads the record of a job.
func DecodeJob(b []byte) (*Job, error) {
	r := wire.NewReader(b)
	job := &Job{}
	format := job.readOptional(r)
	if format < RecordVersion || format > CancelledVersion || format == formatUnused {
		return nil, &VersionError{What: "job record", Got: format, Want: CancelledVersion}
	}
	job.readFixed(r, format)
	if err := job.readTagged(r); err != nil {
		return nil, err
	}
	return job, r.Done()
}

// readOptional reads the result of appendOptional, and returns the format that follows it.
func (j *Job) readOptional(r *wire.Reader) (format byte) {
	// next is the byte after the last field that was read: a further prefix, or the format.
	by, usage, _, next := ReadRecordHead(r)
	j.By = by
	j.CPUMicros, j.PeakKiB = usage.CPUMicros, usage.PeakKiB
	if next == AttachedVersion {
		j.Attached, j.Released = ReadAttachments(r), r.Bool()
		next = r.Byte()
	}
	if next == prefixCancelledTasks {
		j.CancelledTasks, j.CancelledFolds = r.Uint(), r.Uint()
		next = r.Byte()
	}
	if next == prefixConcurrency {
		j.Concurrency = uint32(r.Uint())
		next = r.Byte()
	}
	if next == prefixAttendance {
		j.Attendance = Attendance(r.Byte())
		next = r.Byte()
	}
	if next == prefixJobRules {
		j.Received, j.Stop, j.Begin = readSpans(r), readStop(r), BeginState(r.Byte())
		next = r.Byte()
	}
	if next == prefixDiscarded {
		j.Discarded = ReadDiscarded(r)
		next = r.Byte()
	}
	if next == prefixPace {
		j.Pace = readPace(r)
		next = r.Byte()
	}
	if next == prefixDurations {
		j.Durations = readRecentDurations(r)
		next = r.Byte()
	}
	if next == prefixSpeculation {
		j.Speculation = readJobSpeculation(r)
		next = r.Byte()
	}
	if next == ReusingVersion {
		j.Reuse = JobReuse{Asked: true, Inputs: r.Uint()}
		next = r.Byte()
	}
	if next == prefixGuard {
		j.Guard = readFoldGuard(r)
		next = r.Byte()
	}
	if next == prefixFoldProgress {
		j.Progress = readFoldProgress(r)
		next = r.Byte()
	}
	if next == prefixChangedLimits {
		j.Changed = readChangedLimits(r)
		next = r.Byte()
	}
	if next == prefixTallies {
		j.Tallies = readTallies(r)
		next = r.Byte()
	}
	if next == prefixLeastRetries {
		j.LeastRetries = uint32(r.Uint())
		next = r.Byte()
	}
	return next
}

// readFixed reads the fields that a format has.
func (j *Job) readFixed(r *wire.Reader, format byte) {
	j.ID, j.Body, j.Fold = r.String(), r.Bytes(), r.String()
	j.Sealed, j.Cancelled = r.Bool(), r.Bool()
	j.Total, j.Succeeded, j.Failed = r.Uint(), r.Uint(), r.Uint()
	j.Folds, j.Folded, j.FoldFailed = r.Uint(), r.Uint(), r.Uint()
	j.LastFold, j.FirstError = r.String(), r.String()
	j.Created, j.Finished = r.Int(), r.Int()
	if format >= SpawnedVersion {
		j.Spawned = r.Uint()
	}
	if format == formatCounted || format >= formatCountedSpawned {
		j.Inputs, j.Done, j.Round, j.RetryUpTo = r.Uint(), r.Uint(), r.Uint(), r.Uint()
	}
	if format >= formatOrdered {
		j.Ordered = true
		j.FoldAt, j.Waiting = r.Uint(), r.Uint()
	}
	if format == CancelledVersion {
		j.Ordered, j.AtCancel, j.Resuming = r.Bool(), InputEnd(r.Byte()), r.Bool()
	}
}

// readTagged reads the fields at the end of the record.
func (j *Job) readTagged(r *wire.Reader) error {
	for hasMore(r) && r.Err() == nil {
		tag, value := r.Uint(), wire.NewReader(r.Bytes())
		switch tag {
		case tagStage:
			j.Stage = readStage(value)
		case tagPlan:
			j.Plan = readFoldPlan(value)
		default:
			return &VersionError{What: "field of a job", Got: clampToByte(tag), Want: tagPlan}
		}
		if err := value.Done(); err != nil {
			return err
		}
	}
	return nil
}
