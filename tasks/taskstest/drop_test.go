package taskstest_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"farm/tasks"
	"farm/tasks/taskstest"
)

type none struct{}

type Cart struct {
	Items []string
	Until time.Time
}

type Purchase struct{ Cart, Item string }

var (
	cart   = tasks.DeclareVar[Cart]("cart")
	buy    = tasks.Declare[Purchase, none]("cart.add", tasks.Task{})
	expiry = tasks.Declare[string, none]("cart.expire", tasks.Task{})
)

const lifetime = 30 * 24 * time.Hour

func add(ctx context.Context, p Purchase) (none, error) {
	attempt := tasks.FromContext(ctx)
	home := attempt.Tx(ctx).Namespace(p.Cart)
	c, err := cart.Get(ctx, home)
	if errors.Is(err, tasks.ErrNotFound) { // a new cart gets its timer
		_, err = attempt.Submit(expiry.With(tasks.Task{Delay: lifetime}).Task(p.Cart))
	}
	if err != nil {
		return none{}, err
	}
	c.Items, c.Until = append(c.Items, p.Item), attempt.Now().Add(lifetime)
	return none{}, cart.Set(ctx, home, c)
}

func expire(ctx context.Context, name string) (none, error) {
	attempt := tasks.FromContext(ctx)
	home := attempt.Tx(ctx).Namespace(name)
	c, err := cart.Get(ctx, home)
	if err != nil && !errors.Is(err, tasks.ErrNotFound) {
		return none{}, err
	}
	if left := c.Until.Sub(attempt.Now()); left > 0 { // the cart was used meanwhile
		return none{}, tasks.Snooze(left)
	}
	return none{}, home.Drop()
}

// The carts of docs/handler-state.md end 30 days after their last use.
func TestExpiryOfTheGuide(t *testing.T) {
	const day = 24 * time.Hour
	s, mux := &shop{Farm: taskstest.New(t), t: t}, tasks.NewMux()
	s.c = s.Client()
	buy.Handle(mux, add)
	expiry.Handle(mux, expire)
	s.Serve(mux, tasks.WorkerOptions{})
	wantCarts := func(want string) {
		t.Helper()
		list, err := s.c.Namespaces(t.Context(), "")
		s.must(err)
		var names []string
		for _, n := range list {
			names = append(names, n.Name)
		}
		if got := strings.Join(names, " "); got != want {
			t.Fatalf("the carts are %q, want %q", got, want)
		}
	}
	buyAndWait := func(p Purchase, d time.Duration) {
		_, err := s.c.Run(t.Context(), buy.Task(p))
		s.must(err)
		s.Advance(d)
	}
	buyAndWait(Purchase{"cart-ann", "tea"}, 0)
	buyAndWait(Purchase{"cart-bob", "milk"}, 20*day)
	buyAndWait(Purchase{"cart-bob", "bread"}, 9*day)
	wantCarts("cart-ann cart-bob")
	s.Advance(20 * day)
	wantCarts("cart-bob")
	s.Advance(2 * day)
	wantCarts("")

	guide, err := os.ReadFile("../../docs/handler-state.md")
	s.must(err)
	source, err := os.ReadFile("drop_test.go")
	s.must(err)
	_, example, found := strings.Cut(string(guide), "const lifetime")
	example, _, _ = strings.Cut(example, "```")
	if !found || !strings.Contains(string(source), example) {
		t.Errorf("the example of the guide is not the tested code:\n%s", example)
	}
}

// variable names a variable in a model of the namespaces.
type variable struct{ namespace, key string }

