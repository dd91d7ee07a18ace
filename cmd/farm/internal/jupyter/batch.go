package jupyter

import (
	"errors"
	"fmt"
	"strings"

	"farm/tasks"
)

// claimNamespace prepares the selected namespace for the next steps. An interactive kernel marks
// the namespace as used. A batch run must not change the values of an open notebook, so it
// continues in a temporary copy if the namespace has such a mark.
func (r *run) claimNamespace() error {
	switch {
	case r.temporary && r.currentNamespace == r.ownNamespace: // no other kernel knows this namespace
		return nil
	case !r.out.batch:
		// Only a kernel whose notebook file has an entry in the catalog warns of a missing mark.
		if err := r.markUsed(r.currentNamespace); err != nil && r.entry != nil {
			r.io.Message("a batch run can change this namespace: %v", err)
		}
		return nil
	case r.batchCopies[r.currentNamespace] != "": // an earlier cell has made the copy
		r.currentNamespace = r.batchCopies[r.currentNamespace]
		return nil
	case r.catalog == nil || !r.catalog.IsUsed(r.currentNamespace):
		return nil
	}
	original := r.currentNamespace
	copied := fmt.Sprint(r.ownNamespace, "-", len(r.batchCopies)+1)
	r.batchCopies[original] = copied
	r.currentNamespace = copied
	r.out.note("An open notebook uses the namespace %s, so this run changes only a temporary copy of it.", original)
	return r.forkWithEngines(original, copied)
}

// forkWithEngines copies a namespace, its memos, and the namespaces that %%px has created for it.
func (r *run) forkWithEngines(from, to string) error {
	if err := dropWithEngines(r.workCtx, r.conn, to); err != nil { // before a restart, the kernel can have made a copy
		return err
	}
	engines, err := enginesOf(r.workCtx, r.conn, from)
	if err != nil {
		return err
	}
	for _, name := range append(engines, from, from+memosSuffix) {
		err := r.conn.Namespace(name).Fork(r.workCtx, to+strings.TrimPrefix(name, from))
		if err != nil && !errors.Is(err, tasks.ErrNotFound) {
			return err
		}
	}
	return nil
}
