package apiconv

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/command/argv"
	"farm/internal/work/kinds"
	"farm/scheduler"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A fingerprint is a hash of everything that decides the result of a task. With --reuse, a task
// takes the result of an earlier task with the same fingerprint instead of running. A
// record.WorkFingerprint has three parts:
//
//   - Sum covers the work of the task and the settings of its job. The farm finds earlier tasks
//     by this hash.
//   - Declared is for commands that run in the folder of their client (--here). It covers what can
//     differ between runs that overwrite the same outputs. It is not in Sum, so that such a run
//     finds the earlier ones, and ends their reuse.
//   - Terms are further conditions, such as the states of the named files. These are the files that
//     a command names or declares, and that are not sent with the task.

// AddFingerprint adds the fingerprint to the submission of a program or command of a map. It
// returns an error if the request asks for reuse, but the task cannot have a fingerprint.
func AddFingerprint(s *scheduler.State, cmd *record.Submit, req *api.Submit) error {
	if !req.Reuse && !cmd.CanReuse() {
		return nil
	}
	fingerprint, err := fingerprintOf(s, cmd, req)
	switch {
	case err == nil:
		fingerprint.Reuse = req.Reuse
		cmd.Options.Fingerprint = fingerprint
	case req.Reuse:
		return err
	}
	return nil // without a request for reuse, an error only leaves the task without a fingerprint
}

// fingerprintOf returns the fingerprint of a submission, or the reason why it cannot have one.
func fingerprintOf(s *scheduler.State, cmd *record.Submit, req *api.Submit) (*record.WorkFingerprint, error) {
	job, work := s.Job(cmd.Job), req.Work
	isTaskOfMap := work.Divisible && job != nil
	if !cmd.CanReuse() || !isTaskOfMap {
		return nil, errors.New("only a program or command with one input of a map can reuse a result")
	}
	var spec api.JobSpec
	if err := proto.Unmarshal(job.Body, &spec); err != nil {
		return nil, fmt.Errorf("cannot read job %s: %w", job.ID, err)
	}
	inClientFolder := spec.Here != nil
	declaresFiles := len(work.Declared) > 0 // a hash of the files on which the result depends
	hasPurpose := len(work.Purpose) > 0     // a hash that is equal for command lines which differ only in options
	if inClientFolder && req.Reuse && !declaresFiles {
		return nil, errors.New("a command in the folder of its client can reuse a result only if it declares files")
	}
	fingerprint := &record.WorkFingerprint{KeepsFiles: work.KeepFiles, ForFold: spec.FoldCall != "", Terms: reuseTerms(req)}

	// The fields that are cleared in forSum count in Declared instead.
	forSum := comparedWork(work)
	forSum.Input = argv.Select(work.Input, spec.ComparedColumns)
	forDeclared := fmt.Appendf(nil, "%x %x %x %x", work.Declared, work.Env, spec.Here.GetEnv(), forSum.Input)
	if inClientFolder {
		forSum.Env, forSum.Input = nil, nil
	}
	if hasPurpose {
		forDeclared = fmt.Appendf(forDeclared, " %q", work.Argv)
		forSum.Argv = nil
	}
	if declaresFiles || hasPurpose {
		fingerprint.Declared = chunk.HashOf(forDeclared)
	}

	if req.CachedSince > 0 && s.Level >= since.CachedResults {
		fingerprint.Terms.CachedSince = req.CachedSince - s.Shift // from the calendar to log time
	}
	if req.ReuseSince > 0 && s.Level >= since.CachedResults {
		fingerprint.Terms.Since = req.ReuseSince - s.Shift
	}
	encodedWork, err := proto.MarshalOptions{Deterministic: true}.Marshal(forSum)
	if err != nil {
		return nil, err
	}
	// The message Assign serves only to encode the work and the spec together.
	workAndSpec := &api.Assign{Work: encodedWork, Spec: comparedSpec(&spec, kindOf(cmd.Options))}
	encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(workAndSpec)
	fingerprint.Sum = chunk.HashOf(encoded)
	return fingerprint, err
}

// comparedWork returns the work of a task without the fields that may differ between tasks with the
// same result. A new field of Work therefore counts unless it is cleared here. The input counts
// even if a command line uses only a part of it, because the rest can tell the repetitions of an
// experiment apart.
func comparedWork(work *api.Work) *api.Work {
	work = proto.CloneOf(work)
	work.First, work.Originals = 0, nil             // the position and the notation of the input
	work.KeepFiles, work.Declared = false, nil      // the fingerprint has fields for them
	work.Named, work.Host, work.Repeat = nil, "", 0 // record.ReuseTerms covers the named files and Repeat
	work.Folders = nil                              // the first job can have created them
	work.Exported = nil                             // it only decides whether the command starts
	return work
}

// comparedSpec returns the settings of a job that can change the results of its tasks.
func comparedSpec(spec *api.JobSpec, kind *kinds.Kind) *api.JobSpec {
	switch {
	case spec.Here != nil:
		return &api.JobSpec{Here: &api.Here{Folder: spec.Here.Folder, Host: spec.Here.Host}}
	case kind.Name == kinds.Command && !spec.PassFiles && !spec.DiscardsFiles():
		return nil
	}
	compared := &api.JobSpec{Call: spec.Call, Strict: spec.Strict, PassFiles: spec.PassFiles}
	if spec.FoldCall != "" { // a program encodes its result in the same way for all folds
		compared.FoldCall = "any"
	}
	if spec.DiscardsFiles() { // later stages would otherwise get the files of the reused results
		compared.Leftovers = spec.Leftovers
	}
	return compared
}

func reuseTerms(req *api.Submit) record.ReuseTerms {
	var states []uint64
	for _, file := range req.Work.GetNamed() {
		states = append(states, file.State)
	}
	return record.ReuseTerms{Named: hashOfStates(states), Repeat: req.Work.GetRepeat(), Job: req.ReuseJob}
}

// NamedFilesLeft returns a hash of the states in which an attempt has left its named files. The
// hash is zero if no later task may rely on these states.
func NamedFilesLeft(report *api.Complete) chunk.Hash {
	left := report.Outcome.GetLeft()
	if left.GetUnsteady() != "" { // names a file for which another run could have another effect
		return chunk.Hash{}
	}
	return hashOfStates(left.GetStates())
}

// addNamedFiles adds to the description of a task what a client needs to decide whether the result
// is still valid: the named files, and whether a later run of the same work has superseded the
// task. by is the ID of the client's token.
func addNamedFiles(desc *api.Task, s *scheduler.State, task *record.Task, work *api.Work, by string) {
	desc.Superseded = len(work.Purpose) > 0 && s.Superseded(task)
	hideEnvironment(work, readerToken(s, by), task.By, task.Options)
	desc.Named = work.Named
}

// hashOfStates returns zero for an empty list.
func hashOfStates(states []uint64) chunk.Hash {
	if len(states) == 0 {
		return chunk.Hash{}
	}
	return chunk.HashOf(fmt.Appendf(nil, "%x", states))
}
