package replica

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/tasks"
)

func onFakeCluster(t *testing.T, test func(x teller)) {
	faketime.Test(t, func(t *testing.T) {
		c := startFakeSecured(t)
		test(teller{Client: c.admin, t: t, ctx: t.Context(), cluster: c})
	})
}

// openAccounts gives each namespace of a selection ten coins.
func (x teller) openAccounts(selection string) {
	x.t.Helper()
	x.must(tasks.DeclareVar[int]("n").Push(x.ctx, x.selected(selection), 10))
}

func (x teller) selected(selection string) *tasks.View {
	x.t.Helper()
	v, err := x.Select(x.ctx, selection)
	x.must(err)
	return v
}

// coinsAndFillers has so many variables that a page has only ten rows.
var coinsAndFillers = append([]string{"n"}, slices.Repeat([]string{"missing"}, 199)...)

// sumOfCoins makes a pass, and calls each after each row.
func sumOfCoins(ctx context.Context, s *tasks.Scan, each func(position int)) (sum int, err error) {
	position := 0
	for row, err := range s.Rows(ctx) {
		var n int
		if err == nil {
			err = row.Get(ctx, 0, &n)
		}
		if err != nil {
			return 0, err
		}
		if row.Namespace != s.Names()[position] || !row.Exists {
			return 0, fmt.Errorf("row %d is %s, and Exists is %t", position, row.Namespace, row.Exists)
		}
		each(position)
		sum, position = sum+n, position+1
	}
	return sum, nil
}

// Each transfer moves all the money of an account to a new one, and removes the old one.
func TestScanDuringTransfers(t *testing.T) {
	onFakeCluster(t, func(x teller) {
		const accounts, movers = 120, 4
		x.openAccounts(fmt.Sprintf("a{1..%d}", accounts))
		var stopped atomic.Bool
		var moves atomic.Int64
		var g errgroup.Group
		for mover := range movers {
			own := x.selected(fmt.Sprintf("a{%d..%d}", mover*accounts/movers+1, (mover+1)*accounts/movers)).Names()
			g.Go(func() error {
				for !stopped.Load() {
					at, to := rand.IntN(len(own)), fmt.Sprintf("a%d-%d", rand.IntN(accounts), moves.Add(1))
					err := x.Update(x.ctx, func(tx *tasks.Tx) error {
						return errors.Join(tx.Namespace(to).Set("n", 10), tx.Namespace(own[at]).Drop())
					})
					if err != nil {
						return err
					}
					own[at] = to
					time.Sleep(time.Millisecond)
				}
				return nil
			})
		}
		for range 3 {
			x.must(x.selected("a*").Scan(x.ctx, tasks.ScanOptions{Variables: coinsAndFillers}, func(s *tasks.Scan) error {
				s.NoRestart()
				before := moves.Load()
				sum, err := sumOfCoins(x.ctx, s, func(position int) {
					if position == 0 {
						eventually(x.t, "transfers", func() bool { return moves.Load() > before+40 })
					}
				})
				if err == nil && sum != 10*accounts {
					x.t.Errorf("%d accounts have %d coins", len(s.Names()), sum)
				}
				return err
			}))
		}
		stopped.Store(true)
		x.must(g.Wait())
	})
}

// The list at a held index has the namespaces that were removed since, and lacks the new ones. The
// hold of a dead client ends.
func TestListAtHeldIndex(t *testing.T) {
	onFakeCluster(t, func(x teller) {
		x.openAccounts("a{1..520},b1")
		c := client{x.t, api.NewFarmClient(x.cluster.channel(0, &x.cluster.secret))}
		hold := c.call(&api.Call{Op: &api.Call_ReadVariables{ReadVariables: &api.ReadVariables{Pin: true, Scan: 5}}})
		x.must(x.selected("a{3..520},b1").Each(x.ctx, func(ctx context.Context, n *tasks.Namespace) error { return n.Drop(ctx) }))
		x.openAccounts("a{2..3},a-new,a-brief")
		x.must(x.Namespace("a-brief").Drop(x.ctx))

		var got []string
		q := &api.ListNamespaces{Pattern: "a*", NamesOnly: true, At: hold.GetVariables().GetIndex()}
		list := func() *api.Reply { return c.call(&api.Call{Op: &api.Call_ListNamespaces{ListNamespaces: q}}) }
		for more := true; more; more = q.RemovedFrom != 0 {
			page := list().GetNamespaces()
			for _, n := range page.GetNamespaces() {
				got = append(got, n.Name)
			}
			q.RemovedFrom = page.GetRemovedNext()
		}
		slices.Sort(got)
		if want := slices.Sorted(slices.Values(x.selected("a{1..520}").Names())); !slices.Equal(slices.Compact(got), want) {
			x.t.Errorf("the list has %q", got)
		}
		time.Sleep(61 * time.Second)
		if r := list(); r.GetError().GetCode() != api.Code_CONFLICT {
			x.t.Errorf("a minute later, the answer is %v", r)
		}
	})
}

