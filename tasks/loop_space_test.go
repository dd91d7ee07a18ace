package tasks

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	"farm/api"
	"farm/internal/dev/faketime"
	"farm/tasks/internal/fake"
)

// spaceNode has one finished loop whose page has no bundles. It records the queries and receipts.
type spaceNode struct {
	mu       sync.Mutex
	page     *api.LoopJournal
	refusal  *api.Error // of receipts
	from     []uint64
	receipts []uint64
}

func (f *spaceNode) answer(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
	f.mu.Lock()
	defer f.mu.Unlock()
	x := &api.Step{Id: "film", State: "succeeded", Rounds: 9, Done: 9, KeepsFiles: true, FilesGaveWayRound: 4, Journal: f.page}
	switch op := c.Op.(type) {
	case *api.Call_GetStep:
		f.from = append(f.from, op.GetStep.Journal.FromBundle)
	case *api.Call_ChangeStep:
		f.receipts = append(f.receipts, op.ChangeStep.NextBundle)
		return &api.Reply{Error: f.refusal}
	default:
		return fake.Default(n, st, c)
	}
	return &api.Reply{Result: &api.Reply_Step{Step: x}}
}

func TestSaveReportsItsFilesAndMissesThoseThatGaveWay(t *testing.T) {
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
			from: []uint64{0, 9}, receipts: []uint64{9}, fails: true},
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
