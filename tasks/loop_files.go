package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/bundle"
	"farm/internal/work/warning"
	"farm/tasks/internal/job/deliver"
)

// The farm keeps a history of each loop, which protobuf calls its journal. The history has the
// created files in numbered bundles, and Save downloads them page by page. It then reports them as
// received. The farm evicts received files when its disks run low, which protobuf calls "giving
// way". That is no error if this folder has received them, which a memo in the user's cache proves.
//
// Rounds below feature level 10 have no history. Then only the tasks of the last round, its parts,
// still hold their files.

// LoopFiles writes the files that the tasks and messages of a loop create. Create it with
// Client.LoopFiles. It is not safe for concurrent use.
type LoopFiles struct {
	// Flat puts the files into the folder itself, and not into a folder for each namespace. It
	// suits only a loop of one namespace.
	Flat bool
	// MissingRound is above 0 if the folder can lack files of the rounds up to this one, because
	// the farm had dropped them before Save asked.
	MissingRound int

	c              *Client
	id, dir        string
	nextBundle     uint64                      // number of the first bundle that the folder may lack
	sizes          map[string]map[string]int64 // of the written files, by namespace and name
	savedLastRound uint64                      // round that saveLastRound has written completely

	historyID            []byte              // ID of the history in which nextBundle counts
	memo                 *deliver.RoundsMemo // for that history; nil if it has no ID
	evictedRound         uint64              // the folder lacks files up to this round, because the farm has evicted them
	evictedButSavedRound uint64              // files up to this round are evicted, but an earlier download has written them
	conflict             error               // the first ErrFileConflict
	isDenied             bool                // the token may not report the received files
}

// LoopFiles returns a writer for the files of a loop. It makes no request.
func (c *Client) LoopFiles(id, dir string) *LoopFiles {
	return &LoopFiles{c: c, id: id, dir: dir, sizes: map[string]map[string]int64{}}
}

// Folder returns the folder that receives the files of a namespace.
func (f *LoopFiles) Folder(namespace string) string {
	if f.Flat {
		return f.dir
	}
	return filepath.Join(f.dir, namespace)
}

// subfolder is Folder, but relative to the folder of the loop.
func (f *LoopFiles) subfolder(namespace string) string {
	if f.Flat {
		return ""
	}
	return namespace
}

// Saved returns the number and the size of the files of a namespace that Save has written. Each
// name counts once.
func (f *LoopFiles) Saved(namespace string) (files, bytes int64) {
	for _, size := range f.sizes[namespace] {
		bytes += size
	}
	return int64(len(f.sizes[namespace])), bytes
}

// Save writes the newest file of each name from the stored rounds, and does not wait for further
// rounds. Each call writes only new files, so calls during the loop keep ahead of the farm's limit
// for these files. Of the rounds that have run below feature level 10, the farm has only the files
// of the last one, and Save writes them when the loop has ended or stopped.
//
// After a conflict, Save writes all other files, and each of its calls returns ErrFileConflict.
//
// Save tells the farm which files it has written, if the token may change
// the loop. The farm removes such files when its disks run low. If the folder lacks them then, Save
// writes all others, and each of its calls returns ErrNotFound. A memo in the user's cache folder
// tells Save that an earlier LoopFiles has written them into the same folder.
func (f *LoopFiles) Save(ctx context.Context) error {
	if f.dir == "" {
		return fmt.Errorf("files of loop %s: %w: the name of the folder is empty", f.id, ErrInvalid)
	}
	if err := f.savePages(ctx); err != nil {
		return err
	}
	// This check comes last, because the remaining bundles can have repaired the folder.
	if f.evictedButSavedRound > 0 && !f.memo.IsIntact(f.nextBundle) {
		f.markMissing(f.evictedButSavedRound)
	}
	f.evictedButSavedRound = 0
	if f.evictedRound == 0 {
		return f.conflict
	}
	return fmt.Errorf("%w: %s", ErrNotFound, warning.FilesGaveWay(f.id, f.evictedRound))
}

