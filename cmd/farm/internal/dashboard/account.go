package dashboard

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"

	"farm/tasks"
)

// account holds everything that the browsers of one token share. Tokens share nothing.
type account struct {
	ctx            context.Context // ends with the last login
	close          context.CancelFunc
	client         *tasks.Client
	isTokenRefused func() bool // asks the farm whether the token has expired or was revoked
	rights         permissions
	answers        answerCache
	tails          tailSet        // the live output of running tasks
	notices        recent[notice] // the outcomes of actions
	typos          recent[typo]   // cells that did not compile, and whose tasks are removed
	bulkChanges    recent[*bulkChange]
	counts         recent[tasks.MatchCount] // counts that the user can continue
	bulkSlots      chan struct{}            // has one element for each running bulkChange
}

// permissions selects the controls that pages offer. The farm itself checks each request.
type permissions struct {
	Name      string // ID of the token; empty in an open farm
	Role      tasks.Role
	Run       bool // change tasks, jobs, namespaces and schedules
	Configure bool // change queues
	Manage    bool // drain workers
}

// allowStale is the argument of Client.PeekStatus with which the connected node answers, even
// without a leader.
const allowStale = true

// newAccount asks the farm for the rights of a client. ctx limits only that request, and the
// account ends with lifetime.
func newAccount(ctx, lifetime context.Context, c *tasks.Client) (*account, error) {
	status, err := c.PeekStatus(ctx, allowStale)
	if err != nil {
		return nil, err
	}
	if t := status.Security.Token; t != nil && t.Role == tasks.RoleCall {
		return nil, fmt.Errorf("%w: token %s has the role call, which cannot read the pages", tasks.ErrDenied, t.ID)
	}
	a := &account{client: c, rights: permissionsOf(status.Security.Token), bulkSlots: make(chan struct{}, MaxBulkChanges)}
	a.ctx, a.close = context.WithCancel(lifetime)
	a.isTokenRefused = func() bool {
		ctx, cancel := context.WithTimeout(a.ctx, loadTimeout)
		defer cancel()
		_, err := c.PeekStatus(ctx, allowStale)
		return errors.Is(err, tasks.ErrDenied)
	}
	return a, nil
}

// permissionsOf returns the permissions of a token, which is nil in an open farm.
func permissionsOf(t *tasks.TokenInfo) permissions {
	if t == nil {
		return permissions{Run: true, Configure: true, Manage: true}
	}
	admin := t.Role == tasks.RoleAdmin
	everywhere := slices.Contains(t.Namespaces, "*") && slices.Contains(t.Queues, "*") && slices.Contains(t.Handlers, "*")
	return permissions{Name: t.ID, Role: t.Role, Run: admin || t.Role == tasks.RoleRun, Configure: admin, Manage: admin && everywhere}
}

const maxRecent = 64

// recent keeps the newest maxRecent values under random IDs. The zero value is empty.
type recent[T any] struct {
	mu     sync.Mutex
	ids    [maxRecent]string
	values [maxRecent]T
	next   int // the index that add overwrites; the arrays are ring buffers
}

func (r *recent[T]) add(value T) (id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	id = rand.Text()
	r.ids[r.next], r.values[r.next] = id, value
	r.next = (r.next + 1) % maxRecent
	return id
}

// newestFirst returns all values.
func (r *recent[T]) newestFirst() (values []T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for age := range maxRecent {
		if i := (r.next + maxRecent - 1 - age) % maxRecent; r.ids[i] != "" {
			values = append(values, r.values[i])
		}
	}
	return values
}

// get returns the value with an ID, or the zero value.
func (r *recent[T]) get(id string) (value T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := slices.Index(r.ids[:], id); i >= 0 {
		value = r.values[i]
	}
	return value
}
