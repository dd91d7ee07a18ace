package service

import (
	"slices"

	"farm/internal/api"
	"farm/replica/apiconv"
	"farm/replica/internal/route"
	"farm/replica/internal/values"
	"farm/scheduler"
)

// A scan reads a variable from many namespaces as they were at one moment. It makes this node keep
// the content of one log index, lists the namespaces at that index, and reads them page by page. No
// lock is needed to keep that index, so a page unlocks the state after every few variables.

// keysPerView is the number of variables that a scan reads before it unlocks the state.
const keysPerView = 64

// holdEndedText is the text for a scan whose log index this node does not have.
const holdEndedText = "the node no longer keeps the moment of the read"

// serveScan answers a ReadVariables that has the number of a scan. The first request has Pin, and
// makes the node hold the present index. The last request has Release.
func (s *Service) serveScan(call *route.Call, req *api.ReadVariables) {
	// Pinned and Held tell the client that the node keeps out.Index for this scan.
	out := &api.VariableList{Index: req.At, Pinned: true, Held: true}
	reply := &api.Reply{Seq: call.Seq, Result: &api.Reply_Variables{Variables: out}}
	if req.Release {
		s.store.FSM.Release(req.Scan, req.At)
		s.answer(call, reply)
		return
	}
	s.startLongRead(call, func() {
		if req.Pin {
			out.Index = s.store.FSM.Hold(req.Scan)
		}
		if !s.readScanPage(out, req, call.By) {
			call.Fail(api.Code_CONFLICT, holdEndedText)
			return
		}
		s.answer(call, reply)
	})
}

// readScanPage adds as many variables as fit to the answer for a scan. It reports whether the scan
// still holds its index.
func (s *Service) readScanPage(out *api.VariableList, req *api.ReadVariables, by string) bool {
	size := 0
	for {
		keys := req.Keys[len(out.Values):] // the keys that have no value yet
		keys = keys[:min(len(keys), keysPerView)]
		isHeld := false
		s.store.FSM.View(func(present *scheduler.State) {
			// Moment returns nil unless a scan holds the index.
			isHeld = s.store.FSM.Moment(out.Index) != nil
			if !isHeld {
				return
			}
			names := slices.Compact(namesOf(&api.ReadVariables{Keys: keys}))
			content := s.visibleAt(present, out.Index, names)
			for _, key := range keys {
				if size > maxReadBytes {
					break
				}
				contentVersion := &api.Stamp{}
				value := &api.VariableOrError{Error: values.CheckNamespace(present, key.Namespace, by)}
				if value.Error == nil {
					contentVersion = apiconv.ContentVersion(content, key.Namespace)
					value.Variable, value.Error = s.encodedVariable(present, content, key)
				}
				size += readCost(value)
				if v := value.Variable; v != nil && req.TypesOnly {
					value.Variable = &api.Variable{Type: v.Type, Version: v.Version}
				}
				out.Stamps = append(out.Stamps, contentVersion)
				out.Values = append(out.Values, value)
			}
		})
		isComplete := size > maxReadBytes || len(out.Values) == len(req.Keys)
		if isComplete || !isHeld {
			return isHeld
		}
	}
}