// The history has only ten versions, and the nodes remove the files of replaced chunks.
func TestSlowScanOfReplacedValues(t *testing.T) {
	onFakeCluster(t, func(x teller) {
		noise := func(seed byte) []byte {
			b := make([]byte, 1<<20)
			rand.NewChaCha8([32]byte{seed}).Read(b)
			return b
		}
		data := tasks.DeclareVar[[]byte]("data")
		x.must(errors.Join(data.Set(x.ctx, x.Namespace("p0"), noise(0)), data.Set(x.ctx, x.Namespace("p1"), noise(1))))
		x.must(x.selected("p*").Scan(x.ctx, tasks.ScanOptions{Variables: []string{"data"}}, func(s *tasks.Scan) error {
			s.NoRestart()
			for row, err := range s.Types(x.ctx) {
				if err != nil || row.Values[0].Type == "" || row.Values[0].Unit != nil {
					return fmt.Errorf("types: %+v, %w", row, err)
				}
			}
			x.must(x.Namespace("p0").Drop(x.ctx))
			for i := range 12 {
				x.must(data.Set(x.ctx, x.Namespace("p1"), []byte{byte(i)}))
			}
			time.Sleep(70 * time.Second)
			seed := byte(0)
			for row, err := range s.Rows(x.ctx) {
				var got []byte
				if err == nil {
					err = row.Get(x.ctx, 0, &got)
				}
				if err != nil || !slices.Equal(got, noise(seed)) {
					return fmt.Errorf("row %d has %d wrong bytes: %w", seed, len(got), err)
				}
				seed++
			}
			return nil
		}))
	})
}

func TestScanLosesItsLeader(t *testing.T) {
	onFakeCluster(t, func(x teller) {
		x.openAccounts("a{1..120}")
		scan := func(pages, delivers bool) (sum, runs int, err error) {
			err = x.selected("a*").Scan(x.ctx, tasks.ScanOptions{Variables: coinsAndFillers, Pages: pages}, func(s *tasks.Scan) (err error) {
				runs++
				if delivers {
					s.NoRestart()
				}
				sum, err = sumOfCoins(x.ctx, s, func(position int) {
					if position == 3 && runs == 1 {
						leader := x.cluster.leader()
						x.cluster.stop(leader)
						x.cluster.start(leader)
					}
				})
				return err
			})
			return sum, runs, err
		}
		if sum, runs, err := scan(false, false); err != nil || sum != 1200 || runs != 2 {
			x.t.Errorf("before any output: %d coins after %d runs, %v", sum, runs, err)
		}
		if _, runs, err := scan(false, true); !errors.Is(err, tasks.ErrConflict) || !strings.Contains(err.Error(), "--pages") || runs != 1 {
			x.t.Errorf("after some output: %d runs, %v", runs, err)
		}
		if sum, runs, err := scan(true, true); err != nil || sum != 1200 || runs != 1 {
			x.t.Errorf("with pages: %d coins after %d runs, %v", sum, runs, err)
		}
	})
}

func TestScanHasTheRightsOfItsToken(t *testing.T) {
	onFakeCluster(t, func(x teller) {
		x.openAccounts("mine{1..2},secret")
		x.Client = x.cluster.login(x.cluster.token(tasks.TokenOptions{Role: tasks.RoleRead, Namespaces: []string{"mine*"}}))
		var got []string
		x.must(x.selected("*,secret,mine3").Scan(x.ctx, tasks.ScanOptions{Variables: []string{"n"}}, func(s *tasks.Scan) error {
			for row, err := range s.Rows(x.ctx) {
				x.must(err)
				v := row.Values[0]
				got = append(got, fmt.Sprint(row.Namespace, " ", row.Exists, v.Unit != nil, errors.Is(v.Err, tasks.ErrDenied), errors.Is(v.Err, tasks.ErrNotFound)))
			}
			return nil
		}))
		want := []string{"mine1 true true false false", "mine2 true true false false", "secret false false true false", "mine3 false false false true"}
		if !slices.Equal(got, want) {
			x.t.Errorf("the rows are %q", got)
		}
	})
}
