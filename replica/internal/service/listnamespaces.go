package service

import (
	"strings"

	"farm/internal/api"
	"farm/internal/namespace"
	"farm/internal/work/group"
	"farm/replica/internal/route"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A list of namespaces shows either the present, or the moment at which a scan has begun (see
// scan.go). ListNamespaces.At is then the log index that the scan holds. A list of such a moment
// has two parts: the namespaces that still exist, and then those that were removed since.
// RemovedFrom and RemovedNext are the cursor of the second part: a position plus one, so that 0
// means none.

// listNamespaces answers with one page of the list. If a pattern skips so many names that one look
// at the state is not enough, it continues on another goroutine.
func (s *Service) listNamespaces(call *route.Call, req *api.ListNamespaces) {
	limit := int(req.Limit)
	if limit == 0 {
		limit = 1000
	}
	if limit > MaxNamespacesList {
		call.Fail(api.Code_LIMIT, "the request asks for %d namespaces, but a list can have at most %d", req.Limit, MaxNamespacesList)
		return
	}
	l, err := newListing(req, limit, call.Limited)
	if err != nil {
		call.Fail(api.Code_INVALID, "%v", err)
		return
	}
	holdHasEnded := false
	readPage := func(state *scheduler.State) {
		if req.At != 0 { // the log index that a scan holds
			l.moment = s.store.FSM.Moment(req.At)
			holdHasEnded = l.moment == nil
			l.existed = func(name string) bool {
				return s.visibleAt(state, req.At, []string{name}).ContentVersion(name).Version > 0
			}
		}
		switch {
		case holdHasEnded:
			l.done = true
		case l.moment != nil && req.RemovedFrom != 0:
			l.readRemoved(req.RemovedFrom - 1)
		default:
			l.readPage(state)
		}
	}
	answer := func() {
		if holdHasEnded {
			call.Fail(api.Code_CONFLICT, holdEndedText)
			return
		}
		s.answer(call, &api.Reply{Seq: call.Seq, Result: &api.Reply_Namespaces{Namespaces: l.list}})
	}
	s.store.FSM.View(readPage)
	if l.done {
		answer()
		return
	}
	s.startLongRead(call, func() {
		for !l.done {
			if s.life.Ctx.Err() != nil { // View would read nothing
				call.Fail(api.Code_UNAVAILABLE, "the node is stopping")
				return
			}
			s.store.FSM.View(readPage)
		}
		answer()
	})
}

// namespacesPerView is the number of namespaces that a list examines before it unlocks the state.
// It exceeds the longest list, so a list that skips no names belongs to one moment.
const namespacesPerView = MaxNamespacesList + 1

// namespacesPerHeldView replaces namespacesPerView for a list at a held log index, which belongs to
// one moment anyway.
const namespacesPerHeldView = 500

// listing collects the namespaces for one answer.
type listing struct {
	filter  *group.Filter
	limited *record.Token // nil if the caller sees all namespaces
	limit   int

	namesOnly bool
	moment    *record.ScanMoment     // nil for a list of the present
	existed   func(name string) bool // reports whether a namespace existed at that moment

	next string // first name that is not examined yet
	list *api.NamespaceList
	done bool
}

func newListing(req *api.ListNamespaces, limit int, limited *record.Token) (*listing, error) {
	wanted, err := group.NewFilter(req.Pattern)
	if err != nil {
		return nil, err
	}
	return &listing{filter: wanted, limited: limited, limit: limit, namesOnly: req.NamesOnly || req.At != 0,
		next: max(req.From, wanted.Prefix()), list: &api.NamespaceList{At: req.At}}, nil
}

// readPage examines up to namespacesPerView further namespaces.
func (l *listing) readPage(state *scheduler.State) {
	left := namespacesPerView
	if l.moment != nil {
		left = namespacesPerHeldView
	}
	for left > 0 {
		size := min(left, max(l.limit+1, 100)) // usually the first names fill the list
		page := state.Namespaces(l.next, size)
		for _, ns := range page {
			if !l.add(state, ns) {
				l.finish()
				return
			}
		}
		if len(page) < size {
			l.finish()
			return
		}
		l.next = page[size-1].Name + "\x00" // the first possible name after the last one
		left -= size
	}
}

// finish ends the answer. After the last existing namespace, it points to the removed ones.
func (l *listing) finish() {
	l.done = true
	if l.moment != nil && !l.list.More && len(l.moment.Removed) > 0 {
		l.list.RemovedNext = 1 // position 0
	}
}

// readRemoved lists namespaces that were removed since the moment, from a position in their list.
func (l *listing) readRemoved(from uint64) {
	rest := l.moment.Removed[min(from, uint64(len(l.moment.Removed))):]
	if len(rest) > namespacesPerHeldView {
		rest = rest[:namespacesPerHeldView]
		l.list.RemovedNext = from + namespacesPerHeldView + 1
	}
	for _, name := range rest {
		if l.accepts(name) && l.existed(name) {
			l.list.Namespaces = append(l.list.Namespaces, &api.Namespace{Name: name})
		}
	}
	l.done = true
}

// accepts reports whether a name matches the pattern of the request, and the caller may see it.
func (l *listing) accepts(name string) bool {
	return l.filter.Accepts(name) && (l.limited == nil || l.limited.CoversNamespace(name).Code == record.OK)
}

// add adds a namespace to the list if it belongs there. It reports whether the list may continue
// with later names.
func (l *listing) add(state *scheduler.State, ns *record.Namespace) bool {
	switch {
	case !strings.HasPrefix(ns.Name, l.filter.Prefix()): // names are sorted, so no later one matches
		return false
	case !l.accepts(ns.Name):
		return true
	// Skip a namespace that did not exist at the moment. Follows is a shortcut: the namespace has
	// not changed since before the moment.
	case l.moment != nil && !l.moment.Follows(ns) && !l.existed(ns.Name):
		return true
	case len(l.list.Namespaces) == l.limit:
		l.list.More = true
		return false
	case l.namesOnly:
		l.list.Namespaces = append(l.list.Namespaces, &api.Namespace{Name: ns.Name})
	default:
		view := namespaceView(state, ns)
		view.Engine = listedEngine(state, ns.Name)
		l.list.Namespaces = append(l.list.Namespaces, view)
	}
	return true
}

// listedEngine returns the engine of a namespace, or "" if this node does not know that engine.
func listedEngine(state *scheduler.State, name string) string {
	// EngineOf needs only the item that names the engine. Without that item it asks whether the
	// namespace has any code, and the first key shows that, because code sorts before variables.
	items := namespace.Items{}
	if item, _, named := state.Stored(name, namespace.EngineItem); named {
		items[item.Key] = item.Value
	} else if key := state.FirstKey(name); key != "" {
		items[key] = nil
	}
	engine, _ := namespace.EngineOf(items) // one damaged namespace must not hide the list
	return engine
}
