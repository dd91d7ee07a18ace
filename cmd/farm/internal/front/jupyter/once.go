package jupyter

import (
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"

	"farm/internal/work/rerun"
	"farm/tasks"
)

// With --id, %scatter and %push set their variable only once, so that a notebook can run again from
// the top. Either can need several tasks in a target, such as a declaration and a set. So a last
// task with a chosen ID, the seal, records that all of them have run. Its code is the hash of the
// value, and the farm refuses that ID with other code.
//
// A kernel that dies before the seal sets the variable again, which is harmless: the later cells of
// the notebook have not run either.

func onceFlags(f *flag.FlagSet, o *magicOptions) { f.StringVar(&o.onceID, "id", "", "") }

// storeInTargets calls store for each target, unless an earlier magic with the same --id has given the
// target its value. It says in one line where the magic is skipped, and returns one error for all conflicts.
func (r *run) storeInTargets(s step, targets []string, values [][]byte, store func(i int) error) error {
	if s.options.onceID == "" {
		return r.forEachTogether(targets, store)
	}
	// The sets get a new ID in each run, because the seal decides whether they run. They still need an ID.
	// Without one, a repeated step would warn that these sets have taken away its effect.
	r.setID = tasks.NewID()
	defer func() { r.setID = "" }()
	sets := &rerun.Sets{ID: s.options.onceID, Variable: s.args[0]}
	err := r.forEachTogether(targets, func(i int) error {
		return r.storeOnce(sets, targets[i], values[i], func() error { return store(i) })
	})
	if notice := sets.Notice(); notice != "" {
		r.io.Message("%s", notice)
	}
	return errors.Join(err, sets.Conflict(tasks.ErrConflict))
}

// storeOnce calls store unless the target has a seal, and reports a skip or a conflict to sets.
func (r *run) storeOnce(sets *rerun.Sets, target string, value []byte, store func() error) error {
	seal := tasks.Task{
		ID:        fmt.Sprintf("set-%.12x", sha256.Sum256(fmt.Appendf(nil, "%q %q %q", sets.ID, target, sets.Variable))),
		Namespace: target,
		Source:    fmt.Sprintf(`"%x"`, sha256.Sum256(value)),
	}
	earlier, err := r.conn.Get(r.work, seal.ID)
	switch {
	case errors.Is(err, tasks.ErrNotFound):
		err = store()
	case err == nil && earlier.Err() != nil: // only the seal itself is missing
		_, err = r.conn.Retry(r.work, seal.ID)
	}
	if err != nil {
		return err
	}
	_, err = r.conn.Run(r.wait, seal)
	switch conflict, hasLoops := errors.AsType[*rerun.ConflictError](err); {
	case hasLoops:
		sets.Refuse(target, conflict.Loops)
	case errors.Is(err, tasks.ErrConflict):
		sets.Refuse(target, nil)
	case err != nil:
		return err
	case earlier != nil:
		sets.Skip(target, earlier.Submitted)
	}
	return nil
}
