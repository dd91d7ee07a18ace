package jupyter

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"go/token"
	"maps"
	"slices"
	"strings"
	"time"

	"farm/internal/work/names"
	"farm/tasks"
)

const (
	// mapMark follows the notebook's namespace in the names of the namespaces of %map.
	mapMark = engineMark + "map-"
	// maxMemoMaps is the greatest number of variables with a failed or unfinished job of %map.
	maxMemoMaps = 100
	// maxPartialBytes limits the encoded results that %partial reads. Each of them includes a
	// description of its type.
	maxPartialBytes = 512 << 20
)

// mapMemo describes the job of a %map.
type mapMemo struct {
	Job         string        `json:"job"`
	Copy        string        `json:"copy"`                 // namespace with which the calls run
	Version     uint64        `json:"version"`              // of that namespace before the job
	Type        string        `json:"type"`                 // of the variable for the results
	Declaration string        `json:"declaration"`          // cell that declares that variable; empty if the notebook has it
	Timeout     time.Duration `json:"timeout"`              // of the calls; 0: the default
	LacksFold   bool          `json:"lacks_fold,omitempty"` // the kernel sets the variable, because the job is a stage
}

// results returns the namespace of the fold.
func (n mapMemo) results() string { return n.Copy + ".r" }

// declareID returns the ID of the task that declares the variable.
func (n mapMemo) declareID() string { return n.Job + ".declare" }

// storeID returns the ID of the task that sets the variable.
func (n mapMemo) storeID() string { return n.Job + ".store" }

// mapPrefix begins the names of the namespaces of all jobs for one variable.
func mapPrefix(notebook, result string) string {
	return fmt.Sprintf("%s%s%.4x-", notebook, mapMark, sha256.Sum256([]byte(result)))
}

// chooseJob reads the inputs of a map, and returns its job. It continues the job in the memos if
// that job has the same digest. A new job has a random part in its ID, because a cell that has
// succeeded before must compute again.
func (r *run) chooseJob(m *mapping) (memo mapMemo, continued bool, err error) {
	random := strings.ToLower(rand.Text()[:8])
	memo.Copy = mapPrefix(r.name, m.result) + random
	if !names.Name.Valid(memo.results()) {
		return memo, false, fmt.Errorf("%%map needs the namespace %s, whose name is too long: choose a shorter one with %%ns", memo.results())
	}
	if err := r.namespace().Fork(r.wait, memo.Copy); err != nil {
		return memo, false, err
	}
	copied := r.conn.Namespace(memo.Copy)
	info, err := copied.Show(r.work)
	if err == nil {
		err = r.checkMap(m, copied.Name())
	}
	if err == nil {
		err = r.readInputs(m)
	}
	if err != nil {
		return memo, false, errors.Join(err, copied.Drop(r.wait))
	}
	idPrefix := "map-" + m.digest + "-"
	if old, ok, err := r.rememberedJob(m.result, idPrefix); err != nil || ok {
		return old, true, errors.Join(err, copied.Drop(r.wait))
	}
	if err := r.checkVariables(m); err != nil { // only here, because a job that has begun can continue
		return memo, false, errors.Join(err, copied.Drop(r.wait))
	}
	memo.Timeout, memo.LacksFold = r.timeout, m.list == ""
	memo.Job, memo.Version, memo.Type, memo.Declaration = idPrefix+random, info.Version, m.listType(), m.declaration(m.scope)
	if err := r.forgetMap(m.result, memo.Copy); err != nil {
		return memo, false, err
	}
	return memo, false, r.changeMemos(r.wait, func(n *memos) { n.Maps[m.result] = memo })
}

// rememberedJob returns the memo of the job for a variable. ok reports whether the ID of that job
// begins with idPrefix, and the job can continue.
func (r *run) rememberedJob(result, idPrefix string) (memo mapMemo, ok bool, err error) {
	n, err := r.memos(r.work)
	if err != nil || !strings.HasPrefix(n.Maps[result].Job, idPrefix) {
		return memo, false, err
	}
	memo = n.Maps[result]
	job, err := r.conn.JobHandle(memo.Job).Get(r.work)
	// Failed includes the cancelled tasks.
	if err == nil && job.Failed > job.Cancelled && r.timeout != memo.Timeout && !r.retryWithTimeout(job) {
		return memo, false, nil // its calls would run into the old timeout again
	}
	// The job can continue only if its namespaces still exist.
	for _, name := range []string{memo.Copy, memo.results()} {
		if err == nil && (name == memo.Copy || !memo.LacksFold) {
			_, err = r.conn.Namespace(name).Show(r.work)
		}
	}
	if errors.Is(err, tasks.ErrNotFound) {
		return memo, false, nil
	}
	return memo, err == nil, err
}

// retryWithTimeout lets the inputs without a result run with the present timeout, and reports
// whether the job can continue.
func (r *run) retryWithTimeout(job *tasks.Job) bool {
	if r.timeout == 0 || job.Incomplete != "" { // no %timeout, or the job lacks inputs
		return false
	}
	_, err := r.conn.JobHandle(job.ID).Wait(r.work)
	if err == nil {
		_, err = r.conn.RetryJobWithTimeout(r.work, job.ID, tasks.RetryOptions{}, r.timeout)
	}
	return err == nil || !errors.Is(err, tasks.ErrInvalid) && !errors.Is(err, tasks.ErrNotFound) // other errors are no reason to discard results
}

