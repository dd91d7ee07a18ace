package record

import (
	"slices"

	"farm/internal/base/wire"
)

// Tasks, jobs and schedules run with the rights of the token that has requested them, and can
// outlast it. A hand-over lets another token inherit that work.

// HandOverToken revokes the token From if it still exists, and gives its tasks and all other
// lasting work to the token To. It needs the level InheritedWork.
type HandOverToken struct{ From, To string }

// AppendTo implements Command.
func (c *HandOverToken) AppendTo(b []byte) []byte {
	b = append(b, cmdHandOverToken)
	b = wire.AppendString(b, c.From)
	return wire.AppendString(b, c.To)
}

// Inherits reports whether the token has taken over the work of the token with the given ID.
func (t *Token) Inherits(tokenID string) bool { return slices.Contains(t.Predecessors, tokenID) }

// Replaces reports whether t is newer than old, has the same rights, and lasts at least as long. A
// schedule of old then loses nothing by passing to t, and never passes back.
func (t *Token) Replaces(old *Token) bool {
	expiresLater := old.Expires != 0 && t.Expires >= old.Expires
	lasts := t.Expires == 0 || expiresLater
	return t.Created > old.Created && lasts && t.sameRights(&old.Grant)
}

func (g *Grant) sameRights(other *Grant) bool {
	sameSet := func(a, b []string) bool {
		return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
	}
	return g.Role == other.Role && sameSet(g.Allow, other.Allow) &&
		sameSet(g.Namespaces, other.Namespaces) && sameSet(g.Queues, other.Queues) && sameSet(g.Handlers, other.Handlers)
}
