package tasks

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/tasks/internal/fake"
)

// spaceNode has one finished loop whose page has no bundles. It records the queries and receipts.
type spaceNode struct {
	mu       sync.Mutex
	page     *api.LoopJournal
	refusal  *api.Error // of receipts
	gaveWay  uint64     // unless it is 0, the bundles below this number are gone
	from     []uint64
	receipts []uint64
}

func (f *spaceNode) answer(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
	f.mu.Lock()
	defer f.mu.Unlock()
	x := &api.Step{Id: "film", State: "succeeded", Rounds: 9, Done: 9, KeepsFiles: true, FilesGaveWayRound: 4, Journal: f.page}
	switch op := c.Op.(type) {
	case *api.Call_GetStep:
		from := op.GetStep.Journal.FromBundle
		f.from = append(f.from, from)
		if f.gaveWay > 0 {
			x.Journal = &api.LoopJournal{Id: f.page.Id, NextBundle: f.page.NextBundle, GaveWay: from < f.gaveWay}
		}
	case *api.Call_ChangeStep:
		f.receipts = append(f.receipts, op.ChangeStep.NextBundle)
		return &api.Reply{Error: f.refusal}
	default:
		return fake.Default(n, st, c)
	}
	return &api.Reply{Result: &api.Reply_Step{Step: x}}
}

func TestSaveReportsItsFilesAndMissesThoseThatGaveWay(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	a, b := []byte("a"), []byte("b")
	for name, row := range map[string]struct {
		pages          []*api.LoopJournal // one for each call
		refusal        *api.Error
		from, receipts []uint64
		fails          bool
	}{
		"new files": {pages: []*api.LoopJournal{{Id: a, NextBundle: 3}, {Id: a, NextBundle: 3, ReceivedBundles: 3}, {Id: a, NextBundle: 5, ReceivedBundles: 3}},
			from: []uint64{0, 3, 3}, receipts: []uint64{3, 5}},
		"a lower level": {pages: []*api.LoopJournal{{NextBundle: 3}}, from: []uint64{0}},
		"a token that only reads": {pages: []*api.LoopJournal{{Id: a, NextBundle: 3}, {Id: a, NextBundle: 5}},
			refusal: &api.Error{Code: api.Code_DENIED}, from: []uint64{0, 3}, receipts: []uint64{3}},
		"another journal": {pages: []*api.LoopJournal{{Id: a, NextBundle: 3}, {Id: b, NextBundle: 5}},
			from: []uint64{0, 3, 0}, receipts: []uint64{3, 5}},
		"files that have given way": {pages: []*api.LoopJournal{{Id: a, NextBundle: 9, GaveWay: true}, {Id: a, NextBundle: 9, ReceivedBundles: 9}},
			from: []uint64{0, 0, 9}, receipts: []uint64{9}, fails: true},
	} {
		faketime.Test(t, func(t *testing.T) {
			node := &spaceNode{refusal: row.refusal}
			files := dialFake(t, Options{}, fake.Start(t, node.answer)).LoopFiles("film", t.TempDir())
			for _, page := range row.pages {
				node.mu.Lock()
				node.page = page
				node.mu.Unlock()
				err := files.Save(t.Context())
				namesGap := errors.Is(err, ErrNotFound) && strings.Contains(err.Error(), "up to round 4") && files.MissingRound == 4
				if (err != nil) != row.fails || namesGap != row.fails {
					t.Errorf("%s: got %v, and the missing round %d", name, err, files.MissingRound)
				}
			}
			if !slices.Equal(node.from, row.from) || !slices.Equal(node.receipts, row.receipts) {
				t.Errorf("%s: the queries begin at %v, and the receipts are %v", name, node.from, node.receipts)
			}
		})
	}
}

func TestFolderThatHasReceivedTheFilesMissesNone(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	faketime.Test(t, func(t *testing.T) {
		node := &spaceNode{}
		c := dialFake(t, Options{}, fake.Start(t, node.answer))
		frames, other := t.TempDir(), t.TempDir()
		for i, run := range []struct {
			dir           string
			gaveWay, next uint64
			fails         bool
		}{
			{frames, 0, 5, false},
			{frames, 5, 5, false},
			{other, 5, 5, true},
			{other, 5, 5, true},
			{frames, 5, 7, false}, // the loop was extended
			{frames, 7, 7, false},
			{frames, 8, 9, true}, // another folder has received a further bundle
			{frames, 8, 9, true},
		} {
			node.mu.Lock()
			node.page, node.gaveWay = &api.LoopJournal{Id: []byte("a"), NextBundle: run.next}, run.gaveWay
			node.mu.Unlock()
			files := c.LoopFiles("film", run.dir)
			err := files.Save(t.Context())
			if errors.Is(err, ErrNotFound) != run.fails || (err != nil || files.MissingRound > 0) != run.fails {
				t.Errorf("run %d: got %v, and the missing round %d", i, err, files.MissingRound)
			}
		}
	})
}
