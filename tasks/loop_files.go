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
// received. Received files can "give way": the farm removes them when its disks run low. That is no
// error if this folder has received them, which a memo in the user's cache proves.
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

	c       *Client
	id, dir string
	next    uint64                      // number of the first bundle that the folder may lack
	sizes   map[string]map[string]int64 // of the written files, by namespace and name
	last    uint64                      // round that saveLastRound has written completely

	loopHistory  []byte              // ID of the history whose bundles next counts
	memo         *deliver.RoundsMemo // for that history; nil if it has no ID
	gaveWayRound uint64              // the folder lacks files up to this round, because they have given way
	earlierRound uint64              // files up to this round have given way, but an earlier download has written them
	conflict     error               // the first ErrFileConflict
	isDenied     bool                // the token may not report the received files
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
	if f.earlierRound > 0 && !f.memo.IsIntact(f.next) {
		f.miss(f.earlierRound)
	}
	f.earlierRound = 0
	if f.gaveWayRound == 0 {
		return f.conflict
	}
	return fmt.Errorf("%w: %s", ErrNotFound, warning.FilesGaveWay(f.id, f.gaveWayRound))
}

func (f *LoopFiles) savePages(ctx context.Context) error {
	for asksAgain := true; ; { // one further try after a bundle has vanished
		x, err := f.readPage(ctx)
		if err != nil {
			return err
		}
		if x.Journal == nil { // the loop has no history
			f.MissingRound = int(x.Done)
			return f.saveLastRound(ctx, x)
		}
		if x.Journal.LacksFiles {
			f.MissingRound = int(x.FilesLostRound)
		}
		f.miss(f.gaveWayRound) // the line above can have lowered MissingRound
		if x.Journal.GaveWay {
			if err := f.examineGap(ctx, x.FilesGaveWayRound); err != nil {
				return err
			}
		}
		first := f.next
		err = f.savePage(ctx, x.Journal)
		if f.memo != nil && f.next > first && f.gaveWayRound == 0 { // before the farm may remove the files
			f.memo.Record(first, f.next)
		}
		f.reportReceived(ctx, x.Journal)
		// If the feature level has risen during the last round, the history has only the files of
		// the tasks that ended afterwards.
		mayLackLastRound := x.FilesLostRound > 0 && x.FilesLostRound+1 >= x.Done
		switch isGone := errors.Is(err, chunk.ErrMismatch); {
		case isGone && asksAgain: // the files may have given way meanwhile
			asksAgain = false
		case isGone && State(x.State) == Running: // the next call learns whether a later round has replaced the files
			return nil
		case err != nil:
			return fmt.Errorf("files of loop %s: %w", f.id, err)
		case x.Journal.MoreFiles: // read the next page
		case mayLackLastRound:
			return f.saveLastRound(ctx, x)
		default:
			return nil
		}
	}
}

// examineGap finds out whether the folder has once received the files that have given way up to a
// round.
func (f *LoopFiles) examineGap(ctx context.Context, round uint64) error {
	x, err := f.c.readLoopHistory(ctx, f.id, &api.JournalQuery{Files: true, FromBundle: f.memo.Next(), KnowsGaveWay: true})
	if err != nil {
		return err
	}
	// The first bundle that the memo lacks has given way too, or the history is another one.
	if page := x.GetJournal(); page.GetGaveWay() || !slices.Equal(page.GetId(), f.loopHistory) {
		f.miss(round)
	} else {
		f.earlierRound = round
	}
	return nil
}

// miss notes that the folder lacks the files that have given way up to a round.
func (f *LoopFiles) miss(round uint64) {
	f.gaveWayRound = max(f.gaveWayRound, round)
	f.MissingRound = max(f.MissingRound, int(round))
}

// readPage returns the loop with the next bundles. A new history numbers its bundles anew.
func (f *LoopFiles) readPage(ctx context.Context) (*api.Step, error) {
	x, err := f.c.readLoopHistory(ctx, f.id, &api.JournalQuery{Files: true, FromBundle: f.next, KnowsGaveWay: true})
	id := x.GetJournal().GetId()
	if len(id) == 0 || slices.Equal(id, f.loopHistory) {
		return x, err
	}
	hadOther := len(f.loopHistory) > 0
	f.loopHistory, f.earlierRound = id, 0
	f.memo = deliver.NewRoundsMemo(f.dir, fmt.Sprintf("%s %x %t", f.c.conn.Cluster(), id, f.Flat))
	if hadOther && f.next > 0 {
		f.next = 0
		return f.readPage(ctx)
	}
	return x, nil
}

