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

// holdEnded is the text for a scan whose log index this node does not have.
const holdEnded = "the node no longer keeps the moment of the read"

// serveScan answers a ReadVariables that has the number of a scan.
func (n *Service) serveScan(c *route.Call, q *api.ReadVariables) {
	out := &api.VariableList{Index: q.At, Pinned: true, Held: true}
	reply := &api.Reply{Seq: c.Seq, Result: &api.Reply_Variables{Variables: out}}
	if q.Release {
		n.store.FSM.Release(q.Scan, q.At)
		n.answer(c, reply)
		return
	}
	n.inTurn(c, func() {
		if q.Pin {
			out.Index = n.store.FSM.Hold(q.Scan)
		}
		if !n.readPage(out, q, c.By) {
			c.Fail(api.Code_CONFLICT, holdEnded)
			return
		}
		n.answer(c, reply)
	})
}

// readPage adds as many variables as fit to the answer for a scan. It reports whether the scan
// still holds its index.
func (n *Service) readPage(out *api.VariableList, q *api.ReadVariables, caller string) bool {
	for size := 0; ; {
		keys := q.Keys[len(out.Values):] // the keys that have no value yet
		keys = keys[:min(len(keys), keysPerView)]
		isHeld := false
		n.store.FSM.View(func(now *scheduler.State) {
			isHeld = n.store.FSM.Moment(out.Index) != nil
			if !isHeld {
				return
			}
			s := n.shownAt(now, out.Index, slices.Compact(namesOf(&api.ReadVariables{Keys: keys})))
			for i := 0; i < len(keys) && size <= maxReadBytes; i++ {
				contentVersion, r := &api.Stamp{}, &api.VariableOrError{Error: values.CheckNamespace(now, keys[i].Namespace, caller)}
				if r.Error == nil {
					contentVersion = apiconv.ContentVersion(s, keys[i].Namespace)
					r.Variable, r.Error = n.encodedVariable(now, s, keys[i])
				}
				size += readCost(r)
				if v := r.Variable; v != nil && q.TypesOnly {
					r.Variable = &api.Variable{Type: v.Type, Version: v.Version}
				}
				out.Stamps, out.Values = append(out.Stamps, contentVersion), append(out.Values, r)
			}
		})
		isFull := size > maxReadBytes || len(out.Values) == len(q.Keys)
		if isFull || !isHeld {
			return isHeld
		}
	}
}

// shownAt returns some namespaces as their readers see them at a pinned index, or nil if the pin
// has ended. The index 0 stands for the present.
func (n *Service) shownAt(now *scheduler.State, index uint64, names []string) *scheduler.State {
	return n.contentAt(now, index, names).AfterRounds(names, now.Membership)
}
