package apiconv

import (
	"errors"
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
// after a client has received them.

// addLoopHistory adds the output, values and files of a loop's rounds. The query can be nil.
func addLoopHistory(v *api.Step, s *scheduler.State, token *record.Token, q *api.JournalQuery) {
	if v.Rounds == 0 { // a step that is no loop
		return
	}
	j := s.LoopHistory(v.Id, token, record.LoopHistoryQuery{
		Output: q.GetOutput(), FromEntry: q.GetFromEntry(), LastEntries: q.GetLastEntries(),
		Series: q.GetSeries(), Files: q.GetFiles(), FromBundle: q.GetFromBundle(),
	})
	// Such an entry describes a change of the loop's namespaces by other work.
	isChange := func(e record.LoopHistoryEntry) bool { return e.Kind == record.EntryChanged }
	for _, e := range j.Warnings {
		if isChange(e) {
			v.Steering = append(v.Steering, e.Text)
		}
	}
	j.Warnings = slices.DeleteFunc(j.Warnings, isChange)
	if !q.GetKnowsChanges() { // the client would print them as standard output
		j.Output = slices.DeleteFunc(j.Output, isChange)
	}
	v.Value, v.ValueRound, v.Warnings = text.Valid(j.Value), j.ValueRound, loopEntries(j.Warnings)
	addSpace(v, j)
	if q == nil {
		return
	}
	v.Journal = &api.LoopJournal{
		Output: loopEntries(j.Output), FirstEntry: j.FirstEntry, NextEntry: j.NextEntry, MoreOutput: j.MoreOutput,
		NextBundle: j.NextBundle, MoreFiles: j.MoreBundles, LacksFiles: j.LacksFiles && v.KeepsFiles,
		Id: []byte(j.Space.ID), ReceivedBundles: j.Space.Received, GaveWay: j.Space.GaveWay,
	}
	// If the first rounds have no history (BeginsLate), a FirstEntry of at least 1 tells the client
	// that output was dropped, and the client shows a note. A client that follows a loop asks from
	// entry 0 until it gets an entry, and must show that note only once.
	asksAgain := len(j.Output) == 0 && v.State == record.Running.String()
	if q.Output && q.FromEntry == 0 && j.BeginsLate && !asksAgain {
		v.Journal.FirstEntry = max(j.FirstEntry, 1)
	}
	for _, b := range j.Bundles {
		files := &api.LoopFiles{Number: b.Number, Round: b.Round, Namespace: b.Namespace, Files: transfer.EncodeManifest(&b.Files)}
		v.Journal.Files = append(v.Journal.Files, files)
	}
	if q.Series {
		addSeries(v.Journal, j)
	}
}

// addSpace adds the sizes of a loop's files and output. A loop can have files although its present
// code keeps none.
func addSpace(v *api.Step, j *record.LoopHistory) {
	v.FileBytes, v.FilesGaveWayRound, v.OutputBytes = j.FileBytes, j.Space.GaveWayRound, j.Space.OutputBytes
	if v.KeepsFiles {
		v.FilesLostRound = j.LostRound
	}
}

// loopsBySpace returns the loops of State.LoopsBySpace with the figures of their space.
func loopsBySpace(s *scheduler.State, token *record.Token, onlyFinished bool, limit int) (list []*api.Step) {
	size := 0
	for _, id := range s.LoopsBySpace(token, onlyFinished, limit) {
		x := s.StepInfo(id, nil)
		v := step(x)
		addSpace(v, s.LoopHistory(id, nil, record.LoopHistoryQuery{}))
		if size < maxLoopListBytes {
			v.Namespaces = x.Group
		}
		size += proto.Size(v)
		list = append(list, v)
	}
	return list
}

// LargestLoops returns some loops that a token sees, and that keep the most files. The token can be
// nil.
func LargestLoops(s *scheduler.State, token *record.Token, limit int) []*api.Step {
	return loopsBySpace(s, token, false, limit)
}

func listFinishedLoops(by string) View {
	return func(s *scheduler.State) *api.Reply {
		list := &api.LoopList{Finished: loopsBySpace(s, s.Token(by), true, maxFinishedLoops)}
		return &api.Reply{Result: &api.Reply_Loops{Loops: list}}
	}
}

// receiveFiles returns the command for ChangeStep_RECEIVE.
func receiveFiles(q *api.ChangeStep) record.Command {
	return &record.ReceiveFiles{Loop: q.GetId(), LoopHistory: string(q.GetJournal()), NextBundle: q.GetNextBundle()}
}

func addSeries(v *api.LoopJournal, j *record.LoopHistory) {
	for i, round := range j.SeriesRounds {
		if value, err := strconv.ParseFloat(j.SeriesValues[i], 64); err == nil {
			v.SeriesRounds, v.SeriesValues = append(v.SeriesRounds, round), append(v.SeriesValues, value)
		}
	}
}

func loopEntries(list []record.LoopHistoryEntry) (entries []*api.LoopEntry) {
	for _, e := range list {
		entries = append(entries, &api.LoopEntry{Round: e.Round, Kind: e.Kind, Namespace: e.Scope.Namespace, Text: []byte(e.Text)})
	}
	return entries
}

// retryLoop returns the command for ChangeStep_RESUME.
func retryLoop(s *scheduler.State, id, by string) (record.Command, error) {
	c, r := s.RetryOfLoop(id, by)
	switch r.Code {
	case record.OK:
		return c, nil
	case record.Denied:
		return nil, &transfer.RefusedError{Err: &api.Error{Code: api.Code_DENIED, Message: r.Detail}}
	}
	return nil, errors.New(r.Detail)
}