// savePages writes the bundles from nextBundle on, page by page.
func (f *LoopFiles) savePages(ctx context.Context) error {
	for mayRetry := true; ; { // one further try after a bundle has vanished
		record, err := f.readPage(ctx)
		if err != nil {
			return err
		}
		page := record.Journal
		if page == nil { // the loop has no history
			f.MissingRound = int(record.Done)
			return f.saveLastRound(ctx, record)
		}
		if err := f.updateMissing(ctx, record); err != nil {
			return err
		}
		first := f.nextBundle
		err = f.savePage(ctx, page)
		// Write the memo before the report, which permits the farm to evict the files.
		if f.memo != nil && f.nextBundle > first && f.evictedRound == 0 {
			f.memo.Record(first, f.nextBundle)
		}
		f.reportReceived(ctx, page)
		// If the feature level has risen during the last round, the history has only the files of
		// the tasks that ended afterwards.
		mayLackLastRound := record.FilesLostRound > 0 && record.FilesLostRound+1 >= record.Done
		switch isGone := errors.Is(err, chunk.ErrMismatch); {
		case isGone && mayRetry: // the farm may have evicted the files meanwhile
			mayRetry = false
		case isGone && State(record.State) == Running: // the next call learns whether a later round has replaced the files
			return nil
		case err != nil:
			return fmt.Errorf("files of loop %s: %w", f.id, err)
		case page.MoreFiles:
			continue
		case mayLackLastRound:
			return f.saveLastRound(ctx, record)
		default:
			return nil
		}
	}
}

// updateMissing records the rounds whose files a page lacks, because the farm has dropped or
// evicted them.
func (f *LoopFiles) updateMissing(ctx context.Context, record *api.Step) error {
	if record.Journal.LacksFiles {
		f.MissingRound = int(record.FilesLostRound)
	}
	f.MissingRound = max(f.MissingRound, int(f.evictedRound))
	if !record.Journal.GaveWay {
		return nil
	}
	return f.checkEvictedFiles(ctx, record.FilesGaveWayRound)
}

// checkEvictedFiles finds out whether an earlier download has written the evicted files, which
// reach up to a round, into the folder.
func (f *LoopFiles) checkEvictedFiles(ctx context.Context, round uint64) error {
	record, err := f.c.readLoopHistory(ctx, f.id, &api.JournalQuery{Files: true, FromBundle: f.memo.Next()})
	if err != nil {
		return err
	}
	// The first bundle that the memo lacks is evicted too, or the history is another one.
	if page := record.GetJournal(); page.GetGaveWay() || !slices.Equal(page.GetId(), f.historyID) {
		f.markMissing(round)
	} else {
		f.evictedButSavedRound = round
	}
	return nil
}

// markMissing records that the folder lacks the evicted files up to a round.
func (f *LoopFiles) markMissing(round uint64) {
	f.evictedRound = max(f.evictedRound, round)
	f.MissingRound = max(f.MissingRound, int(round))
}

// readPage returns the loop with the next bundles. A new history numbers its bundles anew.
func (f *LoopFiles) readPage(ctx context.Context) (*api.Step, error) {
	record, err := f.c.readLoopHistory(ctx, f.id, &api.JournalQuery{Files: true, FromBundle: f.nextBundle})
	id := record.GetJournal().GetId()
	if len(id) == 0 || slices.Equal(id, f.historyID) {
		return record, err
	}
	hadOther := len(f.historyID) > 0
	f.historyID = id
	f.evictedButSavedRound = 0
	f.memo = deliver.NewRoundsMemo(f.dir, fmt.Sprintf("%s %x %t", f.c.conn.Cluster(), id, f.Flat))
	if hadOther && f.nextBundle > 0 {
		f.nextBundle = 0
		return f.readPage(ctx)
	}
	return record, nil
}

// reportReceived tells the farm that the folder has all bundles below nextBundle. An error loses
// nothing: the farm keeps these files, and the next page repeats the report.
func (f *LoopFiles) reportReceived(ctx context.Context, page *api.LoopJournal) {
	if len(page.Id) == 0 || f.nextBundle <= page.ReceivedBundles || f.isDenied {
		return
	}
	q := &api.ChangeStep{Id: f.id, Change: api.ChangeStep_RECEIVE, Journal: page.Id, NextBundle: f.nextBundle}
	_, err := f.c.do(ctx, &api.Call{Op: &api.Call_ChangeStep{ChangeStep: q}})
	f.isDenied = errors.Is(err, ErrDenied)
}

