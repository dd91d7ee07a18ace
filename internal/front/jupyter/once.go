package jupyter

import (
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"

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

// storeOnce calls store, unless an earlier magic with the same --id has given the target that value.
func (r *run) storeOnce(s step, target string, value []byte, store func() error) error {
	id, name := s.options.onceID, s.args[0]
	if id == "" {
		return store()
	}
	seal := tasks.Task{
		ID:        fmt.Sprintf("set-%.12x", sha256.Sum256(fmt.Appendf(nil, "%q %q %q", id, target, name))),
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
	if errors.Is(err, tasks.ErrConflict) {
		return fmt.Errorf("%w: %s has got another value under the ID %s: use another ID for another value", tasks.ErrConflict, name, id)
	}
	return err
}
