package service

import (
	"strings"

	"farm/api"
	"farm/internal/work/group"
	"farm/namespace"
	"farm/replica/internal/route"
	"farm/scheduler"
)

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
	answer := func() { n.answer(c, &api.Reply{Seq: c.Seq, Result: &api.Reply_Namespaces{Namespaces: l.list}}) }
	n.store.FSM.View(l.readPage)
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
			n.store.FSM.View(l.readPage)
		}
		answer()
	})
}

// namespacesPerView is the number of namespaces that a list examines before it unlocks the state. It exceeds the longest
// list, so a list that skips no names belongs to one moment.
const namespacesPerView = MaxNamespacesList + 1

// listing collects the namespaces for one answer.
type listing struct {
	wanted  *group.Filter
	limited *scheduler.Token // nil if the caller sees all namespaces
	limit   int

	next string // first name that is not examined yet
	list *api.NamespaceList
	done bool
}

func newListing(q *api.ListNamespaces, limit int, limited *scheduler.Token) (*listing, error) {
	wanted, err := group.NewFilter(q.Pattern)
	if err != nil {
		return nil, err
	}
	return &listing{wanted: wanted, limited: limited, limit: limit, next: max(q.From, wanted.Prefix()), list: &api.NamespaceList{}}, nil
}

// readPage examines up to namespacesPerView further namespaces.
func (l *listing) readPage(s *scheduler.State) {
	for left := namespacesPerView; left > 0; {
		size := min(left, max(l.limit+1, 100)) // usually the first names fill the list
		page := s.Namespaces(l.next, size)
		for _, found := range page {
			if !l.add(s, found) {
				l.done = true
				return
			}
		}
		if len(page) < size {
			l.done = true
			return
		}
		l.next = page[size-1].Name + "\x00"
		left -= size
	}
}

// add adds a namespace to the list if it belongs there. It reports whether later ones can belong there.
func (l *listing) add(s *scheduler.State, n *scheduler.NamespaceRecord) bool {
	switch {
	case !strings.HasPrefix(n.Name, l.wanted.Prefix()):
		return false
	case !l.wanted.Accepts(n.Name), l.limited != nil && l.limited.CoversNamespace(n.Name).Code != scheduler.OK:
	case len(l.list.Namespaces) == l.limit:
		l.list.More = true
		return false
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