// isBetweenRounds reports whether the newest parts of a loop belong to its last completed round.
func isBetweenRounds(record *api.Step) bool {
	hasEnded := State(record.State) == Succeeded || State(record.State) == Cancelled
	// Cells counts the unfinished tasks of the round.
	hasLaterParts := record.Cells > 0 || record.RunningRound > record.Done
	return hasEnded && !record.Undone && record.Done > 0 && !hasLaterParts
}

// saveLastRound writes the files that the parts of a loop's last round hold themselves. If the farm
// still has all these parts, that round does not count as missing.
func (f *LoopFiles) saveLastRound(ctx context.Context, record *api.Step) (err error) {
	if isBetweenRounds(record) && f.savedLastRound != record.Done {
		if err = f.saveParts(ctx); err != nil {
			return fmt.Errorf("files of loop %s: %w", f.id, err)
		}
	}
	if f.savedLastRound > 0 && f.savedLastRound == record.Done {
		f.MissingRound = min(f.MissingRound, int(record.Done)-1)
	}
	if isBetweenRounds(record) && f.MissingRound >= int(record.Done) && f.evictedRound == 0 {
		return fmt.Errorf("%w: farm no longer keeps the files of loop %s", ErrNotFound, f.id)
	}
	return nil
}

// saveParts writes the files of the last round's parts, and sets savedLastRound if none has
// expired.
func (f *LoopFiles) saveParts(ctx context.Context) error {
	record, err := f.c.findLoop(ctx, f.id, true /* details */)
	if err != nil || !isBetweenRounds(record) { // it can have continued meanwhile
		return err
	}
	keptParts := 0
	for i, id := range record.Tasks {
		part, err := f.c.findTask(ctx, id)
		if err != nil {
			return err
		}
		// RanAt marks an expired task: a loop is kept for longer than its tasks.
		if State(part.GetState()) != Succeeded || part.RanAt != 0 {
			continue
		}
		keptParts++
		if part.Files == nil {
			continue
		}
		namespace := record.Namespaces[i]
		list := []*api.LoopFiles{{Round: record.Done, Namespace: namespace, Files: part.Files}}
		count := func(entries []bundle.Entry) { f.recordWritten(namespace, entries) }
		if err := f.write(ctx, list, namespace, count); err != nil {
			return err
		}
	}
	if keptParts == len(record.Namespaces) {
		f.savedLastRound = record.Done
	}
	return nil
}

// write writes bundles into the folder of a namespace. It only remembers a conflict, because the
// conflicting file has arrived too, under another name.
func (f *LoopFiles) write(ctx context.Context, list []*api.LoopFiles, namespace string, written func([]bundle.Entry)) error {
	err := deliver.FilesOfRounds(ctx, f.c.farm, list, f.Folder(namespace), written)
	if !errors.Is(err, ErrFileConflict) {
		return err
	}
	f.conflict = cmp.Or(f.conflict, err)
	return nil
}

// savePage writes the bundles of one answer, and advances nextBundle up to the first one that has
// failed.
func (f *LoopFiles) savePage(ctx context.Context, page *api.LoopJournal) (err error) {
	byNamespace := map[string][]*api.LoopFiles{}
	for _, files := range page.Files {
		byNamespace[files.Namespace] = append(byNamespace[files.Namespace], files)
	}
	next := page.NextBundle
	for namespace, bundles := range byNamespace {
		written := 0
		listErr := f.write(ctx, bundles, namespace, func(entries []bundle.Entry) {
			written++
			f.recordWritten(namespace, entries)
		})
		switch {
		case errors.Is(listErr, chunk.ErrMismatch): // the farm no longer has a bundle
			next = min(next, bundles[written].Number)
			err = listErr
		case listErr != nil:
			return listErr
		}
	}
	f.nextBundle = next
	return err
}

// recordWritten adds written files to the sizes and to the memo.
func (f *LoopFiles) recordWritten(namespace string, entries []bundle.Entry) {
	if f.sizes[namespace] == nil {
		f.sizes[namespace] = map[string]int64{}
	}
	for _, e := range entries {
		if e.Kind == bundle.Folder {
			continue
		}
		f.sizes[namespace][e.Name] = e.Size
		if f.memo != nil {
			f.memo.Add(filepath.Join(f.subfolder(namespace), e.Name))
		}
	}
}
