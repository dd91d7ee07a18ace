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

// A list shows either the present, or the moment at which a scan (a long read of many namespaces)
// has begun. A list of such a moment has two parts: the namespaces that still exist, and then those
// that were removed since. RemovedFrom and RemovedNext are the cursor of the second part: a
// position plus one, so that 0 means none.

func (n *Service) listNamespaces(c *route.Call, q *api.ListNamespaces) {
	limit := int(q.Limit)
	if limit == 0 {
		limit = 1000
	}
	if limit > MaxNamespacesList {
		c.Fail(api.Code_LIMIT, "the request asks for %d namespaces, but a list can have at most %d", q.Limit, MaxNamespacesList)
		return
	}
	l, err := newListing(q, limit, c.Limited)
	if err != nil {
		c.Fail(api.Code_INVALID, "%v", err)
		return
	}
	isLost := false
	readPage := func(s *scheduler.State) {
		if q.At != 0 { // the log index that a scan holds
			l.moment = n.store.FSM.Moment(q.At)
			isLost = l.moment == nil
			l.existed = func(name string) bool { return n.shownAt(s, q.At, []string{name}).ContentVersion(name).Version > 0 }
		}
		switch {
		case isLost:
			l.done = true
		case l.moment != nil && q.RemovedFrom != 0:
			l.readRemoved(q.RemovedFrom - 1)
		default:
			l.readPage(s)
		}
	}
	answer := func() {
		if isLost {
			c.Fail(api.Code_CONFLICT, holdEnded)
			return
		}
		n.answer(c, &api.Reply{Seq: c.Seq, Result: &api.Reply_Namespaces{Namespaces: l.list}})
	}
	n.store.FSM.View(readPage)
	if l.done {
		answer()
		return
	}
	n.inTurn(c, func() {
		for !l.done {
			if n.life.Ctx.Err() != nil { // View would read nothing
				c.Fail(api.Code_UNAVAILABLE, "the node is stopping")
				return
			}
			n.store.FSM.View(readPage)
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
	wanted  *group.Filter
	limited *record.Token // nil if the caller sees all namespaces
	limit   int

	namesOnly bool
	moment    *record.ScanMoment     // nil for a list of the present
	existed   func(name string) bool // at that moment

	next string // first name that is not examined yet
	list *api.NamespaceList
	done bool
}

func newListing(q *api.ListNamespaces, limit int, limited *record.Token) (*listing, error) {
	wanted, err := group.NewFilter(q.Pattern)
	if err != nil {
		return nil, err
	}
	return &listing{wanted: wanted, limited: limited, limit: limit, namesOnly: q.NamesOnly || q.At != 0,
		next: max(q.From, wanted.Prefix()), list: &api.NamespaceList{At: q.At}}, nil
}

// readPage examines up to namespacesPerView further namespaces.
func (l *listing) readPage(s *scheduler.State) {
	left := namespacesPerView
	if l.moment != nil {
		left = namespacesPerHeldView
	}
	for left > 0 {
		size := min(left, max(l.limit+1, 100)) // usually the first names fill the list
		page := s.Namespaces(l.next, size)
		for _, found := range page {
			if !l.add(s, found) {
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

func (l *listing) finish() {
	l.done = true
	if l.moment != nil && !l.list.More && len(l.moment.Removed) > 0 {
		l.list.RemovedNext = 1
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

func (l *listing) accepts(name string) bool {
	return l.wanted.Accepts(name) && (l.limited == nil || l.limited.CoversNamespace(name).Code == record.OK)
}

// add adds a namespace to the list if it belongs there. It reports whether the list may continue
// with later names.
func (l *listing) add(s *scheduler.State, n *record.Namespace) bool {
	switch {
	case !strings.HasPrefix(n.Name, l.wanted.Prefix()):
		return false
	case !l.accepts(n.Name): // skip it, but continue
	// Skip a namespace that did not exist at the moment. Follows is a shortcut: the namespace has
	// not changed since before the moment.
	case l.moment != nil && !l.moment.Follows(n) && !l.existed(n.Name):
	case len(l.list.Namespaces) == l.limit:
		l.list.More = true
		return false
	case l.namesOnly:
		l.list.Namespaces = append(l.list.Namespaces, &api.Namespace{Name: n.Name})
	default:
		v := namespaceView(s, n)
		v.Engine = listedEngine(s, n.Name)
		l.list.Namespaces = append(l.list.Namespaces, v)
	}
	return true
}

// listedEngine returns the engine of a namespace, or "" if this node does not know that engine.
func listedEngine(s *scheduler.State, name string) string {
	items := namespace.Items{}
	if it, _, named := s.Stored(name, namespace.EngineItem); named {
		items[it.Key] = it.Value
	} else if key := s.FirstKey(name); key != "" { // any code decides, and code sorts before variables
		items[key] = nil
	}
	engine, _ := namespace.EngineOf(items) // one damaged namespace must not hide the list
	return engine
}
