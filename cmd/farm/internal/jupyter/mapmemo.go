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

// The job of a %map outlives its cell and its kernel. This file records the job in the memos, finds
// it again for a cell that continues it, ends it, and reads its results for %partial. The memos are
// the facts about earlier cells that the farm keeps for a notebook. A parameter or field named
// result is the name of the variable that gets the results of the %map.

const (
	// resultsPerPage is the number of results that readyResults reads with one call.
	resultsPerPage = 1000
	// mapInfix follows the notebook's namespace in the names of the namespaces of %map.
	mapInfix = engineInfix + "map-"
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

// foldNamespace returns the namespace of the fold.
func (m mapMemo) foldNamespace() string { return m.Copy + ".r" }

// declareID returns the ID of the task that declares the variable.
func (m mapMemo) declareID() string { return m.Job + ".declare" }

// storeID returns the ID of the task that sets the variable.
func (m mapMemo) storeID() string { return m.Job + ".store" }

// mapPrefix begins the names of the namespaces of all jobs for one variable.
func mapPrefix(notebook, result string) string {
	return fmt.Sprintf("%s%s%.4x-", notebook, mapInfix, sha256.Sum256([]byte(result)))
}

// chooseJob copies the namespace, reads the inputs of a map from the copy, and returns the memo of
// its job. If the memos have a job with the same digest, it drops the copy and continues that job.
// A new job has a random part in its ID, because a cell that has succeeded before must compute
// again.
func (r *run) chooseJob(m *mapping) (memo mapMemo, continued bool, err error) {
	random := strings.ToLower(rand.Text()[:8])
	memo.Copy = mapPrefix(r.currentNamespace, m.result) + random
	if !names.Name.Valid(memo.foldNamespace()) {
		return memo, false, fmt.Errorf("%%map needs the namespace %s, whose name is too long: choose a shorter one with %%ns", memo.foldNamespace())
	}
	if err := r.namespace().Fork(r.waitCtx, memo.Copy); err != nil {
		return memo, false, err
	}
	copied := r.conn.Namespace(memo.Copy)
	info, err := copied.Show(r.workCtx)
	if err == nil {
		err = r.checkMap(m, copied.Name())
	}
	if err == nil {
		err = r.readInputs(m)
	}
	if err != nil {
		return memo, false, errors.Join(err, copied.Drop(r.waitCtx))
	}
	idPrefix := "map-" + m.digest + "-"
	if old, ok, err := r.rememberedJob(m.result, idPrefix); err != nil || ok {
		return old, true, errors.Join(err, copied.Drop(r.waitCtx))
	}
	if err := r.checkVariables(m); err != nil { // only here, because a job that has begun can continue
		return memo, false, errors.Join(err, copied.Drop(r.waitCtx))
	}
	memo.Job = idPrefix + random
	memo.Version = info.Version
	memo.Type = m.listType()
	memo.Declaration = m.declaration(m.scope)
	memo.Timeout = r.timeout
	memo.LacksFold = m.isStage()
	// End any other job for this variable.
	if err := r.forgetMap(m.result, memo.Copy); err != nil {
		return memo, false, err
	}
	return memo, false, r.changeMemos(r.waitCtx, func(memos *memos) { memos.Maps[m.result] = memo })
}

// rememberedJob returns the memo of the job for a variable. ok reports whether the ID of that job
// begins with idPrefix, and the job can continue.
func (r *run) rememberedJob(result, idPrefix string) (memo mapMemo, ok bool, err error) {
	memos, err := r.memos(r.workCtx)
	if err != nil || !strings.HasPrefix(memos.Maps[result].Job, idPrefix) {
		return memo, false, err
	}
	memo = memos.Maps[result]
	job, err := r.conn.JobHandle(memo.Job).Get(r.workCtx)
	// Failed includes the cancelled tasks.
	if err == nil && job.Failed > job.Cancelled && r.timeout != memo.Timeout && !r.retryWithTimeout(job) {
		return memo, false, nil // its calls would run into the old timeout again
	}
	// The job can continue only if its namespaces still exist.
	if err == nil {
		_, err = r.conn.Namespace(memo.Copy).Show(r.workCtx)
	}
	if err == nil && !memo.LacksFold {
		_, err = r.conn.Namespace(memo.foldNamespace()).Show(r.workCtx)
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
	_, err := r.conn.JobHandle(job.ID).Wait(r.workCtx)
	if err == nil {
		_, err = r.conn.RetryJobWithTimeout(r.workCtx, job.ID, tasks.RetryOptions{}, r.timeout)
	}
	// Other errors are no reason to discard the results.
	return !errors.Is(err, tasks.ErrInvalid) && !errors.Is(err, tasks.ErrNotFound)
}

// forgetMap ends the job for a variable, and removes its memo and its namespaces. The namespace
// keptName stays.
func (r *run) forgetMap(result, keptName string) error {
	if err := endMaps(r.waitCtx, r.conn, r.currentNamespace, mapPrefix(r.currentNamespace, result), keptName); err != nil {
		return err
	}
	return r.changeMemos(r.waitCtx, func(memos *memos) { delete(memos.Maps, result) })
}

// endMaps ends the jobs of %map whose namespaces begin with prefix, and removes these namespaces,
// except for the namespace keptName. The jobs no longer change the notebook afterwards.
func endMaps(ctx context.Context, conn *tasks.Client, notebook, prefix, keptName string) error {
	namespaces, err := conn.Namespaces(ctx, prefix+"*")
	namespaces = slices.DeleteFunc(namespaces, func(ns *tasks.NamespaceInfo) bool { return ns.Name == keptName })
	if err != nil || len(namespaces) == 0 {
		return err
	}
	stored, err := readMemos(ctx, conn.Namespace(notebook+memosSuffix))
	if errors.Is(err, errDamagedMemos) { // %reset must still work
		stored, err = &memos{}, nil
	}
	if err != nil {
		return err
	}
	for _, memo := range stored.Maps {
		if !strings.HasPrefix(memo.Copy, prefix) {
			continue
		}
		if err := memo.cancelAndWait(ctx, conn); err != nil && !errors.Is(err, tasks.ErrNotFound) {
			return err
		}
	}
	for _, ns := range namespaces {
		if err := conn.Namespace(ns.Name).Drop(ctx); err != nil {
			return err
		}
	}
	return nil
}

// cancelAndWait cancels the job, and waits until nothing of it runs.
func (m mapMemo) cancelAndWait(ctx context.Context, conn *tasks.Client) error {
	if _, err := conn.JobHandle(m.Job).Cancel(ctx); err != nil {
		return err
	}
	if _, err := conn.JobHandle(m.Job).Wait(ctx); err != nil {
		return err
	}
	// The task that sets the variable can still run. Its own failure does not matter here.
	if info, err := conn.Wait(ctx, m.storeID()); info == nil {
		return err
	}
	return nil
}

// describeMaps tells the user what has become of the jobs of earlier kernels.
func (r *run) describeMaps() error {
	memos, err := r.memos(r.workCtx)
	// Go code must also run without the memos, which only magics need.
	if errors.Is(err, errDamagedMemos) || errors.Is(err, tasks.ErrDenied) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, result := range slices.Sorted(maps.Keys(memos.Maps)) {
		memo := memos.Maps[result]
		job, err := r.conn.JobHandle(memo.Job).Get(r.workCtx)
		switch {
		case errors.Is(err, tasks.ErrNotFound), errors.Is(err, tasks.ErrDenied):
			continue
		case err != nil:
			return err
		case memo.LacksFold:
			r.out.note("Job %s is %s. Its %%map cell sets %s.", job.ID, job.State, result)
		case job.State == "running":
			r.out.note("Job %s still runs, and will set %s. Its %%map cell shows the progress.", job.ID, result)
		case job.State != "succeeded":
			r.out.note("Job %s lacks results for %s. Its %%map cell continues it.", job.ID, result)
		default:
			if _, err := r.conn.Wait(r.workCtx, memo.storeID()); err != nil {
				r.out.note("Job %s could not set %s: %v. Its %%map cell tries again.", job.ID, result, err)
			} else {
				r.out.note("Job %s has finished, and has set %s.", job.ID, result)
			}
		}
	}
	return nil
}

// partial runs "%partial VALUES, POSITIONS = RESULT".
func (r *run) partial(s step) error {
	values, hasComma := strings.CutSuffix(s.args[0], ",")
	positions, result := s.args[1], s.args[3]
	if !hasComma || s.args[2] != "=" || !token.IsIdentifier(values) || !token.IsIdentifier(positions) || values == positions {
		return s.usageError("two different names and = must come first")
	}
	memos, err := r.memos(r.workCtx)
	if err != nil {
		return err
	}
	memo, ok := memos.Maps[result]
	if !ok {
		return fmt.Errorf("%w: %s has no failed or unfinished %%map", tasks.ErrNotFound, result)
	}
	parts, readyPositions, err := r.readyResults(memo.Job)
	if err != nil {
		return err
	}
	if err := r.storeParts(r.currentNamespace, values, memo.Type, parts); err != nil {
		return err
	}
	declaration := fmt.Sprintf("var %s []int", positions)
	if err := r.runDeclaration(r.currentNamespace, declaration); err != nil {
		return err
	}
	return r.namespace().Set(r.waitCtx, positions, readyPositions)
}

// readyResults returns the results that a job has at present, and their positions.
func (r *run) readyResults(job string) (parts [][]byte, positions []int, err error) {
	cursor := ""
	size := 0
	for {
		page, err := r.conn.JobResultPage(r.workCtx, job, cursor, resultsPerPage)
		if err != nil {
			return nil, nil, err
		}
		for _, result := range page.Results {
			if result.Value == nil { // the input has no result
				continue
			}
			var element mapElement
			if err := json.Unmarshal(result.Value, &element); err != nil {
				return nil, nil, err
			}
			parts = append(parts, element.Part)
			positions = append(positions, int(result.Position))
			size += len(element.Part)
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