// forgetMap ends the job for a variable, and removes its memo and its namespaces. The namespace
// keptName stays.
func (r *run) forgetMap(result, keptName string) error {
	if err := endMaps(r.wait, r.conn, r.name, mapPrefix(r.name, result), keptName); err != nil {
		return err
	}
	return r.changeMemos(r.wait, func(n *memos) { delete(n.Maps, result) })
}

// endMaps ends the jobs of %map whose namespaces begin with prefix, and removes these namespaces,
// except for the namespace keptName. The jobs no longer change the notebook afterwards.
func endMaps(ctx context.Context, conn *tasks.Client, notebook, prefix, keptName string) error {
	found, err := conn.Namespaces(ctx, prefix+"*")
	found = slices.DeleteFunc(found, func(ns *tasks.NamespaceInfo) bool { return ns.Name == keptName })
	if err != nil || len(found) == 0 {
		return err
	}
	n, err := readMemos(ctx, conn.Namespace(notebook+memosMark))
	if errors.Is(err, errDamagedMemos) { // %reset must still work
		n, err = &memos{}, nil
	}
	if err != nil {
		return err
	}
	for _, memo := range n.Maps {
		if !strings.HasPrefix(memo.Copy, prefix) {
			continue
		}
		if err := memo.end(ctx, conn); err != nil && !errors.Is(err, tasks.ErrNotFound) {
			return err
		}
	}
	for _, ns := range found {
		if err := conn.Namespace(ns.Name).Drop(ctx); err != nil {
			return err
		}
	}
	return nil
}

// end cancels the job, and waits until nothing of it runs.
func (n mapMemo) end(ctx context.Context, conn *tasks.Client) error {
	if _, err := conn.JobHandle(n.Job).Cancel(ctx); err != nil {
		return err
	}
	if _, err := conn.JobHandle(n.Job).Wait(ctx); err != nil {
		return err
	}
	if info, err := conn.Wait(ctx, n.storeID()); info == nil {
		return err
	}
	return nil
}

// describeMaps tells the user what has become of the jobs of earlier kernels.
func (r *run) describeMaps() error {
	n, err := r.memos(r.work)
	// Only magics need the memos.
	if errors.Is(err, errDamagedMemos) || errors.Is(err, tasks.ErrDenied) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, result := range slices.Sorted(maps.Keys(n.Maps)) {
		memo := n.Maps[result]
		job, err := r.conn.JobHandle(memo.Job).Get(r.work)
		switch {
		case errors.Is(err, tasks.ErrNotFound), errors.Is(err, tasks.ErrDenied):
		case err != nil:
			return err
		case memo.LacksFold:
			r.out.note("Job %s is %s. Its %%map cell sets %s.", job.ID, job.State, result)
		case job.State == "running":
			r.out.note("Job %s still runs, and will set %s. Its %%map cell shows the progress.", job.ID, result)
		case job.State != "succeeded":
			r.out.note("Job %s lacks results for %s. Its %%map cell continues it.", job.ID, result)
		default:
			if _, err := r.conn.Wait(r.work, memo.storeID()); err != nil {
				r.out.note("Job %s could not set %s: %v. Its %%map cell tries again.", job.ID, result, err)
			} else {
				r.out.note("Job %s has finished, and has set %s.", job.ID, result)
			}
		}
	}
	return nil
}

// partial runs %partial.
func (r *run) partial(s step) error {
	values, comma := strings.CutSuffix(s.args[0], ",")
	positions, result := s.args[1], s.args[3]
	if !comma || s.args[2] != "=" || !token.IsIdentifier(values) || !token.IsIdentifier(positions) || values == positions {
		return s.usageError("two different names and = must come first")
	}
	n, err := r.memos(r.work)
	if err != nil {
		return err
	}
	memo, ok := n.Maps[result]
	if !ok {
		return fmt.Errorf("%w: %s has no failed or unfinished %%map", tasks.ErrNotFound, result)
	}
	parts, at, err := r.readyResults(memo.Job)
	if err != nil {
		return err
	}
	if err := r.storeParts(r.name, values, memo.Type, parts); err != nil {
		return err
	}
	declaration := fmt.Sprintf("var %s []int", positions)
	if err := r.runDeclaration(r.name, declaration); err != nil {
		return err
	}
	return r.namespace().Set(r.wait, positions, at)
}

// readyResults returns the results that a job has at present, and their positions.
func (r *run) readyResults(job string) (parts [][]byte, positions []int, err error) {
	for cursor, size := "", 0; ; {
		page, err := r.conn.JobResultPage(r.work, job, cursor, 1000)
		if err != nil {
			return nil, nil, err
		}
		for _, x := range page.Results {
			if x.Value == nil { // the input has no result
				continue
			}
			var e mapElement
			if err := json.Unmarshal(x.Value, &e); err != nil {
				return nil, nil, err
			}
			parts, positions, size = append(parts, e.Part), append(positions, int(x.Position)), size+len(e.Part)
		}
		if size > maxPartialBytes {
			return nil, nil, fmt.Errorf("%w: the results have more than %d bytes", tasks.ErrLimit, maxPartialBytes)
		}
		cursor = page.Next
		if cursor == "" {
			return parts, positions, nil
		}
	}
}