// reportReceived tells the farm that the folder has all bundles below next. An error loses nothing:
// the farm keeps these files, and the next page repeats the report.
func (f *LoopFiles) reportReceived(ctx context.Context, page *api.LoopJournal) {
	if len(page.Id) == 0 || f.next <= page.ReceivedBundles || f.isDenied {
		return
	}
	q := &api.ChangeStep{Id: f.id, Change: api.ChangeStep_RECEIVE, Journal: page.Id, NextBundle: f.next}
	_, err := f.c.conn.Do(ctx, &api.Call{Op: &api.Call_ChangeStep{ChangeStep: q}}, false)
	f.isDenied = errors.Is(err, ErrDenied)
}

// isBetweenRounds reports whether the newest parts of a loop belong to its last completed round.
func isBetweenRounds(x *api.Step) bool {
	hasEnded := State(x.State) == Succeeded || State(x.State) == Cancelled
	// Cells counts the unfinished tasks of the round.
	hasLaterParts := x.Cells > 0 || x.RunningRound > x.Done
	return hasEnded && !x.Undone && x.Done > 0 && !hasLaterParts
}

// saveLastRound writes the files that the parts of a loop's last round hold themselves. If the farm
// still has all these parts, that round does not count as missing.
func (f *LoopFiles) saveLastRound(ctx context.Context, x *api.Step) (err error) {
	if isBetweenRounds(x) && f.last != x.Done {
		if err = f.saveParts(ctx); err != nil {
			return fmt.Errorf("files of loop %s: %w", f.id, err)
		}
	}
	if f.last > 0 && f.last == x.Done {
		f.MissingRound = min(f.MissingRound, int(x.Done)-1)
	}
	if isBetweenRounds(x) && f.MissingRound >= int(x.Done) && f.gaveWayRound == 0 {
		return fmt.Errorf("%w: farm no longer keeps the files of loop %s", ErrNotFound, f.id)
	}
	return nil
}

func (f *LoopFiles) saveParts(ctx context.Context) error {
	x, err := f.c.findLoop(ctx, f.id, true)
	if err != nil || !isBetweenRounds(x) { // it can have continued meanwhile
		return err
	}
	found := 0
	for i, id := range x.Tasks {
		part, err := f.c.findTask(ctx, id)
		if err != nil {
			return err
		}
		// RanAt marks an expired task: a loop is kept for longer than its tasks.
		if State(part.GetState()) != Succeeded || part.RanAt != 0 {
			continue
		}
		found++
		if part.Files == nil {
			continue
		}
		namespace := x.Namespaces[i]
		list := []*api.LoopFiles{{Round: x.Done, Namespace: namespace, Files: part.Files}}
		count := func(entries []bundle.Entry) { f.count(namespace, entries) }
		if err := f.write(ctx, list, namespace, count); err != nil {
			return err
		}
	}
	if found == len(x.Namespaces) {
		f.last = x.Done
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

// savePage writes the bundles of one answer, and advances next up to the first one that has failed.
func (f *LoopFiles) savePage(ctx context.Context, page *api.LoopJournal) (err error) {
	byNamespace := map[string][]*api.LoopFiles{}
	for _, x := range page.Files {
		byNamespace[x.Namespace] = append(byNamespace[x.Namespace], x)
	}
	next := page.NextBundle
	for namespace, list := range byNamespace {
		written := 0
		listErr := f.write(ctx, list, namespace, func(entries []bundle.Entry) {
			written++
			f.count(namespace, entries)
		})
		switch {
		case errors.Is(listErr, chunk.ErrMismatch): // the farm no longer has a bundle
			next, err = min(next, list[written].Number), listErr
		case listErr != nil:
			return listErr
		}
	}
	f.next = next
	return err
}

func (f *LoopFiles) count(namespace string, entries []bundle.Entry) {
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
