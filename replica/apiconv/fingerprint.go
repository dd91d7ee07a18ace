package apiconv

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A fingerprint is a hash of everything that decides the result of a task. With --reuse, a task
// takes the result of an earlier task with the same fingerprint instead of running.

// AddFingerprint adds the fingerprint to the submission of a program or command of a map. It
// returns an error if the request asks for reuse, but the task cannot have a fingerprint.
func AddFingerprint(s *scheduler.State, c *record.Submit, q *api.Submit) error {
	if !q.Reuse && !c.CanReuse() {
		return nil
	}
	f, err := fingerprintOf(s, c, q)
	switch {
	case err == nil:
		f.Reuse, c.Options.Fingerprint = q.Reuse, f
	case q.Reuse: // without a request for reuse, the task simply has no fingerprint
		return err
	}
	return nil
}

func fingerprintOf(s *scheduler.State, c *record.Submit, q *api.Submit) (*record.WorkFingerprint, error) {
	job, w := s.Job(c.Job), q.Work
	if !c.CanReuse() || !w.Divisible || job == nil {
		return nil, errors.New("only a program or command with one input of a map can reuse a result")
	}
	var spec api.JobSpec
	if err := proto.Unmarshal(job.Body, &spec); err != nil {
		return nil, fmt.Errorf("cannot read job %s: %w", job.ID, err)
	}
	// Here is set if the commands run in the folder of their client (--here). Declared is a hash of
	// the files on which the result depends.
	if spec.Here != nil && q.Reuse && len(w.Declared) == 0 {
		return nil, errors.New("a command in the folder of its client can reuse a result only if it declares files")
	}
	f := &record.WorkFingerprint{KeepsFiles: w.KeepFiles, ForFold: spec.FoldCall != "", Terms: reuseTerms(q)}
	k := kindOf(c.Options)
	compared := comparedWork(w)
	declared := fmt.Appendf(nil, "%x %x %x %x", w.Declared, w.Env, spec.Here.GetEnv(), w.Input)
	if spec.Here != nil {
		compared.Env, compared.Input = nil, nil // they count in f.Declared instead
	}
	// Purpose is a hash that is the same for runs which differ only in their options.
	if len(w.Purpose) > 0 {
		declared = fmt.Appendf(declared, " %q", w.Argv)
		compared.Argv = nil
	}
	if len(w.Declared) > 0 || len(w.Purpose) > 0 {
		f.Declared = chunk.HashOf(declared)
	}
	work, err := proto.MarshalOptions{Deterministic: true}.Marshal(compared)
	if err != nil {
		return nil, err
	}
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(&api.Assign{Work: work, Spec: comparedSpec(&spec, k)})
	f.Sum = chunk.HashOf(b)
	return f, err
}

func reuseTerms(q *api.Submit) record.ReuseTerms {
	var states []uint64
	for _, file := range q.Work.GetNamed() {
		states = append(states, file.State)
	}
	return record.ReuseTerms{Named: hashOfStates(states), Repeat: q.Work.GetRepeat(), Job: q.ReuseJob}
}

// NamedFilesLeft returns the state in which an attempt has left its named files: the files that its
// command names or declares, and that are not sent with the task. It is zero if no later task may
// rely on it.
func NamedFilesLeft(c *api.Complete) chunk.Hash {
	left := c.Outcome.GetLeft()
	if left.GetUnsteady() != "" { // names a file for which another run could have another effect
		return chunk.Hash{}
	}
	return hashOfStates(left.GetStates())
}

// showNamedFiles adds to the description of a task what a client with the given token needs to
// continue its job.
func showNamedFiles(v *api.Task, s *scheduler.State, t *record.Task, w *api.Work, by string) {
	v.Superseded = len(w.Purpose) > 0 && s.Superseded(t)
	hideEnvironment(w, viewer(s, by), t.By, t.Options)
	v.Named = w.Named
}

// hashOfStates returns zero for an empty list.
func hashOfStates(states []uint64) chunk.Hash {
	if len(states) == 0 {
		return chunk.Hash{}
	}
	return chunk.HashOf(fmt.Appendf(nil, "%x", states))
}

// comparedWork returns the work of a task without the fields that may differ in one with the same
// result. A further field of Work therefore counts until it is named here. The input counts even if
// a command line uses only a part of it, because the rest can tell replicates apart.
func comparedWork(w *api.Work) *api.Work {
	w = proto.CloneOf(w)
	w.First, w.KeepFiles, w.Declared, w.Originals = 0, false, nil, nil
	w.Named, w.Host, w.Repeat = nil, "", 0 // record.ReuseTerms has them, apart from the fingerprint
	w.Folders = nil                        // the first job can have created them
	w.Exported = nil                       // it only decides whether the command starts
	return w
}

// comparedSpec returns the settings of a job that can change the results of its tasks.
func comparedSpec(spec *api.JobSpec, k *kinds.Kind) *api.JobSpec {
	switch h := spec.Here; {
	case h != nil:
		return &api.JobSpec{Here: &api.Here{Folder: h.Folder, Host: h.Host}}
	case k.Name == kinds.Command:
		return nil
	case spec.FoldCall != "": // a program encodes its result in the same way for all folds
		return &api.JobSpec{Call: spec.Call, Strict: spec.Strict, FoldCall: "any"}
	}
	return &api.JobSpec{Call: spec.Call, Strict: spec.Strict}
}
