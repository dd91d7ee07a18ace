package apiconv

import (
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/base/text"
	"farm/internal/chunk/transfer"
	"farm/scheduler"
	"farm/scheduler/record"
)

// The loop history keeps what the rounds of a loop have printed, their values, and their files.
// Protobuf calls it the journal. Files "give way" when the farm removes them for lack of space,
// after a client has received them. The history also notes each change that other work makes to
// the namespaces of the loop, which is called steering.

// addLoopHistory adds the newest value, the warnings and the sizes of a loop's history to the
// description of the loop. A query, which can be nil, asks for output, values and files too.
func addLoopHistory(desc *api.Step, s *scheduler.State, token *record.Token, query *api.JournalQuery) {
	if desc.Rounds == 0 { // a step that is no loop
		return
	}
	history := s.LoopHistory(desc.Id, token, record.LoopHistoryQuery{
		Output: query.GetOutput(), FromEntry: query.GetFromEntry(), LastEntries: query.GetLastEntries(),
		Series: query.GetSeries(), Files: query.GetFiles(), FromBundle: query.GetFromBundle(),
	})
	// The history has the steering among its warnings, but the description has a field for it.
	isSteering := func(entry record.LoopHistoryEntry) bool { return entry.Kind == record.EntryChanged }
	for _, entry := range history.Warnings {
		if isSteering(entry) {
			desc.Steering = append(desc.Steering, entry.Text)
		}
	}
	history.Warnings = slices.DeleteFunc(history.Warnings, isSteering)
	desc.Value, desc.ValueRound = text.Valid(history.Value), history.ValueRound
	desc.Warnings = describeLoopEntries(history.Warnings)
	addLoopSpace(desc, history)
	if query != nil {
		desc.Journal = describeJournal(desc, history, query)
	}
}

// describeJournal returns the output, values and files for which a query has asked.
func describeJournal(loop *api.Step, history *record.LoopHistory, query *api.JournalQuery) *api.LoopJournal {
	journal := &api.LoopJournal{
		Id:     []byte(history.Space.ID),
		Output: describeLoopEntries(history.Output), MoreOutput: history.MoreOutput,
		FirstEntry: history.FirstEntry, NextEntry: history.NextEntry,
		NextBundle: history.NextBundle, MoreFiles: history.MoreBundles, LacksFiles: history.LacksFiles && loop.KeepsFiles,
		ReceivedBundles: history.Space.Received, GaveWay: history.Space.GaveWay,
	}
	// If the first rounds have no history (BeginsLate), a FirstEntry of at least 1 tells the client
	// that output was dropped, and the client shows a note. A client that follows a loop asks from
	// entry 0 until it gets an entry, and must show that note only once.
	asksFromStart := query.Output && query.FromEntry == 0
	willAskAgain := len(history.Output) == 0 && loop.State == record.Running.String()
	if history.BeginsLate && asksFromStart && !willAskAgain {
		journal.FirstEntry = max(history.FirstEntry, 1)
	}
	for _, bundle := range history.Bundles {
		files := &api.LoopFiles{Number: bundle.Number, Round: bundle.Round, Namespace: bundle.Namespace, Files: transfer.EncodeManifest(&bundle.Files)}
		journal.Files = append(journal.Files, files)
	}
	if query.Series {
		addSeries(journal, history)
	}
	return journal
}

// addSeries adds the numbers that the rounds of a loop have returned, for a chart.
func addSeries(journal *api.LoopJournal, history *record.LoopHistory) {
	for i, round := range history.SeriesRounds {
		if value, err := strconv.ParseFloat(history.SeriesValues[i], 64); err == nil {
			journal.SeriesRounds = append(journal.SeriesRounds, round)
			journal.SeriesValues = append(journal.SeriesValues, value)
		}
	}
}

func describeLoopEntries(list []record.LoopHistoryEntry) (entries []*api.LoopEntry) {
	for _, e := range list {
		entries = append(entries, &api.LoopEntry{Round: e.Round, Kind: e.Kind, Namespace: e.Scope.Namespace, Text: []byte(e.Text)})
	}
	return entries
}

// addLoopSpace adds the sizes of a loop's files and output. A loop can have files although its
// present code keeps none.
func addLoopSpace(desc *api.Step, history *record.LoopHistory) {
	desc.FileBytes, desc.OutputBytes = history.FileBytes, history.Space.OutputBytes
	desc.FilesGaveWayRound = history.Space.GaveWayRound
	if desc.KeepsFiles {
		desc.FilesLostRound = history.LostRound
	}
}

// loopsBySpace describes the loops that a token sees and whose histories take the most space: by
// the size of their files, and then of their output, the largest first. Once the list has
// maxLoopListBytes, further loops come without the names of their namespaces.
func loopsBySpace(s *scheduler.State, token *record.Token, onlyFinished bool, limit int) (list []*api.Step) {
	size := 0
	for _, id := range s.LoopsBySpace(token, onlyFinished, limit) {
		info := s.StepInfo(id, nil) // no token is needed, because LoopsBySpace has checked it
		desc := describeStep(info)
		addLoopSpace(desc, s.LoopHistory(id, nil, record.LoopHistoryQuery{}))
		if size < maxLoopListBytes {
			desc.Namespaces = info.Group
		}
		size += proto.Size(desc)
		list = append(list, desc)
	}
	return list
}

// LargestLoops describes the running or finished loops that keep the most files. It leaves out
// those that the token does not see. A nil token sees all.
func LargestLoops(s *scheduler.State, token *record.Token, limit int) []*api.Step {
	const onlyFinished = false
	return loopsBySpace(s, token, onlyFinished, limit)
}

func listFinishedLoops(by string) View {
	return func(s *scheduler.State) *api.Reply {
		const onlyFinished = true
		list := &api.LoopList{Finished: loopsBySpace(s, s.Token(by), onlyFinished, maxFinishedLoops)}
		return &api.Reply{Result: &api.Reply_Loops{Loops: list}}
	}
}

// receiveFiles returns the command that records that a client has received a loop's files up to a
// bundle, so that they may give way.
func receiveFiles(req *api.ChangeStep) record.Command {
	return &record.ReceiveFiles{Loop: req.GetId(), LoopHistory: string(req.GetJournal()), NextBundle: req.GetNextBundle()}
}