// Random transactions of clients and handlers read, write and remove. Each read must agree with a
// map.
func TestDropAgainstAModel(t *testing.T) {
	namespaces, keys := []string{"a", "b", "c"}, []string{"x", "y"}
	committed, errAbort := map[variable]int{}, errors.New("abort")
	compare := func(model map[variable]int, v variable, get func(string, any) error) {
		var got int
		err := get(v.key, &got)
		switch want, exists := model[v]; {
		case !exists && !errors.Is(err, tasks.ErrNotFound):
			t.Errorf("%v is %d, %v; want ErrNotFound", v, got, err)
		case exists && got != want:
			t.Errorf("%v is %d, %v; want %d", v, got, err, want)
		}
	}
	play := func(tx *tasks.Tx, seed int) error {
		rnd, model := rand.New(rand.NewPCG(1, uint64(seed))), maps.Clone(committed)
		for range 1 + rnd.IntN(8) {
			v := variable{namespaces[rnd.IntN(len(namespaces))], keys[rnd.IntN(len(keys))]}
			var err error
			switch n := tx.Namespace(v.namespace); rnd.IntN(5) {
			case 0:
				maps.DeleteFunc(model, func(o variable, _ int) bool { return o.namespace == v.namespace })
				err = n.Drop()
			case 1, 2:
				model[v] = 1 + rnd.IntN(3) // often the value from before a removal
				err = n.Set(v.key, model[v])
			default:
				compare(model, v, n.Get)
			}
			if err != nil {
				return err
			}
		}
		if rnd.IntN(5) == 0 {
			return errAbort
		}
		committed = model
		return nil
	}
	s := openShop(t, func(ctx context.Context, a *tasks.Attempt, _ tasks.Scope, seed int) (string, error) {
		return "", tasks.DoNotRetry(play(a.Tx(ctx), seed))
	})
	for seed := range 200 {
		var err error
		if seed%2 == 0 {
			err = s.c.Update(t.Context(), func(tx *tasks.Tx) error { return play(tx, seed) })
		} else {
			_, err = s.c.Run(t.Context(), step.Task(seed))
		}
		if !strings.Contains(fmt.Sprint(err), errAbort.Error()) {
			s.must(err)
		}
		for _, name := range namespaces {
			n, exists := s.c.Namespace(name), false
			for _, key := range keys {
				v := variable{name, key}
				compare(committed, v, func(key string, to any) error { return n.Get(t.Context(), key, to) })
				exists = exists || committed[v] != 0
			}
			if _, err := n.Show(t.Context()); exists == errors.Is(err, tasks.ErrNotFound) {
				t.Fatalf("after transaction %d, namespace %s should exist: %t; Show returns %v", seed, name, exists, err)
			}
		}
	}
}

// A removal is a write: it wakes waiting handlers, and is refused where other writes are.
func TestDropIsAWrite(t *testing.T) {
	s := openShop(t, func(ctx context.Context, a *tasks.Attempt, home tasks.Scope, dropsFirst int) (string, error) {
		if _, err := counter.Get(ctx, home); errors.Is(err, tasks.ErrNotFound) {
			return "gone", nil
		}
		if dropsFirst == 1 {
			return "", errors.Join(a.Tx(ctx).Namespace("n").Drop(), tasks.WaitForChange(time.Time{}))
		}
		return "", tasks.WaitForChange(time.Time{})
	})
	if err := s.after(time.Minute, step.Task(1)).Err(); !strings.Contains(fmt.Sprint(err), "would discard the attempt's writes") {
		t.Errorf("a removal before a wait ends with %v", err)
	}
	drop := func(tx *tasks.Tx) error { return tx.Namespace("n").Drop() }
	if err := s.c.Read(t.Context(), drop); !errors.Is(err, tasks.ErrInvalid) {
		t.Errorf("a removal in Read returns %v", err)
	}
	if err := s.c.Update(t.Context(), func(tx *tasks.Tx) error { return tx.Namespace("a/b").Drop() }); !errors.Is(err, tasks.ErrInvalid) {
		t.Errorf("the removal of an invalid name returns %v", err)
	}

	waiter := s.after(time.Minute, step.Task(0))
	if !waiter.Blocked {
		t.Fatalf("the handler does not wait: %+v", waiter)
	}
	s.must(s.c.Update(t.Context(), drop))
	i, err := s.c.Wait(t.Context(), waiter.ID)
	s.must(err)
	if string(i.Value) != `"gone"` {
		t.Errorf("the waiting handler returns %s", i.Value)
	}
}
