package jupyter

import (
	"errors"
	"fmt"
	"strings"

	"farm/tasks"
)

// claim prepares the selected namespace for the next steps. An interactive kernel marks the
// namespace as used. A batch run must not change the values of an open notebook, so it continues in
// a temporary copy if the namespace has such a mark.
func (r *run) claim() error {
	switch {
	case r.temporary && r.name == r.own: // no other kernel knows this namespace
		return nil
	case !r.out.batch:
		if err := r.markUsed(r.name); err != nil && r.entry != nil {
			r.io.Message("a batch run can change this namespace: %v", err)
		}
		return nil
	case r.copies[r.name] != "": // an earlier cell has made the copy
		r.name = r.copies[r.name]
		return nil
	case r.catalog == nil || !r.catalog.IsUsed(r.name):
		return nil
	}
	original, copied := r.name, fmt.Sprint(r.own, "-", len(r.copies)+1)
	r.name, r.copies[original] = copied, copied
	r.out.note("An open notebook uses the namespace %s, so this run changes only a temporary copy of it.", original)
	return r.forkWithEngines(original, copied)
}

// forkWithEngines copies a namespace, its memos, and the namespaces that %%px has created for it.
func (r *run) forkWithEngines(from, to string) error {
	if err := dropWithEngines(r.work, r.conn, to); err != nil { // a restarted kernel has left them
		return err
	}
	engines, err := enginesOf(r.work, r.conn, from)
	if err != nil {
		return err
	}
	for _, name := range append(engines, from, from+memosMark) {
		err := r.conn.Namespace(name).Fork(r.work, to+strings.TrimPrefix(name, from))
		if err != nil && !errors.Is(err, tasks.ErrNotFound) {
			return err
		}
	}
	return nil
}
